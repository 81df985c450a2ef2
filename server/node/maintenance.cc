#include "server/node/maintenance.h"

#include <utility>

namespace keel::node {

namespace {

// A step takes about a millisecond.
constexpr size_t kMaintenanceStepRecords = 4096;
constexpr uint64_t kMaintenancePauseUs = 1'000;
// The writes have paused if this many periodic calls, about 100 ms, have found no new entry.
constexpr uint64_t kIdleCallsBeforeFlush = 2;
// Bursts of writes make at most one small table in this many calls.
constexpr uint64_t kCallsBetweenFlushes = 100;

bool CanDeleteFiles(const kv::Store& store) {
  return store.engine().values() != nullptr && store.engine().values()->CanDelete();
}

}  // namespace

void MaintenanceLoop::Advance(StateMachine* machine) {
  if (stopped_) return;
  if (running_) return;
  Run run{
      .machine = machine, .store = machine->ShareStore(), .is_thorough = !next_waiters_.empty()};
  run.must_begin = run.is_thorough || run.store->collector().IsDue();
  const bool has_work = run.must_begin || run.store->blocks().needs_rebuild() ||
                        run.store->key_cache().wants_enlarging() || CanDeleteFiles(*run.store);
  if (!has_work) return;
  running_ = true;
  current_waiters_ = std::exchange(next_waiters_, {});
  is_thorough_wanted_ = false;
  if (!run.is_thorough) return options_.roles.pool->Post([this, run] { Step(run); });
  options_.roles.apply->Post([this, run] {
    run.store->CloseValueFiles();
    options_.roles.pool->Post([this, run] { Step(run); });
  });
}

void MaintenanceLoop::FlushWhenIdle(StateMachine* machine, Index last_in_log) {
  const Index applied = machine->view()->applied();
  const bool is_idle = std::exchange(applied_seen_, applied) == applied && applied >= last_in_log;
  idle_calls_ = is_idle ? idle_calls_ + 1 : 0;
  if (calls_until_flush_ > 0) --calls_until_flush_;
  if (idle_calls_ < kIdleCallsBeforeFlush || calls_until_flush_ > 0 || flushed_ == applied) return;
  flushed_ = applied;
  calls_until_flush_ = kCallsBetweenFlushes;
  options_.roles.pool->Post([this, machine] {
    if (stopped_) return;
    const Status status = machine->ShareStore()->engine().FlushWriteBuffer();
    // The old view keeps the waiting batches in memory, and its scans would read them too.
    options_.roles.apply->Post([machine] { machine->RenewView(); });
    if (!status.ok()) options_.roles.node->Post([this, status] { options_.on_failed(status); });
  });
}

Result<bool> MaintenanceLoop::Work(Run* run) const {
  using Effort = kv::ValueCollector::Effort;
  if (auto current = run->machine->ShareStore(); current != run->store) {
    run->store = std::move(current);
    run->must_begin = true;
  }
  kv::Store& store = *run->store;
  kv::ValueCollector& collector = store.collector();
  if (store.blocks().needs_rebuild()) KEEL_RETURN_IF_ERROR(store.blocks().Rebuild(&store.engine()));
  if (run->fill_from.has_value()) {
    KEEL_ASSIGN_OR_RETURN(run->fill_from,
                          store.FillKeyCache(*run->fill_from, kMaintenanceStepRecords));
  }
  if (CanDeleteFiles(store)) {
    KEEL_RETURN_IF_ERROR(store.engine().values()->DeleteRetired());
    return true;
  }
  if (std::exchange(run->must_begin, false) || collector.wants_another_round()) {
    KEEL_RETURN_IF_ERROR(collector.Begin(run->is_thorough ? Effort::kThorough : Effort::kOrdinary));
  }
  if (!collector.is_running()) {
    return run->fill_from.has_value() || (!run->is_thorough && store.blocks().needs_rebuild());
  }
  KEEL_RETURN_IF_ERROR(collector.Step(kMaintenanceStepRecords));
  run->must_renew_view = !collector.is_running();
  return true;
}

void MaintenanceLoop::Step(Run run) {
  if (stopped_) return;
  if (run.store->key_cache().wants_enlarging()) {
    run.fill_from = "";
    return options_.roles.apply->Post([this, run = std::move(run)] {
      run.store->EnlargeKeyCache();
      options_.roles.pool->Post([this, run] { Step(run); });
    });
  }
  const Result<bool> has_more = Work(&run);
  const bool gives_way = !run.is_thorough && is_thorough_wanted_ && !run.fill_from.has_value();
  if (!has_more.ok() || !*has_more || gives_way) {
    return options_.roles.node->Post(
        [this, run = std::move(run), status = has_more.status()] { OnEnded(run, status); });
  }
  if (std::exchange(run.must_renew_view, false)) {
    return options_.roles.apply->Post([this, run = std::move(run)] {
      run.machine->RenewView();
      options_.roles.pool->Post([this, run] { Step(run); });
    });
  }
  // Rebuilding may go on for as long as keys are created, so a round can become due meanwhile.
  kv::ValueCollector& collector = run.store->collector();
  run.must_begin |= !run.is_thorough && !collector.is_running() && collector.IsDue();
  options_.roles.pool->PostAfter(kMaintenancePauseUs, [this, run = std::move(run)] { Step(run); });
}

void MaintenanceLoop::OnEnded(const Run& run, const Status& status) {
  running_ = false;
  for (auto& done : std::exchange(current_waiters_, {})) std::move(done)(status);
  if (!status.ok()) return options_.on_failed(status);
  if (!next_waiters_.empty()) Advance(run.machine);
}

void MaintenanceLoop::FreeSpace(StateMachine* machine, OnceCallback<Status> done) {
  if (stopped_) return std::move(done)(Unavailable("the node is shutting down"));
  next_waiters_.push_back(std::move(done));
  is_thorough_wanted_ = true;
  Advance(machine);
}

void MaintenanceLoop::Shutdown() {
  stopped_ = true;
  for (auto* list : {&current_waiters_, &next_waiters_}) {
    for (auto& done : std::exchange(*list, {})) {
      std::move(done)(Unavailable("the node is shutting down"));
    }
  }
}

}  // namespace keel::node
