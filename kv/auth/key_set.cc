#include "kv/auth/key_set.h"

#include <algorithm>
#include <utility>

namespace keel::kv {

// The interval of a single key ends right after the key.
KeySet::Interval KeySet::ToInterval(const KeyRange& keys) {
  if (keys.IsOpen()) return {.begin = keys.begin, .end = std::nullopt};
  if (keys.IsSingle()) return {.begin = keys.begin, .end = keys.begin + std::string(1, '\0')};
  return {.begin = keys.begin, .end = keys.end};
}

KeySet::KeySet(const std::vector<KeyRange>& ranges) {
  std::vector<Interval> sorted;
  sorted.reserve(ranges.size());
  for (const KeyRange& range : ranges) sorted.push_back(ToInterval(range));
  std::sort(sorted.begin(), sorted.end(),
            [](const Interval& a, const Interval& b) { return a.begin < b.begin; });
  for (Interval& next : sorted) {
    Interval* last = intervals_.empty() ? nullptr : &intervals_.back();
    // An interval without an end contains all later intervals.
    if (last != nullptr && !last->end.has_value()) break;
    if (last == nullptr || next.begin > *last->end) {
      intervals_.push_back(std::move(next));
    } else if (!next.end.has_value() || *next.end > *last->end) {
      last->end = std::move(next.end);
    }
  }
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
