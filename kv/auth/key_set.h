// A set of keys as sorted ranges that neither overlap nor touch, so that one search tells whether
// it contains a whole range. A plain value.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kv/command/types.h"

namespace keel::kv {

class KeySet {
 public:
  KeySet() = default;
  explicit KeySet(std::vector<KeyRange> ranges);

  void Add(const KeyRange& keys);

  [[nodiscard]] bool empty() const { return intervals_.empty(); }
  // Returns whether every key of the range is in the set.
  [[nodiscard]] bool Covers(const KeyRange& keys) const;
  // Returns whether any key of the range is in the set. The range must not be empty.
  [[nodiscard]] bool Overlaps(const KeyRange& keys) const;
  // Returns the parts of the range that the set lacks, in order.
  [[nodiscard]] std::vector<KeyRange> RemoveFrom(const KeyRange& keys) const;
  // Returns the longest range in the set that begins at `key`, or nothing if the set lacks the key.
  [[nodiscard]] std::optional<KeyRange> FindRangeFrom(std::string_view key) const;

  friend bool operator==(const KeySet&, const KeySet&) = default;

 private:
  // The keys from `begin` on and before `end`. Without an end, it contains all keys from `begin`.
  struct Interval {
    std::string begin;
    std::optional<std::string> end;
    friend bool operator==(const Interval&, const Interval&) = default;
  };
  [[nodiscard]] static Interval ToInterval(const KeyRange& keys);
  // Returns the interval that contains the key, or null.
  [[nodiscard]] const Interval* Find(std::string_view key) const;

  std::vector<Interval> intervals_;
};

}  // namespace keel::kv
