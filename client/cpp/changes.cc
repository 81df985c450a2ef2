#include "keel/changes.h"

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>
#include <variant>

#include "api/errors/list.h"
#include "keel/kv.h"

namespace keel {

namespace {

using OnConflict = WriteOptions::OnConflict;

// These are within the default limits of a server. If it refuses, the transactions get smaller.
constexpr size_t kFlatChangesMax = 128;
constexpr size_t kNestedChangesMax = 2'000;
constexpr size_t kChangesBytesMax = 1'400'000;
constexpr size_t kChangeOverheadBytes = 64;

Revision ExpectedRevision(const Change& change) {
  return change.before.has_value() ? change.before->mod_revision : Revision();
}

Txn::Step WriteStep(const Change& change, bool previous) {
  if (!change.after.has_value()) {
    return DeleteRequest(KeyRange::One(change.key), {.previous = previous});
  }
  return PutRequest(change.key, change.after->value,
                    {.lease = change.after->lease,
                     .expires_at_ms = change.after->expires_at_ms,
                     .previous = previous});
}

// Writes all of the changes, or else reads all of their keys.
Txn GuardedTxn(std::span<const Change> changes, std::span<const KeyValue> unchanged = {}) {
  Txn txn;
  for (const KeyValue& kv : unchanged) txn.If(ModRevisionOf(kv.key) == kv.mod_revision);
  for (const Change& change : changes) {
    txn.If(ModRevisionOf(change.key) == ExpectedRevision(change));
    txn.Then(WriteStep(change, /*previous=*/false));
    txn.Else(GetRequest(KeyRange::One(change.key)));
  }
  return txn;
}

Txn SquareTxn(std::span<const Change> changes, OnConflict on_conflict) {
  std::vector<Txn::Step> steps;
  steps.reserve(changes.size());
  for (const Change& change : changes) {
    steps.push_back(on_conflict == OnConflict::kSkip
                        ? Txn::Step(GuardedTxn({&change, 1}))
                        : WriteStep(change, /*previous=*/on_conflict == OnConflict::kOverwrite));
  }
  return NestSteps(std::move(steps));
}

// Collects the answers of all operations that are not transactions, in their order.
void CollectAnswers(TxnResult* result, std::vector<TxnResult::Answer*>* answers) {
  for (TxnResult::Answer& answer : result->answers) {
    auto* const nested = std::get_if<TxnResult>(&answer);
    nested != nullptr ? CollectAnswers(nested, answers) : answers->push_back(&answer);
  }
}

// Returns the version of the key that an operation has read or replaced.
std::optional<KeyValue> TakeVersion(TxnResult::Answer* answer) {
  if (auto* const put = std::get_if<PutResult>(answer)) return std::move(put->previous);
  auto* const get = std::get_if<GetResult>(answer);
  std::vector<KeyValue>& kvs = get != nullptr ? get->kvs : std::get<DeleteResult>(*answer).previous;
  return kvs.empty() ? std::nullopt : std::optional(std::move(kvs.front()));
}

// Returns how many of the first changes fit into a transaction and its reply; at least one.
size_t CountFitting(std::span<const Change> changes, size_t count_max, OnConflict on_conflict) {
  size_t count = 0;
  size_t bytes = 0;
  for (const Change& change : changes.first(std::min(changes.size(), count_max))) {
    size_t value_bytes = change.after.has_value() ? change.after->value.size() : 0;
    if (on_conflict == OnConflict::kOverwrite && change.before.has_value()) {
      value_bytes = std::max(value_bytes, change.before->value.size());
    }
    bytes += kChangeOverheadBytes + 3 * change.key.size() + value_bytes;
    if (count > 0 && bytes > kChangesBytesMax) break;
    ++count;
  }
  return count;
}

bool MayHaveRun(const Status& status) {
  return IsOutcomeUnknown(status) || status.code() == Code::kCancelled;
}

bool IsRowRefused(const Status& status) {
  return ErrorKindOf(status) == ErrorKind::kAlreadyExists || HasReason(status, ApiError::kBadRow);
}

Status ConflictError() { return Aborted("another client has changed keys since they were read"); }

Status WriteOneTxn(const Kv& kv, std::span<const Change> changes, OnConflict on_conflict,
                   std::span<const KeyValue> unchanged, WriteReport* report) {
  const bool stops = on_conflict == OnConflict::kStop;
  Result<TxnResult> result =
      kv.Commit(stops ? GuardedTxn(changes, unchanged) : SquareTxn(changes, on_conflict));
  if (MayHaveRun(result.status())) report->unknown.assign(changes.begin(), changes.end());
  KEEL_RETURN_IF_ERROR(result.status());
  std::vector<TxnResult::Answer*> answers;
  CollectAnswers(&*result, &answers);
  if (answers.size() != changes.size()) {
    report->unknown.assign(changes.begin(), changes.end());
    return Internal("the reply to a transaction does not have one answer for each key");
  }
  const size_t written_before = report->written.size();
  for (size_t i = 0; i < changes.size(); ++i) {
    Change change = changes[i];
    const bool was_read = std::holds_alternative<GetResult>(*answers[i]);
    if (was_read || on_conflict == OnConflict::kOverwrite) change.before = TakeVersion(answers[i]);
    if (!was_read) {
      const bool has_effect = change.before.has_value() || change.after.has_value();
      if (has_effect) report->written.push_back(std::move(change));
    } else if (stops ? ExpectedRevision(change) != ExpectedRevision(changes[i])
                     : !change.IsEmpty()) {
      report->conflicts.push_back(std::move(change));
    }
  }
  if (report->written.size() > written_before) report->revisions.push_back(result->header.revision);
  return result->succeeded ? Status() : ConflictError();
}

}  // namespace

bool Change::IsEmpty() const {
  if (!before.has_value() || !after.has_value()) return before.has_value() == after.has_value();
  return before->value == after->value && before->lease == after->lease &&
         before->expires_at_ms == after->expires_at_ms;
}

std::vector<Change> DiffKeys(std::vector<KeyValue> before, std::vector<KeyValue> after) {
  std::vector<Change> changes;
  auto old_kv = before.begin();
  auto new_kv = after.begin();
  while (old_kv != before.end() || new_kv != after.end()) {
    const bool old_is_first =
        new_kv == after.end() || (old_kv != before.end() && old_kv->key < new_kv->key);
    Change change{.key = old_is_first ? old_kv->key : new_kv->key};
    if (old_kv != before.end() && old_kv->key == change.key) change.before = std::move(*old_kv++);
    if (!old_is_first) change.after = std::move(*new_kv++);
    if (!change.IsEmpty()) changes.push_back(std::move(change));
  }
  return changes;
}

// A server limits the sum of the operations of a transaction and of one that is nested in it. So a
// square of nested transactions holds far more steps than a list.
Txn NestSteps(std::vector<Txn::Step> steps) {
  const auto side = static_cast<size_t>(std::ceil(std::sqrt(steps.size())));
  Txn square;
  for (size_t begin = 0; begin < steps.size(); begin += side) {
    Txn row;
    for (size_t i = begin; i < std::min(begin + side, steps.size()); ++i)
      row.Then(std::move(steps[i]));
    square.Then(std::move(row));
  }
  return square;
}

WriteReport WriteChanges(const Kv& kv, std::span<const Change> changes,
                         const WriteOptions& options) {
  WriteReport report;
  const bool stops = options.on_conflict == OnConflict::kStop;
  size_t count_max = stops ? kFlatChangesMax : kNestedChangesMax;
  // A refused row fails its whole transaction. So a refusal halves the next one, and a success
  // doubles it.
  size_t count_next = count_max;
  for (size_t finished = 0; finished < changes.size() && report.status.ok();) {
    if (options.on_progress && !options.on_progress(finished)) {
      report.status = Cancelled("interrupted");
      break;
    }
    const std::span<const Change> rest = changes.subspan(finished);
    const size_t count = CountFitting(rest, std::min(count_next, count_max), options.on_conflict);
    Status status =
        WriteOneTxn(kv, rest.first(count), options.on_conflict, /*unchanged=*/{}, &report);
    if (IsTooLarge(status) && count > 1 && report.unknown.empty()) {
      count_max = (count + 1) / 2;
    } else if (stops || !IsRowRefused(status)) {
      report.status = std::move(status);
      finished += count;
      count_next = std::min(2 * count_next, count_max);
    } else if (count > 1) {
      count_next = count / 2;
    } else {
      report.refused.push_back({changes[finished++], std::move(status)});
    }
  }
  return report;
}

WriteReport WriteAtOnce(const Kv& kv, std::span<const Change> changes,
                        const AtOnceOptions& options) {
  WriteReport report;
  if (changes.empty()) return report;
  if (changes.size() + options.unchanged.size() <= kFlatChangesMax && !options.only_checks) {
    report.status = WriteOneTxn(kv, changes, OnConflict::kStop, options.unchanged, &report);
    if (!IsTooLarge(report.status) || !report.unknown.empty()) return report;
  }
  // No revision is below zero, so that compare never holds.
  const Revision limit = options.only_checks ? Revision() : options.read_at.Next();
  KeyRange keys{changes.front().key, changes.back().key};
  if (!options.unchanged.empty()) {
    keys.begin = std::min(keys.begin, options.unchanged.front().key);
    keys.end = std::max(keys.end, options.unchanged.back().key);
  }
  keys.end += '\0';
  const Result<TxnResult> result =
      kv.Commit(SquareTxn(changes, OnConflict::kStop).If(ModRevisionOf(keys) < limit));
  report.status = result.status();
  if (options.only_checks) return report;
  if (!result.ok()) {
    if (MayHaveRun(result.status())) report.unknown.assign(changes.begin(), changes.end());
  } else if (result->succeeded) {
    report.written.assign(changes.begin(), changes.end());
    report.revisions.push_back(result->header.revision);
  } else {
    report.status = ConflictError();
  }
  return report;
}

}  // namespace keel
