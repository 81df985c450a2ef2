// Merges the watches of several tables into one sequence of whole revisions. One thread.
//
// It holds up to kBufferBytesMax of changes that nobody has taken. Beyond that it stops reading,
// and the members send them later from their history.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "keel/watch.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/feed/sink.h"

namespace keel::ctl::feed {

class ChangeStream {
 public:
  // Watches the changes after the position's revision.
  ChangeStream(Calls* calls, const std::vector<std::string>& tables, const Position& after);

  // Stores the changes that have arrived, without waiting. A watch that keeps up outlives
  // compactions, so the feed calls this while its sink is busy.
  void Collect();
  // Waits for the next changes, up to the revision `target` or a few megabytes, and returns the
  // revision that they reach. Returns OUT_OF_RANGE if Keel cannot deliver them any more.
  [[nodiscard]] Result<int64_t> Take(int64_t target, std::vector<Change>* changes);

 private:
  struct Watch {
    std::unique_ptr<keel::Watcher> watcher;
    size_t table = 0;
    size_t prefix_bytes = 0;
    std::deque<Change> changes;
    int64_t through = 0;  // all changes up to this revision have arrived
    Status end;
  };

  // Returns whether a batch has arrived.
  bool Receive(Watch& watch, keel::Milliseconds timeout);
  // Returns a revision up to `target` that all watches have reached.
  [[nodiscard]] Result<int64_t> Await(int64_t target);

  const std::string cluster_;
  std::vector<Watch> watches_;
  int64_t taken_;
  size_t buffer_bytes_ = 0;
};

}  // namespace keel::ctl::feed
