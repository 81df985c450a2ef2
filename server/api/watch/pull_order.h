// The order in which watchers that are behind read the disk.
//
// Only a part of the history is cached (kv/watch/history_cache.h). So watchers are served in sweeps
// from old revisions to new ones, like the passengers of an elevator: those that start at different
// revisions then join each other, and read each part together. Watchers near the newest revision
// get every second turn, and wait for no sweep. The object belongs to one thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>

#include "base/ids.h"

namespace keel::server_api {

template <class Id>
class PullOrder {
 public:
  [[nodiscard]] static bool IsRecent(Revision position, Revision newest) {
    return position + 50 >= newest;
  }

  [[nodiscard]] bool empty() const { return recent_.empty() && old_.empty(); }
  // The watcher has read all revisions up to `position`.
  void Push(Id id, Revision position, Revision newest) {
    if (IsRecent(position, newest)) return recent_.push_back(id);
    old_.emplace(position, id);
    newest_ = newest;
  }
  // Requires !empty().
  [[nodiscard]] Id Pop() {
    took_recent_ = old_.empty() || (!recent_.empty() && !took_recent_);
    if (took_recent_) {
      const Id id = recent_.front();
      recent_.pop_front();
      return id;
    }
    auto next = old_.lower_bound(sweep_at_);
    // A sweep has a fixed end, so that watchers which never catch up cannot prolong it.
    if (next == old_.end() || next->first > sweep_end_) {
      next = old_.begin();
      sweep_end_ = newest_;
    }
    sweep_at_ = next->first;
    return old_.extract(next).mapped();
  }

 private:
  std::deque<Id> recent_;
  std::multimap<Revision, Id> old_;
  Revision newest_;
  Revision sweep_at_;
  Revision sweep_end_;
  bool took_recent_ = false;
};

}  // namespace keel::server_api
