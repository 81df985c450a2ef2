#include "kv/session/session_table.h"

#include <algorithm>

#include "base/coding.h"
#include "base/mutant.h"

namespace keel::kv {

namespace {

// A whole fleet of clients may have stopped at the same moment.
constexpr int kExpiredPerCommandMax = 1'000;
constexpr size_t kNonceBytes = 8;

std::optional<Outcome> DecodeAnswer(std::string_view bytes) {
  if (bytes.size() < kNonceBytes) return std::nullopt;
  return DecodeOutcome(bytes.substr(kNonceBytes));
}

}  // namespace

void SessionTable::CountBytes(Session* session, ptrdiff_t change_bytes) {
  session->user->second.size_bytes += change_bytes;
  size_bytes_ += change_bytes;
}

SessionTable::Session* SessionTable::Add(SessionId id, const std::string& user, uint64_t used_ms) {
  Session* const session = &sessions_[id];
  session->user = users_.try_emplace(user).first;
  session->used_ms = used_ms;
  by_use_.emplace(used_ms, id);
  session->user->second.by_use.emplace(used_ms, id);
  CountBytes(session, kSessionBytes);
  return session;
}

void SessionTable::AddAnswer(Session* session, uint64_t sequence, std::string bytes) {
  const size_t size_bytes = bytes.size();
  if (!session->answers.emplace(sequence, std::move(bytes)).second) return;
  session->answers_bytes += size_bytes;
  answers_bytes_ += size_bytes;
  CountBytes(session, size_bytes + kAnswerOverheadBytes);
}

void SessionTable::Touch(SessionId id, Session* session, const Scope& scope) {
  for (ByUse* order : {&by_use_, &session->user->second.by_use}) {
    auto place = order->extract({session->used_ms, id});
    place.value().first = scope.elapsed_ms;
    order->insert(order->end(), std::move(place));
  }
  session->used_ms = scope.elapsed_ms;
  std::string value;
  AppendVarint64(&value, session->used_ms);
  AppendVarint64(&value, session->lowest);
  AppendLengthPrefixed(&value, session->user->first);
  scope.batch->Put(layout::NumberKey(Family::kSessions, id.value()), value);
}

bool SessionTable::MakeRoomFor(const std::string& user, const Scope& scope) {
  while (!users_.empty() && size_bytes_ >= limits_.table_bytes_max) {
    const auto largest = std::ranges::max_element(
        users_, {}, [](const auto& entry) { return entry.second.size_bytes; });
    const auto [used_ms, id] = *largest->second.by_use.begin();
    if (largest->first == user && used_ms + limits_.idle_min_ms >= scope.elapsed_ms) return false;
    Drop(sessions_.find(id), scope);
  }
  return true;
}

KvError SessionTable::Open(SessionId id, const std::string& user, const Scope& scope) {
  if (sessions_.contains(id)) return KvError::kSessionExists;
  if (!MakeRoomFor(user, scope)) return KvError::kTooManySessions;
  Touch(id, Add(id, user, scope.elapsed_ms), scope);
  return KvError::kNone;
}

void SessionTable::Drop(Sessions::iterator at, const Scope& scope) {
  auto& [id, session] = *at;
  for (const auto& [sequence, answer] : session.answers) {
    scope.batch->Delete(layout::OutcomeKey(id, sequence));
  }
  scope.batch->Delete(layout::NumberKey(Family::kSessions, id.value()));
  answers_bytes_ -= session.answers_bytes;
  CountBytes(&session, -(kSessionBytes + session.answers_bytes +
                         session.answers.size() * kAnswerOverheadBytes));
  by_use_.erase({session.used_ms, id});
  ByUse& of_user = session.user->second.by_use;
  of_user.erase({session.used_ms, id});
  if (of_user.empty()) users_.erase(session.user);
  sessions_.erase(at);
}

void SessionTable::DropAllOf(const std::string& user, const Scope& scope) {
  for (auto found = users_.find(user); found != users_.end(); found = users_.find(user)) {
    Drop(sessions_.find(found->second.by_use.begin()->second), scope);
  }
}

KvError SessionTable::Close(SessionId id, const std::string& user, const Scope& scope) {
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return KvError::kNone;
  if (found->second.user->first != user) return KvError::kSessionWrongUser;
  Drop(found, scope);
  return KvError::kNone;
}

void SessionTable::Expire(const Scope& scope) {
  for (int i = 0; i < kExpiredPerCommandMax && !by_use_.empty(); ++i) {
    const auto [used_ms, id] = *by_use_.begin();
    if (used_ms + limits_.idle_max_ms >= scope.elapsed_ms) return;
    Drop(sessions_.find(id), scope);
  }
}

void SessionTable::Acknowledge(SessionId id, Session* session, uint64_t lowest,
                               const Scope& scope) {
  session->lowest = std::max(session->lowest, lowest);
  while (!session->answers.empty() && session->answers.begin()->first < session->lowest) {
    const auto oldest = session->answers.begin();
    scope.batch->Delete(layout::OutcomeKey(id, oldest->first));
    session->answers_bytes -= oldest->second.size();
    answers_bytes_ -= oldest->second.size();
    CountBytes(session, -(oldest->second.size() + kAnswerOverheadBytes));
    session->answers.erase(oldest);
  }
}

SessionTable::DuplicateCheck SessionTable::CheckDuplicate(const Origin& origin,
                                                          const Scope& scope) {
  const auto found = sessions_.find(origin.session);
  if (found == sessions_.end()) return {.refused = KvError::kSessionUnknown};
  Session& session = found->second;
  if (session.user->first != origin.user) return {.refused = KvError::kSessionWrongUser};
  // This comes first, so that a clone does not acknowledge the outcomes of its original.
  if (const auto used = session.answers.find(origin.sequence); used != session.answers.end()) {
    const bool is_own = DecodeFixed64(used->second.data()) == origin.nonce;
    if (!is_own && !KEEL_MUTANT(kRepliesToClone)) return {.refused = KvError::kSessionShared};
  }
  Acknowledge(origin.session, &session, origin.lowest_unacknowledged, scope);
  Touch(origin.session, &session, scope);
  if (origin.sequence < session.lowest) return {.refused = KvError::kSessionAcknowledged};
  const auto answer = session.answers.find(origin.sequence);
  if (answer != session.answers.end() && !KEEL_MUTANT(kRetryTwice47)) {
    DuplicateCheck admission;
    admission.answer = DecodeAnswer(answer->second);
    KEEL_CHECK(admission.answer.has_value()) << "a session's stored outcome cannot be decoded";
    return admission;
  }
  if (origin.sequence == session.lowest && !KEEL_MUTANT(kRefusesOldestWrite)) {
    (void)MakeRoomFor(origin.user, scope);
    return {};
  }
  const bool full = session.answers.size() >= limits_.answers_max ||
                    session.answers_bytes >= limits_.answers_bytes_max ||
                    !MakeRoomFor(origin.user, scope);
  return {.refused = full ? KvError::kSessionFull : KvError::kNone};
}

bool SessionTable::AwaitsOutcome(const Origin& origin) const {
  const auto found = sessions_.find(origin.session);
  if (found == sessions_.end()) return false;
  const Session& session = found->second;
  return session.user->first == origin.user && origin.sequence >= session.lowest &&
         !session.answers.contains(origin.sequence);
}

void SessionTable::SaveOutcome(const Origin& origin, const Outcome& outcome, const Scope& scope) {
  const auto found = sessions_.find(origin.session);
  // A command may close its own session.
  if (found == sessions_.end()) return;
  std::string bytes = EncodeOutcome(outcome);
  const bool has_room =
      size_bytes_ < limits_.table_bytes_max || kNonceBytes + bytes.size() <= kSmallAnswerBytes;
  if (outcome.is_partial || bytes.size() > limits_.answer_bytes_max || !has_room) {
    bytes = EncodeOutcome({.error = KvError::kSessionAnswerDropped, .revision = outcome.revision});
  }
  std::string answer;
  AppendFixed64(&answer, origin.nonce);
  answer += bytes;
  scope.batch->Put(layout::OutcomeKey(origin.session, origin.sequence), answer);
  AddAnswer(&found->second, origin.sequence, std::move(answer));
}

void SessionTable::EmptyOutcomesBefore(Revision revision, const Scope& scope) {
  for (auto& [id, session] : sessions_) {
    for (auto& [sequence, answer] : session.answers) {
      const std::optional<Outcome> old = DecodeAnswer(answer);
      KEEL_CHECK(old.has_value()) << "a session's stored outcome cannot be decoded";
      if (old->revision >= revision || std::holds_alternative<std::monostate>(old->answer))
        continue;
      const KvError error =
          old->error == KvError::kNone ? KvError::kSessionAnswerDropped : old->error;
      const size_t old_bytes = answer.size();
      answer.resize(kNonceBytes);
      answer += EncodeOutcome({.error = error, .revision = old->revision});
      answer.shrink_to_fit();
      const size_t freed_bytes = old_bytes - answer.size();
      session.answers_bytes -= freed_bytes;
      answers_bytes_ -= freed_bytes;
      CountBytes(&session, -freed_bytes);
      scope.batch->Put(layout::OutcomeKey(id, sequence), answer);
    }
  }
}

Status SessionTable::Load(Engine* engine) {
  const auto iterator = engine->Iterate({});
  const std::string family = layout::Prefix(Family::kSessions);
  for (iterator->Seek(family); iterator->Valid() && iterator->key().starts_with(family);
       iterator->Next()) {
    uint64_t used_ms = 0;
    uint64_t lowest = 0;
    ByteReader reader(iterator->value());
    std::string_view user;
    reader.ReadVarint64(&used_ms);
    reader.ReadVarint64(&lowest);
    reader.ReadLengthPrefixed(&user);
    const std::string_view number = iterator->key().substr(family.size());
    if (!reader.AtEnd() || number.size() != 8) return UndecodableRecord(iterator->key());
    Add(SessionId(DecodeBigEndian64(number)), std::string(user), used_ms)->lowest = lowest;
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  const std::string outcomes = layout::Prefix(Family::kOutcomes);
  for (iterator->Seek(outcomes); iterator->Valid() && iterator->key().starts_with(outcomes);
       iterator->Next()) {
    const std::string_view numbers = iterator->key().substr(outcomes.size());
    if (numbers.size() != 16 || !DecodeAnswer(iterator->value()).has_value()) {
      return UndecodableRecord(iterator->key());
    }
    const auto found = sessions_.find(SessionId(DecodeBigEndian64(numbers)));
    if (found == sessions_.end()) return UndecodableRecord(iterator->key());
    AddAnswer(&found->second, DecodeBigEndian64(numbers.substr(8)), std::string(iterator->value()));
  }
  return iterator->status();
}

}  // namespace keel::kv
