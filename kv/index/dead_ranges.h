// Remembers ranges in which all keys are deleted, so that a reader can jump over them. Without it,
// each read of the head of a queue would pass all finished items, and LevelDB's tombstones of them.
//
// Readers find the ranges as they pass deleted keys (DeadRun), and Apply splits a range when a key
// is created in it. A range has a revision `since`: none of its keys exists at that revision, and
// none has a newer version. The ranges are only in memory, and forgetting one only costs time.
//
// Commands pay for each deletion that is not compacted, and must pay the same on all members. So
// the ranges that have only compacted deletions are kept apart from those with newer ones.
//
// Any thread may use DeadRanges. A DeadRun belongs to one reader, and borrows them.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "kv/command/types.h"
#include "kv/index/layout.h"

namespace keel::kv {

class DeadRanges {
 public:
  // `revision` is that of the store. A range is kept if it saves passing `keys_min` keys.
  DeadRanges(Revision revision, size_t keys_min) : keys_min_(keys_min), known_after_(revision) {}

  // Adds the changes of a batch: after the engine has them, and before a view shows them.
  void Update(std::span<const EventView> events);

 private:
  friend class DeadRun;

  struct Range {
    std::string end;
    Revision since;
  };

  // Ranges that neither overlap nor touch.
  class RangeSet {
   public:
    [[nodiscard]] const Range* Find(std::string_view key) const;
    void Add(std::string begin, Range range);
    void Exclude(std::string_view key);

   private:
    using Map = std::map<std::string, Range, std::less<>>;
    void Insert(std::string begin, Range range);
    Map::node_type Extract(Map::const_iterator at);

    Map ranges_;  // by their first key
    size_t size_bytes_ = 0;
  };

  const size_t keys_min_;
  Mutex mutex_;
  RangeSet compacted_ KEEL_GUARDED_BY(mutex_);
  RangeSet recent_ KEEL_GUARDED_BY(mutex_);
  // All keys that were created after `known_after_`, the oldest first. The reader that adds a range
  // may not have seen them.
  std::deque<std::pair<Revision, std::string>> created_ KEEL_GUARDED_BY(mutex_);
  size_t created_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  Revision known_after_ KEEL_GUARDED_BY(mutex_);
};

// The deleted keys that a reader has passed since the last key that was not deleted.
class DeadRun {
 public:
  struct Reader {
    Revision newest;     // the reader's iterator has all changes up to here
    Revision compacted;  // at that moment
    Revision at;         // the reader does not need the keys that were deleted up to here
  };
  DeadRun(DeadRanges* ranges, const Reader& reader);

  // Takes the newest version of each key, in order. If that is a deletion in a known range, it
  // returns the key at which the reader should go on.
  [[nodiscard]] std::optional<std::string> Pass(std::string_view key, Revision mod,
                                                const DataRecord& record) {
    if (record.deleted && mod <= deleted_max_) return Extend(key, record);
    End();
    if (record.deleted && mod <= reader_.at) CountRecentDeletion();
    return std::nullopt;
  }
  // Reports the end of the keys, or a key whose newest version the reader does not look at.
  void End() {
    if (cost_ != 0) Close();
  }

 private:
  [[nodiscard]] std::optional<std::string> Extend(std::string_view key, const DataRecord& record);
  void CountRecentDeletion();
  void Close();
  void Save();

  DeadRanges& ranges_;
  const Reader reader_;
  Revision deleted_max_;  // a newer deletion ends the run
  size_t recent_deletions_ = 0;
  std::string begin_;
  DeadRanges::Range range_;
  size_t cost_ = 0;  // of passing the run, in keys
  size_t saved_cost_ = 0;
};

}  // namespace keel::kv
