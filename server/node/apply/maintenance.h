// Runs the store's background work while the member serves requests. There are two jobs:
//
// - Compaction deletes old versions. The log decides which revisions are compacted, and each member
//   deletes them at its own pace.
// - Cleanup rebuilds the blocks of keys, fills the cache of key metadata, collects the garbage of
//   the value files, and deletes unused files.
//
// One loop on the pool gives each running job a short step, and then pauses. It skips pauses as
// needed to keep compaction twice as fast as the writers. The class also flushes the write buffer
// when the writes pause. The node owns it. Its public methods and callbacks run on the node role.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/once_callback.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/roles.h"

namespace keel::node {

class MaintenanceLoop {
 public:
  struct Options {
    Roles roles;
    StateMachine* machine = nullptr;
    std::function<void(const Status&)> on_failed;  // the job has ended
  };
  explicit MaintenanceLoop(Options options) : options_(std::move(options)) {}

  // Starts the jobs that are due. The node calls it periodically.
  void Advance();
  // Frees the engine's write buffer when the writes pause. The node calls it periodically too.
  void FlushWhenIdle(Index last_in_log);
  // Calls `done` once all versions that are compacted by now are deleted.
  void AwaitCompaction(OnceCallback<Status> done);
  // Frees the space of all values that compaction has deleted by now, as far as no reader still
  // uses it, and then calls `done`. From then on, the store's own view keeps no deleted record.
  void FreeSpace(OnceCallback<Status> done);
  // Must be called after a snapshot has replaced the state: the deletions in the old state do not
  // count for the new one.
  void OnStateReplaced();
  void Shutdown();

 private:
  // A job lasts until it has no work left.
  struct Compaction {
    Revision target;
    Index keep_rules;              // new rules for kept history may let the job delete more
    uint64_t state = 0;            // the value of state_ at its start
    uint64_t matched_changes = 0;  // the steps have kept up with StateMachine::changes() up to here
  };
  struct Cleanup {
    std::shared_ptr<kv::Store> store;  // if it is replaced, the job starts again
    bool is_thorough = false;
    bool must_begin = false;       // a round of the collector
    bool must_renew_view = false;  // the store's view may keep the files of the last round
    std::optional<std::string> fill_from = {};  // the next key for the cache of key metadata
  };
  struct CompactionWaiter {
    Revision target;
    OnceCallback<Status> done;
  };
  struct IdleFlush {
    Index applied_seen;
    Index flushed;
    uint64_t idle_calls = 0;
    uint64_t calls_until_flush = 0;
  };

  // ---- on the node role ----
  void StartCompaction();
  void StartCleanup();
  void OnCompacted(const Compaction& job);
  void OnCompactionFailed(const Status& why);
  void OnCleanupEnded(const Status& status);

  // ---- on the pool ----
  // Makes the store let go of its open value files and its old view, before a thorough cleanup.
  void Prepare(Cleanup job);
  void Wake();
  void Turn();
  // Returns true if the writers are ahead.
  [[nodiscard]] bool StepCompaction();
  void StepCleanup();
  // Returns true if there is more to do.
  [[nodiscard]] Result<bool> Work(Cleanup* job) const;
  // Any role. Runs `task` on the apply role, and then gives the job to the loop.
  void ContinueAfter(Task task, Cleanup job);
  void Continue(Cleanup job);

  const Options options_;
  std::atomic<bool> is_stopped_ = false;
  std::atomic<bool> is_thorough_wanted_ = false;  // makes ordinary cleanup give way

  // These belong to the node role.
  bool has_compaction_ = false;
  bool has_cleanup_ = false;
  uint64_t state_ = 0;  // incremented when a snapshot replaces the state
  Revision freed_;
  Index freed_by_rules_;
  std::vector<CompactionWaiter> compaction_waiters_;
  std::vector<OnceCallback<Status>> next_waiters_;     // for the next thorough cleanup
  std::vector<OnceCallback<Status>> current_waiters_;  // for the one that is running
  IdleFlush flush_;

  // These belong to the pool.
  std::optional<Compaction> compaction_;
  std::optional<Cleanup> cleanup_;
  bool is_looping_ = false;
  uint64_t hurried_turns_ = 0;
};

}  // namespace keel::node
