#include "client/cpp/core/workspace.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/bytes.h"

namespace keel {

namespace {

// The server's limit for one call.
constexpr size_t kStepsMax = 2'000;
constexpr size_t kKeyBytesShownMax = 255;
// A pending id begins with a zero byte.
constexpr std::string_view kPendingIdMark("/\0", 2);

std::string QuoteKey(std::string_view key) {
  return "key \"" + ToPrintable(key, kKeyBytesShownMax) + "\"";
}

bool Overlap(const KeyRange& a, const KeyRange& b) {
  return a.Contains(b.begin) || b.Contains(a.begin);
}

// A pending id may become any number.
KeyRange RangeOfKey(const std::string& key) {
  const size_t slash = key.find(kPendingIdMark);
  return slash == std::string::npos ? KeyRange::One(key)
                                    : KeyRange::Prefix(key.substr(0, slash + 1));
}

KeyRange RangeWrittenBy(const Txn::Step& step) {
  if (const auto* put = std::get_if<PutRequest>(&step)) return RangeOfKey(put->key);
  if (const auto* add = std::get_if<AddRequest>(&step)) return RangeOfKey(add->key);
  if (const auto* insert = std::get_if<InsertRequest>(&step)) {
    const std::string key = insert->table + "/" + insert->id;
    return insert->id.empty() ? KeyRange::Prefix(key) : RangeOfKey(key);
  }
  if (const auto* update = std::get_if<UpdateRequest>(&step)) {
    return RangeOfKey(update->table + "/" + update->id);
  }
  if (const auto* enqueue = std::get_if<EnqueueRequest>(&step)) {
    return KeyRange::Prefix(enqueue->queue + "/");
  }
  if (const auto* settle = std::get_if<SettleRequest>(&step)) {
    return KeyRange::One(settle->queue + "/" + KeyPart(settle->number).text());
  }
  return RangeOfKey(std::get<DeleteRequest>(step).range.begin);
}

bool UsesReference(const QueryRequest& query) {
  return !query.references.empty() ||
         (query.range.has_value() && query.range->begin.find(kPendingIdMark) != std::string::npos);
}

// A query of a table without a limit is read in pages, so that no reply is too large.
QueryRequest FirstPageOf(QueryRequest query) {
  if (!query.table.empty() && query.limit == 0 && !query.count_only) query.limit = kLimitOfServer;
  return query;
}

bool HasNextPage(const QueryRequest& page, const QueryResult& result) {
  return page.limit == kLimitOfServer && !result.cursor.empty();
}

}  // namespace

Status internal::NameKeyIn(const Status& error, std::string_view key) {
  return error.WithContext(QuoteKey(key));
}

// ---- writes ----

void Workspace::Log(Txn::Step write, Number number) {
  number.state_->run = run_;
  if (std::holds_alternative<InsertRequest>(write)) inserts_.push_back(number);
  writes_.push_back(
      {.step = steps_.size(), .range = RangeWrittenBy(write), .number = std::move(number)});
  steps_.push_back(std::move(write));
}

std::optional<uint32_t> Workspace::FindInsert(const Reference& reference) const {
  const auto found = std::ranges::find(inserts_, reference.insert_.value().state_, &Number::state_);
  if (found == inserts_.end()) return std::nullopt;
  return static_cast<uint32_t>(found - inserts_.begin());
}

// ---- reads ----

size_t Workspace::CountWritesSeenBy(const QueryRequest& query) const {
  const KeyRange range = query.range ? *query.range : KeyRange::Prefix(query.table + "/");
  size_t count = writes_.size();
  // Writes to tables also change the server's own keys, such as the counter of a table.
  if (UsesReference(query) || Overlap(range, KeyRange::Prefix("__keel/"))) return count;
  while (count > 0 && !Overlap(writes_[count - 1].range, range)) --count;
  return count;
}

bool Workspace::AnswerFromWrite(const QueryRequest& query, const Write& write) {
  if (!write.range.IsOne() || query != QueryRequest{.range = write.range, .is_row = query.is_row})
    return false;
  Answer answer{.writes = writes_.size(), .needs_check = false};
  if (const auto* put = std::get_if<PutRequest>(&steps_[write.step])) {
    answer.result.rows.push_back({.key = put->key, .value = put->value});
  } else if (!std::holds_alternative<DeleteRequest>(steps_[write.step])) {
    return false;
  }
  answers_[query] = std::move(answer);
  return true;
}

std::optional<QueryRequest> Workspace::FindMissingPage(QueryRequest query, size_t writes) const {
  for (QueryRequest page = FirstPageOf(std::move(query));;) {
    const auto answer = answers_.find(page);
    if (answer == answers_.end() || answer->second.writes < writes) return page;
    if (!HasNextPage(page, answer->second.result)) return std::nullopt;
    page.cursor = answer->second.result.cursor;
  }
}

std::optional<Txn> Workspace::PlanPreview(const std::vector<QueryRequest>& queries) {
  std::set<QueryRequest> wanted;
  size_t writes = 0;
  for (const QueryRequest& query : queries) {
    const size_t seen = CountWritesSeenBy(query);
    std::optional<QueryRequest> page = FindMissingPage(query, seen);
    if (!page.has_value()) continue;
    if (seen > 0 && AnswerFromWrite(query, writes_[seen - 1])) continue;
    if (seen > 0) writes = writes_.size();
    wanted.insert(*std::move(page));
    if (writes + wanted.size() >= kStepsMax) break;
  }
  if (wanted.empty()) return std::nullopt;
  // The last query may have brought in the writes. The queries that no longer fit come next time.
  while (wanted.size() > 1 && writes + wanted.size() > kStepsMax) wanted.erase(wanted.begin());

  Txn txn(Txn::Mode::kPreview);
  for (size_t i = 0; i < writes; ++i) txn.Then(steps_[writes_[i].step]);
  questions_.clear();
  for (QueryRequest query : wanted) {
    questions_.push_back({.query = query, .step = txn.then_steps().size()});
    query.revision = revision_;
    txn.Then(std::move(query));
  }
  return txn;
}

bool Workspace::OnPreview(const TxnResult& result) {
  if (revision_.IsNone()) revision_ = result.header.revision;
  bool has_next_page = false;
  for (const Question& question : questions_) {
    Answer& answer = answers_[question.query];
    answer = {.result = result.Query(question.step), .writes = writes_.size()};
    has_next_page |= HasNextPage(question.query, answer.result);
  }
  return has_next_page;
}

const QueryResult& Workspace::Use(QueryRequest page) {
  Answer& answer = answers_.at(page);
  page.digest = answer.result.digest;
  if (std::exchange(answer.needs_check, false)) steps_.emplace_back(std::move(page));
  return answer.result;
}

internal::ReadResult Workspace::Read(const std::vector<QueryRequest>& queries) {
  internal::ReadResult read{.inserts = inserts_};
  for (const QueryRequest& query : queries) {
    QueryRequest page = FirstPageOf(query);
    QueryResult& all = read.answers.emplace_back(Use(page));
    while (HasNextPage(page, all)) {
      page.cursor = all.cursor;
      const QueryResult& next = Use(page);
      for (const auto& [row, fields] : next.pending_fields)
        all.pending_fields[all.rows.size() + row] = fields;
      all.rows.insert(all.rows.end(), next.rows.begin(), next.rows.end());
      all.cursor = next.cursor;
    }
  }
  return read;
}

// ---- the commit ----

Result<Txn> Workspace::PlanCommit() const {
  for (const Write& write : writes_) {
    if (!write.number.state_->was_read_early) continue;
    return FailedPrecondition("the number for " + QuoteKey(write.range.begin) +
                              " is not known before the commit: read it afterwards");
  }
  Txn txn(Txn::Mode::kSteps);
  for (const Txn::Step& step : steps_) txn.Then(step);
  return txn;
}

void Workspace::OnCommitted(const TxnResult& result) {
  revision_ = result.header.revision;
  for (const Write& write : writes_) {
    const bool is_add = std::holds_alternative<AddRequest>(steps_[write.step]);
    internal::NumberState& state = *write.number.state_;
    state.value = is_add ? result.Add(write.step).value : result.Insert(write.step).number;
    state.row = result.Update(write.step).value;
  }
}

}  // namespace keel
