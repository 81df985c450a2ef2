#include "kv/table/skip_ids.h"

#include <algorithm>
#include <string>

#include "kv/command/counter.h"
#include "kv/table/row_counter.h"
#include "kv/table/table.h"

namespace keel::kv {

namespace {

constexpr uint64_t kRowNumberMax = INT64_MAX;

// A full counter refuses inserts, which is better than a number that repeats.
uint64_t AddUpToMax(uint64_t number, uint64_t count) {
  return number + std::min(count, kRowNumberMax - number);
}

}  // namespace

Result<std::vector<PutOp>> PlanSkippedIds(const KeySource& keys, uint64_t count) {
  std::vector<PutOp> puts;
  if (count == 0) return puts;
  const auto definitions =
      keys.Walk(PrefixRange(kDefinedPrefix), keys.revision(), Direction::kForward, false);
  KEEL_ASSIGN_OR_RETURN(const std::vector<Table> tables, ReadTables(definitions.get()));
  for (const Table& table : tables) {
    const std::string key = CounterKey(table.name);
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> stored, keys.Get(key, keys.revision()));
    const KeyValue counter = stored.value_or(KeyValue{.key = key, .value = "0"});
    const int64_t parsed = ParseCounter(counter.value).value_or(-1);
    if (parsed < 0 || parsed == INT64_MAX) continue;
    auto last = static_cast<uint64_t>(parsed);
    // An insert that finds no counter, or runs into a row, continues after the highest row. One of
    // the lost inserts may have done that.
    KEEL_ASSIGN_OR_RETURN(const uint64_t in_the_way,
                          FindLastNumber(keys, table, last, AddUpToMax(last, count)));
    if (in_the_way != 0 || !stored.has_value()) {
      const uint64_t through = in_the_way != 0 ? kRowNumberMax : kFollowedNumberMax;
      KEEL_ASSIGN_OR_RETURN(const uint64_t highest, FindLastNumber(keys, table, last, through));
      last = std::max({last, in_the_way, highest});
    }
    puts.push_back({.key = key,
                    .value = std::to_string(AddUpToMax(last, count)),
                    .lease = counter.lease,
                    .expires_at_ms = counter.expires_at_ms});
  }
  return puts;
}

}  // namespace keel::kv
