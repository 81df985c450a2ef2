// Applies committed entries to the state machine on the apply role, and reports the results to the
// node role.
//
// Entries that arrive while one batch is being applied form the next batch, up to a limit in bytes.
// Other tasks of the role run between two batches.
//
// ApplyLoop owns the StateMachine. Its public methods are called on the node role and only post
// tasks; the callbacks run on the node role. After a failure, which is reported once, it applies
// nothing more, unless the cause is a damaged store and a snapshot replaces that. If an entry needs
// a damaged value, the loop waits for its repair.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "server/node/apply/apply_marker.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/log_places.h"

namespace keel::node {

class ApplyLoop {
 public:
  struct Options {
    Roles roles;
    const Clock* clock = nullptr;
    LogPlaces* places = nullptr;
    ApplyMarker* marker = nullptr;  // may be null
    size_t batch_bytes_max = size_t{4} << 20;
    std::function<void(AppliedBatch)> on_applied;
    std::function<void(Status)> on_failed;
  };
  ApplyLoop(Options options, std::unique_ptr<StateMachine> machine);

  void Apply(std::vector<raft::Entry> entries);
  // Replaces the state by the one in `engine`. `done` gets the membership that is stored there.
  void Install(std::unique_ptr<kv::Engine> engine, OnceCallback<std::string> done);
  // Applies nothing until Resume or ResumeOn. `done` gets an error if the loop has ended.
  void Pause(OnceCallback<Status> done);
  void Resume();
  // Resumes on an engine that has the same state; see StateMachine::MoveTo.
  void ResumeOn(std::shared_ptr<kv::Engine> engine, OnceCallback<Status> done);
  // Makes all applied entries durable; the pool does the work.
  void Sync();
  // Makes the state durable and stops: later entries are not applied.
  void Close(OnceCallback<Status> done);
  // Runs `task` on the apply role, so that it can read the state machine's data.
  void Run(OnceCallback<const StateMachine&> task);
  // Any thread may call this. Calls `done` when the apply role is between two batches, or when
  // CheckProgress finds that it advances within one.
  void AwaitProgress(Task done);
  // Returns whether the work has advanced since the last call. The node calls it periodically.
  [[nodiscard]] bool CheckProgress();

  // Any thread may call view(), hub() and durable() of the result.
  [[nodiscard]] StateMachine& machine() { return *machine_; }
  [[nodiscard]] const StateMachine& machine() const { return *machine_; }

  // Unlike the other methods, this one belongs to the apply role.
  void CheckInvariants() const;

 private:
  void ReportProgress();
  void Schedule();
  void ApplyNextBatch();
  [[nodiscard]] std::span<const raft::Entry> NextBatch(std::span<const raft::Entry> waiting) const;
  void RetryLater(const Status& damage);
  void OnFailure(const Status& status);

  const Options options_;
  const std::unique_ptr<StateMachine> machine_;
  Mutex mutex_;
  std::vector<Task> progress_waiters_ KEEL_GUARDED_BY(mutex_);
  std::atomic<bool> awaits_repair_ = false;
  uint64_t checked_steps_ = 0;  // belongs to the node role

  // These belong to the apply role.
  std::vector<raft::Entry> queue_;
  size_t applied_count_ = 0;  // entries at the front of queue_ that are applied
  bool scheduled_ = false;
  bool is_paused_ = false;
  Status damage_;    // not OK while the next entry waits for a repair
  int retries_ = 0;  // for that damage
  bool ended_ = false;
  bool awaits_store_ = false;  // it has ended because of damage, so Install may resume it
};

}  // namespace keel::node
