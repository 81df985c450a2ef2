// The ranges in which all keys are deleted, so that a reader can jump over them. Without them, each
// read of the head of a queue would pass all finished items, and LevelDB's tombstones of them.
//
// A range lies between two keys, which do not belong to it. All keys here have the form of
// layout::DataPrefix. Results depend on one invariant: no key inside a range exists at its revision
// `since` or at any later one. So a new key splits its range before any view shows the key.
//
// Everything else only decides which ranges are worth their memory, because a range that is
// forgotten costs time and nothing else. docs/design/growth.md compares this with simpler designs.
//
// Only the KeyMap changes the ranges, on the apply role. Any thread may read them.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/coding.h"
#include "base/mutex.h"
#include "kv/command/types.h"

namespace keel::kv {

// The engine's keys between two bounds, which are both excluded.
struct RecordRange {
  std::string after;
  std::string before;
};

[[nodiscard]] RecordRange RecordsOf(const KeyRange& keys);

class DeadRanges {
 public:
  struct Range {
    RecordRange keys;
    Revision since;
    uint64_t records = 0;  // an estimate of the records that a jump saves
  };

  // `revision` is that of the store. A range is kept if it has `records_min` records, because a
  // jump is a search in LevelDB, which is slower than a few steps.
  DeadRanges(Revision revision, uint64_t records_min)
      : records_min_(records_min), known_after_(revision) {}

  // The lower bounds of the two parts of a range that a new key has split. If keys are created in
  // order, `near` is the part between the new key and the last one.
  struct Split {
    std::string near;
    std::string far;
  };
  // Adds the changes of a batch, before a view shows them. Returns the splits whose parts may be
  // too short to keep.
  [[nodiscard]] std::vector<Split> Update(std::span<const EventView> events);
  // Joins the range with those that it overlaps, unless they have too few records together.
  void Add(Range range);
  void Remove(std::string_view after);

  // Returns the range that begins at this key.
  [[nodiscard]] std::optional<RecordRange> Find(std::string_view after) const;
  // Returns the lower bounds of all ranges in turn, again and again. Requires that there is one.
  [[nodiscard]] std::string NextInTurn();
  // Returns true only if the key does not exist at the revision.
  [[nodiscard]] bool Covers(std::string_view key, Revision at) const;
  // Returns whether the key is a bound of a range.
  [[nodiscard]] bool Borders(std::string_view key) const;
  [[nodiscard]] size_t size() const;
  [[nodiscard]] uint64_t records_min() const { return records_min_; }

  void Encode(std::string* out) const;
  [[nodiscard]] bool Decode(ByteReader* reader);

  void CheckInvariants() const;

  // Finds the jumps of one reader. It borrows the ranges and `keys`.
  class Reader {
   public:
    Reader(const DeadRanges* ranges, const RecordRange* keys, Revision at, Direction direction);

    // The reader is about to leave `key`. Returns the key at which it should go on instead of the
    // next one, or null.
    [[nodiscard]] const std::string* FindJump(const std::string& key) {
      if (has_jump_ && Precedes(key, from_)) return nullptr;
      if (!has_jump_ || !Precedes(key, to_)) FindNextJump(key);
      return Precedes(key, from_) ? nullptr : &to_;
    }

   private:
    [[nodiscard]] bool Precedes(const std::string& a, const std::string& b) const {
      return is_forward_ ? a < b : b < a;
    }
    void FindNextJump(const std::string& key);
    void CopyNewDeletions() KEEL_REQUIRES(ranges_.mutex_);

    const DeadRanges& ranges_;
    const RecordRange& keys_;
    const Revision at_;
    const bool is_forward_;
    // No key exists between these two at `at_`, and no jump comes before them.
    bool has_jump_ = false;
    std::string from_;
    std::string to_;
    std::set<std::string> deleted_;  // the keys that were deleted after `at_`
    uint64_t copied_deletions_ = 0;
  };

 private:
  static constexpr size_t kRangeOverheadBytes = 128;

  struct Entry {
    std::string before;
    Revision since;
    uint64_t records = 0;
  };
  using Map = std::map<std::string, Entry, std::less<>>;

  // Returns the first range that ends after the key.
  [[nodiscard]] Map::const_iterator FindFrom(std::string_view key) const KEEL_REQUIRES(mutex_);
  void Insert(Range range) KEEL_REQUIRES(mutex_);
  Range Extract(Map::const_iterator at) KEEL_REQUIRES(mutex_);
  void AddCreation(const std::string& key, std::vector<Split>* doubtful) KEEL_REQUIRES(mutex_);
  void AddDeletion(std::string key, Revision revision) KEEL_REQUIRES(mutex_);
  [[nodiscard]] Map::const_iterator TakeTurn() KEEL_REQUIRES(mutex_);
  void LimitMemory() KEEL_REQUIRES(mutex_);

  const uint64_t records_min_;
  mutable Mutex mutex_;
  Map ranges_ KEEL_GUARDED_BY(mutex_);  // by their lower bound; they do not overlap
  size_t size_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  std::string turn_ KEEL_GUARDED_BY(mutex_);
  // All deletions after `known_after_`, the oldest first. The range before the head of a busy queue
  // grows with each deletion, so it is newer than almost every view. With this list, a reader of
  // such a view still jumps, and stops only at the keys that were deleted after its revision.
  std::deque<std::pair<Revision, std::string>> deletions_ KEEL_GUARDED_BY(mutex_);
  size_t deletions_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t deletions_ever_ KEEL_GUARDED_BY(mutex_) = 0;
  Revision known_after_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::kv
