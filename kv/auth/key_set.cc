#include "kv/auth/key_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace keel::kv {

// The interval of a single key ends right after the key.
KeySet::Interval KeySet::ToInterval(const KeyRange& keys) {
  if (keys.IsOpen()) return {.begin = keys.begin, .end = std::nullopt};
  if (keys.IsSingle()) return {.begin = keys.begin, .end = keys.begin + std::string(1, '\0')};
  return {.begin = keys.begin, .end = keys.end};
}

KeySet::KeySet(std::vector<KeyRange> ranges) {
  // In this order, no interval has to move.
  std::ranges::sort(ranges, {}, &KeyRange::begin);
  for (const KeyRange& keys : ranges) Add(keys);
}

void KeySet::Add(const KeyRange& keys) {
  Interval added = ToInterval(keys);
  if (added.end.has_value() && *added.end <= added.begin) return;
  // The intervals from `first` on and before `last` overlap or touch the new one.
  const auto first = std::ranges::partition_point(intervals_, [&](const Interval& other) {
    return other.end.has_value() && *other.end < added.begin;
  });
  const auto last = std::partition_point(first, intervals_.end(), [&](const Interval& other) {
    return !added.end.has_value() || other.begin <= *added.end;
  });
  if (first != last) {
    const std::optional<std::string>& end = std::prev(last)->end;
    if (first->begin < added.begin) added.begin = first->begin;
    if (added.end.has_value() && (!end.has_value() || *end > *added.end)) added.end = end;
  }
  intervals_.insert(intervals_.erase(first, last), std::move(added));
}

bool KeySet::Covers(const KeyRange& keys) const {
  auto after = std::upper_bound(
      intervals_.begin(), intervals_.end(), keys.begin,
      [](const std::string& key, const Interval& interval) { return key < interval.begin; });
  if (after == intervals_.begin()) return false;
  const Interval& found = *--after;
  if (!found.end.has_value()) return true;
  // The end of a single key's interval is its direct successor, so a key before the end is covered.
  if (keys.IsSingle()) return keys.begin < *found.end;
  return !keys.IsOpen() && keys.begin < *found.end && keys.end <= *found.end;
}

}  // namespace keel::kv
