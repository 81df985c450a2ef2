#include "kv/table/row_counter.h"

#include <string>
#include <utility>

#include "kv/command/counter.h"

namespace keel::kv {

namespace {

// Ids that are no numbers can sort between those that are.
constexpr int kRowsPassedMax = 256;

}  // namespace

Result<uint64_t> FindLastNumber(const KeySource& keys, const Table& table, uint64_t after,
                                uint64_t through) {
  if (after >= through) return uint64_t{0};
  const KeyRange range{RowKey(table.name, IdOfNumber(after + 1)),
                       RowKey(table.name, IdOfNumber(through + 1))};
  const auto rows = keys.Walk(range, keys.revision(), Direction::kBackward, false);
  for (int passed = 0; passed < kRowsPassedMax && rows->Next(); ++passed) {
    if (const uint64_t number = NumberOfId(table.IdIn(rows->key()))) return number;
  }
  KEEL_RETURN_IF_ERROR(rows->status());
  return uint64_t{0};
}

std::optional<PutOp> RaiseCounter(const Table& table, const std::optional<KeyValue>& counter,
                                  uint64_t number) {
  const int64_t last = counter.has_value() ? ParseCounter(counter->value).value_or(-1) : 0;
  if (last < 0 || std::cmp_greater_equal(last, number)) return std::nullopt;
  return PutOp{.key = CounterKey(table.name),
               .value = std::to_string(number),
               .lease = counter.has_value() ? counter->lease : LeaseId(),
               .expires_at_ms = counter.has_value() ? counter->expires_at_ms : 0};
}

}  // namespace keel::kv
