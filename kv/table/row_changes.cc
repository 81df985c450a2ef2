#include "kv/table/row_changes.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "kv/command/counter.h"
#include "kv/table/difference.h"

namespace keel::kv {

namespace {

constexpr uint64_t kBackoffMsMax = 3'600'000;

MaybeRefusal CheckExpected(const JsonFields& expected, const JsonFields& row) {
  for (const auto& [name, field] : expected.all()) {
    std::string wanted;
    std::string found;
    if (!AppendSortable(field.value, &wanted)) {
      return RowRefusal{KvError::kBadTableRequest,
                        "the expected value of the " + NameField(name) +
                            " must be a string, a 64-bit integer, a boolean or null"};
    }
    if (!AppendSortable(row.Get(name), &found) || found != wanted)
      return RowRefusal{KvError::kNotAsExpected, NameField(name)};
  }
  return std::nullopt;
}

MaybeRefusal AddToField(const FieldAdd& add, JsonFields* row) {
  const std::string_view text = row->Get(add.field);
  const std::optional<int64_t> old = text == "null" ? add.initial : JsonInteger(text);
  int64_t sum = 0;
  if (!old.has_value()) return RowRefusal{KvError::kNotANumber, NameField(add.field)};
  if (__builtin_add_overflow(*old, add.delta, &sum))
    return RowRefusal{KvError::kOverflow, NameField(add.field)};
  if (sum < add.min || sum > add.max) {
    const BoundedAdd refused{.value = *old, .delta = add.delta, .min = add.min, .max = add.max};
    return RowRefusal{KvError::kOutOfBounds,
                      NameField(add.field) + ", " + DescribeCrossedBound(refused)};
  }
  row->Set(add.field, std::to_string(sum));
  return std::nullopt;
}

uint64_t TaskNumber(const JsonFields& task, std::string_view field) {
  return static_cast<uint64_t>(std::max<int64_t>(JsonInteger(task.Get(field)).value_or(0), 0));
}

// `field` is kDueField or kDeadField.
void Schedule(std::string_view field, uint64_t time_ms, JsonFields* task) {
  task->Remove(field == kDueField ? kDeadField : kDueField);
  task->Set(field, std::to_string(time_ms));
}

}  // namespace

MaybeRefusal UpdateRow(const UpdateOp& op, const ChargeCost& charge, JsonFields* row) {
  JsonFields objects[3];
  const std::pair<const char*, std::string_view> texts[] = {
      {"expected", op.expected}, {"base", op.base}, {"set", op.set}};
  for (size_t i = 0; i < std::size(texts); ++i) {
    if (texts[i].second.empty()) continue;
    Result<JsonFields> parsed = JsonFields::Parse(texts[i].second);
    if (!parsed.ok()) {
      return RowRefusal{KvError::kBadTableRequest,
                        std::string(parsed.status().WithContext(texts[i].first).message())};
    }
    objects[i] = *std::move(parsed);
  }
  if (MaybeRefusal refusal = CheckExpected(objects[0], *row)) return refusal;
  if (op.base.empty()) {
    for (const auto& [name, field] : objects[2].all()) row->Set(name, std::string(field.value));
  } else if (MaybeRefusal refusal = ApplyDifference({objects[1], objects[2]}, charge, row)) {
    return refusal;
  }
  for (const std::string& field : op.remove) row->Remove(field);
  for (const FieldAdd& add : op.add) {
    if (MaybeRefusal refusal = AddToField(add, row)) return refusal;
  }
  return std::nullopt;
}

// ---- tasks ----

std::string MakeTask(std::string_view body, uint64_t due_ms) {
  JsonFields task;
  task.Set(kBodyField, std::string(body));
  task.Set(kAttemptsField, "0");
  Schedule(kDueField, due_ms, &task);
  return task.ToJson();
}

std::optional<ClaimResult> ClaimTask(const Table& queue, const ClaimTerms& terms,
                                     JsonFields* task) {
  if (task->Get(kClaimField) != "null")
    task->Set(kErrorField, QuoteJson("the claim has ended before the task was finished"));
  const uint64_t attempts = TaskNumber(*task, kAttemptsField) + 1;
  if (attempts > queue.attempts_max) {
    task->Remove(kClaimField);
    Schedule(kDeadField, terms.now_ms, task);
    return std::nullopt;
  }
  task->Set(kAttemptsField, std::to_string(attempts));
  task->Set(kClaimField, std::to_string(terms.claim.value()));
  Schedule(kDueField, terms.now_ms + ClaimMs(terms.duration_ms), task);
  return ClaimResult{.body = std::string(task->Get(kBodyField)),
                     .attempts = attempts,
                     .claim = terms.claim,
                     .error = JsonString(task->Get(kErrorField)).value_or("")};
}

MaybeRefusal SettleTask(const Table& queue, const SettleOp& op, uint64_t now_ms, JsonFields* task) {
  if (op.action == SettleAction::kRetry) {
    if (task->Get(kDeadField) == "null")
      return RowRefusal{KvError::kNotAsExpected, "the task is no dead letter"};
    task->Set(kAttemptsField, "0");
    Schedule(kDueField, now_ms, task);
    return std::nullopt;
  }
  const bool is_own =
      TaskNumber(*task, kClaimField) == op.claim.value() || KEEL_MUTANT(kLostClaimFinishes);
  if (op.claim.IsNone() || !is_own || TaskNumber(*task, kDueField) <= now_ms)
    return RowRefusal{KvError::kClaimLost};
  if (op.action == SettleAction::kExtend)
    Schedule(kDueField, now_ms + ClaimMs(op.duration_ms), task);
  if (op.action == SettleAction::kExtend || op.action == SettleAction::kFinish) return std::nullopt;
  task->Remove(kClaimField);
  const uint64_t attempts = TaskNumber(*task, kAttemptsField);
  if (op.action == SettleAction::kRelease) {
    task->Set(kAttemptsField, std::to_string(std::max<uint64_t>(attempts, 1) - 1));
    Schedule(kDueField, now_ms, task);
    return std::nullopt;
  }
  task->Set(kErrorField, QuoteJson(std::string_view(op.error).substr(0, kTaskErrorBytesMax)));
  if (attempts >= queue.attempts_max) {
    Schedule(kDeadField, now_ms, task);
  } else {
    const uint64_t backoff_ms = queue.backoff_ms << (std::clamp<uint64_t>(attempts, 1, 32) - 1);
    Schedule(kDueField, now_ms + std::min(backoff_ms, kBackoffMsMax), task);
  }
  return std::nullopt;
}

}  // namespace keel::kv
