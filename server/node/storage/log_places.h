// Remembers where the entries that wait to be applied are in the log's files, so that the store can
// point to their values instead of copying them.
//
// The WAL role adds entries once they are durable, and the apply role takes them. An entry may have
// no place, for instance after a start; the store then makes a copy. These two roles may use
// the object at the same time.
#pragma once

#include <deque>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/ring.h"
#include "kv/engine/value_pointer.h"
#include "raft/types.h"
#include "wal/types.h"

namespace keel::node {

class LogPlaces {
 public:
  // Records each entry's place, and forgets older places at the same or a higher index.
  void Add(std::span<const wal::EntryView> entries, const wal::Appended& appended);
  // Returns the place of each entry's payload, and forgets them and all earlier ones. The paths are
  // valid until the next call.
  [[nodiscard]] std::vector<kv::LogPlace> Take(std::span<const raft::Entry> entries);

 private:
  // If the apply role is further behind, the oldest places are dropped.
  static constexpr size_t kPlacesMax = size_t{256} << 10;

  struct Known {
    raft::Position position;
    uint64_t offset = 0;
    const std::string* path = nullptr;  // one of paths_
  };

  Mutex mutex_;
  Ring<Known> known_ KEEL_GUARDED_BY(mutex_);              // ascending
  std::deque<std::string> paths_ KEEL_GUARDED_BY(mutex_);  // of the segments, oldest first
};

}  // namespace keel::node
