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

const KeySet::Interval* KeySet::Find(std::string_view key) const {
  const auto after = std::ranges::partition_point(
      intervals_, [&](const Interval& interval) { return interval.begin <= key; });
  if (after == intervals_.begin()) return nullptr;
  const Interval& found = *std::prev(after);
  return !found.end.has_value() || key < *found.end ? &found : nullptr;
}

bool KeySet::Covers(const KeyRange& keys) const {
  const Interval* const found = Find(keys.begin);
  if (found == nullptr) return false;
  return keys.IsSingle() || !found->end.has_value() || (!keys.IsOpen() && keys.end <= *found->end);
}

bool KeySet::Overlaps(const KeyRange& keys) const {
  const auto first = std::ranges::partition_point(intervals_, [&](const Interval& interval) {
    return interval.end.has_value() && *interval.end <= keys.begin;
  });
  return first != intervals_.end() && (first->begin <= keys.begin || keys.Contains(first->begin));
}

std::vector<KeyRange> KeySet::RemoveFrom(const KeyRange& keys) const {
  std::vector<KeyRange> parts;
  if (Covers(keys)) return parts;
  auto next = std::ranges::partition_point(intervals_, [&](const Interval& interval) {
    return interval.end.has_value() && *interval.end <= keys.begin;
  });
  KeyRange rest = keys;
  for (; next != intervals_.end() && (next->begin <= rest.begin || rest.Contains(next->begin));
       ++next) {
    if (rest.begin < next->begin) parts.push_back({rest.begin, next->begin});
    if (!next->end.has_value()) return parts;
    rest.begin = *next->end;
  }
  if (rest.Contains(rest.begin)) parts.push_back(std::move(rest));
  return parts;
}

std::optional<KeyRange> KeySet::FindRangeFrom(std::string_view key) const {
  const Interval* const found = Find(key);
  if (found == nullptr) return std::nullopt;
  return KeyRange{.begin = std::string(key), .end = found->end.value_or(std::string(1, '\0'))};
}

}  // namespace keel::kv
