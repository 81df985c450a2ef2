// Remembers where the entries that wait to be applied are in the log's files, so that the store can
// point to their values instead of copying them.
//
// The WAL role adds entries once they are durable, and the apply role takes them. An entry may have
// no place, for instance after a start; the store then makes a copy. Any thread may use the object.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "raft/types.h"
#include "wal/types.h"

namespace keel::node {

class LogPlaces {
 public:
  struct Place {
    std::shared_ptr<const std::string> path;  // null: unknown
    uint64_t offset = 0;                      // of the payload
  };

  // Records each entry's place, and forgets older places at the same or a higher index.
  void Add(std::span<const wal::EntryView> entries, const wal::Appended& appended);
  // Returns one place for each entry, and forgets them and all earlier ones.
  [[nodiscard]] std::vector<Place> Take(std::span<const raft::Entry> entries);

 private:
  // If the apply role is further behind, the oldest places are dropped.
  static constexpr size_t kPlacesMax = size_t{256} << 10;

  struct Known {
    raft::Position position;
    Place place;
  };

  std::mutex mutex_;
  std::deque<Known> known_;  // ascending; guarded by mutex_
};

}  // namespace keel::node
