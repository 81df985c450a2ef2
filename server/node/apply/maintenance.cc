#include "server/node/apply/maintenance.h"

#include <algorithm>

#include "kv/store/compactor.h"

namespace keel::node {

namespace {

// A step of cleanup takes about a millisecond.
constexpr size_t kMaintenanceStepRecords = 4096;
constexpr uint64_t kMaintenancePauseUs = 1'000;
// While compaction is behind the writers, cleanup gets a step in one of this many turns.
constexpr uint64_t kHurriedTurnsPerCleanup = 4;
// The writes have paused if this many periodic calls, about 100 ms, have found no new entry.
constexpr uint64_t kIdleCallsBeforeFlush = 2;
// Bursts of writes make at most one small SSTable in this many calls.
constexpr uint64_t kCallsBetweenFlushes = 100;

bool CanDeleteFiles(const kv::Store& store) {
  return store.engine().values() != nullptr && store.engine().values()->CanDelete();
}

Status NodeIsStopping() { return Unavailable("the node is shutting down"); }

}  // namespace

// ---- on the node role ----

void MaintenanceLoop::Advance() {
  StartCompaction();
  StartCleanup();
}

void MaintenanceLoop::StartCompaction() {
  if (has_compaction_ || is_stopped_) return;
  const auto view = options_.machine->view();
  const Compaction job{.target = view->compacted(),
                       .keep_rules = view->keep_rules_changed(),
                       .state = state_,
                       .matched_changes = options_.machine->changes()};
  if (job.target <= freed_ && job.keep_rules == freed_by_rules_) return;
  has_compaction_ = true;
  options_.roles.pool->Post([this, job] {
    compaction_ = job;
    Wake();
  });
}

void MaintenanceLoop::AwaitCompaction(OnceCallback<Status> done) {
  if (is_stopped_) return std::move(done)(NodeIsStopping());
  const Revision target = options_.machine->view()->compacted();
  if (target <= freed_) return std::move(done)(Status());
  compaction_waiters_.push_back({target, std::move(done)});
  StartCompaction();
}

void MaintenanceLoop::OnCompacted(const Compaction& job) {
  has_compaction_ = false;
  // A snapshot replaced the state during this job, so some steps worked on the old state.
  if (job.state != state_) return StartCompaction();
  freed_ = job.target;
  freed_by_rules_ = job.keep_rules;
  for (CompactionWaiter& waiter : std::exchange(compaction_waiters_, {})) {
    if (waiter.target <= freed_) {
      std::move(waiter.done)(Status());
    } else {
      compaction_waiters_.push_back(std::move(waiter));
    }
  }
}

void MaintenanceLoop::OnCompactionFailed(const Status& why) {
  has_compaction_ = false;
  options_.on_failed(why);
  for (CompactionWaiter& waiter : std::exchange(compaction_waiters_, {}))
    std::move(waiter.done)(why);
}

void MaintenanceLoop::OnStateReplaced() {
  freed_ = Revision();
  ++state_;
}

void MaintenanceLoop::StartCleanup() {
  if (has_cleanup_ || is_stopped_) return;
  const std::shared_ptr<kv::Store> store = options_.machine->ShareStore();
  Cleanup job{.store = store, .is_thorough = !next_waiters_.empty()};
  job.must_begin = job.is_thorough || store->collector().IsDue();
  const bool has_work =
      job.must_begin || store->key_cache().wants_enlarging() || CanDeleteFiles(*store);
  if (!has_work) return;
  has_cleanup_ = true;
  current_waiters_ = std::exchange(next_waiters_, {});
  is_thorough_wanted_ = false;
  if (!job.is_thorough) return Continue(std::move(job));
  options_.roles.pool->Post([this, job = std::move(job)]() mutable { Prepare(std::move(job)); });
}

void MaintenanceLoop::FreeSpace(OnceCallback<Status> done) {
  if (is_stopped_) return std::move(done)(NodeIsStopping());
  next_waiters_.push_back(std::move(done));
  is_thorough_wanted_ = true;
  StartCleanup();
}

void MaintenanceLoop::OnCleanupEnded(const Status& status) {
  has_cleanup_ = false;
  for (auto& done : std::exchange(current_waiters_, {})) std::move(done)(status);
  if (!status.ok()) return options_.on_failed(status);
  if (!next_waiters_.empty()) StartCleanup();
}

void MaintenanceLoop::FlushWhenIdle(Index last_in_log) {
  const Index applied = options_.machine->view()->applied();
  const bool is_idle =
      std::exchange(flush_.applied_seen, applied) == applied && applied >= last_in_log;
  flush_.idle_calls = is_idle ? flush_.idle_calls + 1 : 0;
  if (flush_.calls_until_flush > 0) --flush_.calls_until_flush;
  if (flush_.idle_calls < kIdleCallsBeforeFlush || flush_.calls_until_flush > 0) return;
  if (std::exchange(flush_.flushed, applied) == applied) return;
  flush_.calls_until_flush = kCallsBetweenFlushes;
  options_.roles.pool->Post([this] {
    if (is_stopped_) return;
    const Status status = options_.machine->ShareStore()->engine().FlushWriteBuffer();
    // The old view keeps the waiting batches in memory, and its scans would read them too.
    options_.roles.apply->Post([this] { options_.machine->RenewView(); });
    if (!status.ok()) options_.roles.node->Post([this, status] { options_.on_failed(status); });
  });
}

void MaintenanceLoop::Shutdown() {
  is_stopped_ = true;
  for (CompactionWaiter& waiter : std::exchange(compaction_waiters_, {})) {
    std::move(waiter.done)(NodeIsStopping());
  }
  for (auto* list : {&current_waiters_, &next_waiters_}) {
    for (auto& done : std::exchange(*list, {})) std::move(done)(NodeIsStopping());
  }
}

// ---- on the pool ----

void MaintenanceLoop::Prepare(Cleanup job) {
  if (is_stopped_) return;
  if (const Status status = job.store->engine().PrepareDefragment(); !status.ok()) {
    return options_.roles.node->Post([this, status] { OnCleanupEnded(status); });
  }
  Task let_go = [this, store = job.store] {
    store->CloseValueFiles();
    options_.machine->RenewView();
  };
  ContinueAfter(std::move(let_go), std::move(job));
}

void MaintenanceLoop::ContinueAfter(Task task, Cleanup job) {
  options_.roles.apply->Post([this, task = std::move(task), job = std::move(job)]() mutable {
    std::move(task)();
    Continue(std::move(job));
  });
}

void MaintenanceLoop::Continue(Cleanup job) {
  options_.roles.pool->Post([this, job = std::move(job)]() mutable {
    cleanup_ = std::move(job);
    Wake();
  });
}

void MaintenanceLoop::Wake() {
  if (!is_looping_) Turn();
}

void MaintenanceLoop::Turn() {
  if (is_stopped_) return cleanup_.reset();
  const bool is_hurried = compaction_.has_value() && StepCompaction();
  if (cleanup_.has_value() && (!is_hurried || ++hurried_turns_ % kHurriedTurnsPerCleanup == 0)) {
    StepCleanup();
  }
  is_looping_ = compaction_.has_value() || cleanup_.has_value();
  if (!is_looping_) return;
  if (is_hurried) return options_.roles.pool->Post([this] { Turn(); });
  const uint64_t pause_us = cleanup_.has_value() ? kMaintenancePauseUs : kv::Compactor::kPauseUs;
  options_.roles.pool->PostAfter(pause_us, [this] { Turn(); });
}

bool MaintenanceLoop::StepCompaction() {
  Compaction& job = *compaction_;
  const Result<bool> is_done = options_.machine->Compact(job.target, kv::Compactor::kStepRecords);
  if (!is_done.ok()) {
    options_.roles.node->Post([this, why = is_done.status()] { OnCompactionFailed(why); });
  } else if (*is_done) {
    options_.roles.apply->Post([this, job] {
      options_.machine->RenewView();
      options_.roles.node->Post([this, job] { OnCompacted(job); });
    });
  } else {
    const uint64_t changes = options_.machine->changes();
    job.matched_changes = std::min(changes, job.matched_changes + kv::Compactor::kStepRecords / 2);
    return job.matched_changes < changes;
  }
  compaction_.reset();
  return false;
}

// The job leaves the loop when it ends, and while it needs the apply role.
void MaintenanceLoop::StepCleanup() {
  Cleanup job = std::move(*cleanup_);
  cleanup_.reset();
  if (job.store->key_cache().wants_enlarging()) {
    job.fill_from = "";
    Task enlarge = [store = job.store] { store->EnlargeKeyCache(); };
    return ContinueAfter(std::move(enlarge), std::move(job));
  }
  const Result<bool> has_more = Work(&job);
  const bool gives_way = !job.is_thorough && is_thorough_wanted_ && !job.fill_from.has_value();
  if (!has_more.ok() || !*has_more || gives_way) {
    return options_.roles.node->Post(
        [this, status = has_more.status()] { OnCleanupEnded(status); });
  }
  if (std::exchange(job.must_renew_view, false)) {
    return ContinueAfter([this] { options_.machine->RenewView(); }, std::move(job));
  }
  // Filling the key cache takes a while, so a round can become due meanwhile.
  kv::ValueCollector& collector = job.store->collector();
  job.must_begin |= !job.is_thorough && !collector.is_running() && collector.IsDue();
  cleanup_ = std::move(job);
}

Result<bool> MaintenanceLoop::Work(Cleanup* job) const {
  using Effort = kv::ValueCollector::Effort;
  if (auto current = options_.machine->ShareStore(); current != job->store) {
    job->store = std::move(current);
    job->must_begin = true;
  }
  kv::Store& store = *job->store;
  kv::ValueCollector& collector = store.collector();
  if (job->fill_from.has_value()) {
    KEEL_ASSIGN_OR_RETURN(job->fill_from,
                          store.view()->FillKeyCache(*job->fill_from, kMaintenanceStepRecords));
  }
  if (CanDeleteFiles(store)) {
    KEEL_RETURN_IF_ERROR(store.engine().values()->DeleteRetired());
    return true;
  }
  if (std::exchange(job->must_begin, false) || collector.wants_another_round()) {
    KEEL_RETURN_IF_ERROR(collector.Begin(job->is_thorough ? Effort::kThorough : Effort::kOrdinary));
  }
  if (!collector.is_running()) return job->fill_from.has_value();
  KEEL_RETURN_IF_ERROR(collector.Step(kMaintenanceStepRecords));
  job->must_renew_view = !collector.is_running();
  return true;
}

}  // namespace keel::node
