#include "raft/message.h"

#include <sstream>

#include "base/match_variant.h"
#include "base/numbers.h"
#include "raft/config.h"

namespace keel::raft {

namespace {

bool InRange(Index index) { return index.value() <= kOrdinalMax; }
bool InRange(Term term) { return term.value() <= kOrdinalMax; }
bool InRange(const Position& p) { return InRange(p.index) && InRange(p.term); }

bool IsPreVote(const Body& body) {
  if (const auto* request = std::get_if<VoteRequest>(&body)) return request->pre;
  if (const auto* reply = std::get_if<VoteReply>(&body)) return reply->pre;
  return false;
}

bool AreContiguous(const AppendRequest& append, Term term) {
  Position before = append.prev;
  for (const Entry& entry : append.entries) {
    if (entry.index != before.index.Next() || entry.term < before.term || entry.term > term) {
      return false;
    }
    if (entry.term.IsNone() || entry.kind > EntryKind::kConfig) return false;
    if (entry.kind == EntryKind::kConfig && !Config::Decode(entry.payload.view()).config) {
      return false;
    }
    before = {entry.index, entry.term};
  }
  return InRange(before);
}

void Write(std::ostream& out, const Position& p) {
  out << p.index.value() << ':' << p.term.value();
}

void Write(std::ostream& out, Health health) {
  if (health == Health::kDamaged) out << ", damaged";
  if (health == Health::kEmpty) out << ", empty disk";
}

void WriteEntries(std::ostream& out, const std::vector<Entry>& entries) {
  if (entries.empty()) return;
  out << ", entries ";
  Write(out, {entries.front().index, entries.front().term});
  if (entries.size() == 1) return;
  out << " to ";
  Write(out, {entries.back().index, entries.back().term});
}

}  // namespace

bool IsWellFormed(const Message& message) {
  if (message.from.IsNone() || message.to.IsNone() || message.from == message.to) return false;
  if (!InRange(message.term)) return false;
  // A core that has seen no term yet can send only pre-votes and replies to them.
  if (message.term.IsNone() && !IsPreVote(message.body)) return false;
  return std::visit(
      Overloaded{
          [&](const VoteRequest& m) {
            return InRange(m.for_term) && InRange(m.last) && m.last.term < m.for_term &&
                   (m.pre ? m.for_term > message.term : m.for_term == message.term);
          },
          [](const VoteReply& m) { return InRange(m.for_term); },
          [&](const AppendRequest& m) {
            return InRange(m.prev) && m.prev.term <= message.term && InRange(m.commit) &&
                   AreContiguous(m, message.term) && (!m.is_commit_notice || m.entries.empty());
          },
          [](const AppendReply& m) {
            return InRange(m.match) && InRange(m.refused) && InRange(m.hint);
          },
          [](const HeartbeatRequest& m) { return InRange(m.commit) && InRange(m.healed_from); },
          [](const HeartbeatReply& m) {
            return InRange(m.commit) && InRange(m.received) && InRange(m.applied);
          },
          [](const TimeoutNow&) { return true; },
          [&](const InstallSnapshot& m) {
            return m.meta.config != nullptr && !m.meta.config->IsEmpty() &&
                   m.meta.config->members().size() <= Config::kMembersMax &&
                   m.meta.config->IsConsistent() && InRange(m.meta.last) &&
                   !m.meta.last.index.IsNone() && m.meta.last.term <= message.term;
          },
          [](const ReadIndexRequest& m) { return !m.ids.empty(); },
          [](const ReadIndexReply& m) { return InRange(m.index); },
      },
      message.body);
}

bool IsUrgent(const Message& message) {
  return !std::holds_alternative<AppendRequest>(message.body) &&
         !std::holds_alternative<InstallSnapshot>(message.body);
}

std::string ToString(const Message& message) {
  const std::string in_term = ", term " + std::to_string(message.term.value());
  std::ostringstream out;
  out << HexNumber(message.from.value()) << '>' << HexNumber(message.to.value()) << ' ';
  std::visit(Overloaded{
                 [&](const VoteRequest& m) {
                   out << (m.pre ? "pre-vote request" : "vote request") << in_term << ", for term "
                       << m.for_term.value() << ", last entry ";
                   Write(out, m.last);
                   if (m.forced) out << ", forced";
                 },
                 [&](const VoteReply& m) {
                   out << (m.pre ? "pre-vote " : "vote ") << (m.granted ? "granted" : "refused")
                       << in_term << ", for term " << m.for_term.value();
                   if (m.removed) out << ", the candidate was removed";
                 },
                 [&](const AppendRequest& m) {
                   out << "append" << in_term << ", after ";
                   Write(out, m.prev);
                   out << ", commit " << m.commit.value();
                   WriteEntries(out, m.entries);
                   if (m.is_commit_notice) out << ", commit notice";
                 },
                 [&](const AppendReply& m) {
                   out << (m.success ? "append reply" : "append refused") << in_term;
                   if (m.success) {
                     out << ", match " << m.match.value();
                   } else {
                     out << ", after " << m.refused.value() << ", may match at ";
                     Write(out, m.hint);
                   }
                   Write(out, m.health);
                 },
                 [&](const HeartbeatRequest& m) {
                   out << "heartbeat" << in_term << ", commit " << m.commit.value() << ", round "
                       << m.round;
                   if (!m.healed_boot.IsNone())
                     out << ", repaired since boot " << m.healed_boot.value();
                   if (m.is_unanswered) out << ", unanswered";
                 },
                 [&](const HeartbeatReply& m) {
                   out << "heartbeat reply" << in_term << ", commit " << m.commit.value()
                       << ", round " << m.round;
                   if (m.state_health != StateHealth::kIntact) out << ", needs a snapshot";
                   Write(out, m.health);
                 },
                 [&](const TimeoutNow&) { out << "campaign now" << in_term; },
                 [&](const InstallSnapshot& m) {
                   out << "snapshot" << in_term << ", up to ";
                   Write(out, m.meta.last);
                 },
                 [&](const ReadIndexRequest& m) {
                   out << "read request" << in_term << ", reads " << m.ids.size();
                 },
                 [&](const ReadIndexReply& m) {
                   out << "read reply" << in_term << ", index " << m.index.value() << ", reads "
                       << m.ids.size();
                   if (m.refused) out << ", refused";
                   if (m.too_many) out << ", too many reads";
                 },
             },
             message.body);
  return out.str();
}

}  // namespace keel::raft
