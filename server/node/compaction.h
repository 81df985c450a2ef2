// Deletes compacted versions from this member's store while the member serves requests.
//
// The log decides which revisions are compacted, and each member deletes them at its own pace: one
// bounded step on the pool, then a pause, then the next step. It skips pauses as needed to stay
// twice as fast as the writers. CompactionLoop belongs to the node
// role; only the steps run on the pool. A disk failure is reported once, on the node role.
#pragma once

#include <atomic>
#include <functional>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/once_callback.h"
#include "base/status.h"
#include "server/node/roles.h"
#include "server/node/state_machine.h"

namespace keel::node {

class CompactionLoop {
 public:
  struct Options {
    Roles roles;
    std::function<void(const Status&)> on_failed;
  };
  explicit CompactionLoop(Options options) : options_(std::move(options)) {}

  // Starts to delete the versions that were compacted since the last run. The node calls it
  // periodically.
  void Advance(StateMachine* machine);
  // Calls `done` on the node role, once all versions that are compacted by now are deleted.
  void Await(StateMachine* machine, OnceCallback<Status> done);
  // Must be called after a snapshot has replaced the state: the deletions in the old state do not
  // count for the new one.
  void Reset() {
    freed_ = Revision();
    ++state_;
  }
  void Shutdown();

 private:
  struct Waiter {
    Revision target;
    OnceCallback<Status> done;
  };
  // One run over the store, from its first step to its last.
  struct Walk {
    StateMachine* machine = nullptr;
    Revision target;
    uint64_t state = 0;
    uint64_t matched_changes = 0;  // the steps have kept up with StateMachine::changes() up to here
  };
  void StepLater(const Walk& walk, uint64_t pause_us);
  void OnWalked(const Walk& walk);
  void OnFreed(Revision target);

  const Options options_;
  std::atomic<bool> stopped_ = false;
  bool running_ = false;
  uint64_t state_ = 0;  // incremented when a snapshot replaces the state
  Revision freed_;
  std::vector<Waiter> waiters_;
};

}  // namespace keel::node
