// Runs the store's background work other than compaction: it rebuilds the blocks of keys, fills the
// cache of key metadata, collects the garbage of the value files, deletes unused files, and flushes
// the write buffer when the writes pause.
//
// The work runs on the pool in short steps with pauses. MaintenanceLoop belongs to the node role. A
// disk failure is reported there.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/once_callback.h"
#include "server/node/roles.h"
#include "server/node/state_machine.h"

namespace keel::node {

class MaintenanceLoop {
 public:
  struct Options {
    Roles roles;
    std::function<void(const Status&)> on_failed;
  };
  explicit MaintenanceLoop(Options options) : options_(std::move(options)) {}

  // Starts the work that is due. The node calls it periodically.
  void Advance(StateMachine* machine);
  // Frees the engine's write buffer when the writes pause. The node calls it periodically too.
  void FlushWhenIdle(StateMachine* machine, Index last_in_log);
  // Frees the space of all values that the compactor has deleted by now, as far as no reader still
  // uses it, and then calls `done` on the node role.
  void FreeSpace(StateMachine* machine, OnceCallback<Status> done);
  void Shutdown();

 private:
  // A run lasts until no work is left. It starts again if the store is replaced.
  struct Run {
    StateMachine* machine = nullptr;
    std::shared_ptr<kv::Store> store;
    bool is_thorough = false;
    bool must_begin = false;       // a round of the collector
    bool must_renew_view = false;  // the store's view may keep the files of the last round
    std::optional<std::string> fill_from = {};  // the next key for the cache of key metadata
  };
  // Returns true if there is more to do.
  [[nodiscard]] Result<bool> Work(Run* run) const;
  void Step(Run run);
  void OnEnded(const Run& run, const Status& status);

  const Options options_;
  std::atomic<bool> stopped_ = false;
  std::atomic<bool> is_thorough_wanted_ = false;  // makes an ordinary run give way
  bool running_ = false;
  Index applied_seen_;
  Index flushed_;
  uint64_t idle_calls_ = 0;
  uint64_t calls_until_flush_ = 0;
  std::vector<OnceCallback<Status>> next_waiters_;     // for the next thorough run
  std::vector<OnceCallback<Status>> current_waiters_;  // for the one that is running
};

}  // namespace keel::node
