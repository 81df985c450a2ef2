#include "server/node/apply/apply_loop.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "kv/engine/sstable_files.h"

namespace keel::node {

namespace {

// A member waits half a minute for the repair of a value that an entry needs.
constexpr uint64_t kRepairRetryUs = 200'000;
constexpr int kRepairRetriesMax = 150;

Status ApplyHasEnded() { return Unavailable("the member has stopped applying entries"); }

}  // namespace

ApplyLoop::ApplyLoop(Options options, std::unique_ptr<StateMachine> machine)
    : options_(std::move(options)), machine_(std::move(machine)) {}

// ---- on the node role ----

void ApplyLoop::Apply(std::vector<raft::Entry> entries) {
  options_.roles.apply->Post([this, entries = std::move(entries)]() mutable {
    if (queue_.empty()) {
      queue_.swap(entries);
    } else {
      std::ranges::move(entries, std::back_inserter(queue_));
    }
    Schedule();
  });
}

void ApplyLoop::Install(std::unique_ptr<kv::Engine> engine, OnceCallback<std::string> done) {
  options_.roles.apply->Post([this, engine = std::move(engine), done = std::move(done)]() mutable {
    if (ended_ && !awaits_store_) return;
    ended_ = awaits_store_ = false;
    awaits_repair_ = false;
    queue_.clear();  // the core has overtaken them
    applied_count_ = 0;
    const Status status = machine_->Install(std::move(engine));
    // The installation cannot end now, so only the next start can ask for another store.
    if (kv::IsStoreDamage(status)) return OnFailure(Unavailable(std::string(status.message())));
    if (!status.ok()) return OnFailure(status);
    options_.roles.node->Post(
        [membership = machine_->membership(), done = std::move(done)]() mutable {
          std::move(done)(std::move(membership));
        });
  });
}

void ApplyLoop::Pause(OnceCallback<Status> done) {
  options_.roles.apply->Post([this, done = std::move(done)]() mutable {
    is_paused_ = true;
    options_.roles.node->Post([status = ended_ ? ApplyHasEnded() : Status(),
                               done = std::move(done)]() mutable { std::move(done)(status); });
  });
}

void ApplyLoop::Resume() {
  options_.roles.apply->Post([this] {
    is_paused_ = false;
    Schedule();
  });
}

void ApplyLoop::ResumeOn(std::shared_ptr<kv::Engine> engine, OnceCallback<Status> done) {
  options_.roles.apply->Post([this, engine = std::move(engine), done = std::move(done)]() mutable {
    const Status status = ended_ ? ApplyHasEnded() : machine_->MoveTo(std::move(engine));
    // The old store is no longer the active one, so nothing more may be applied to it.
    is_paused_ = !status.ok();
    Schedule();
    options_.roles.node->Post(
        [status, done = std::move(done)]() mutable { std::move(done)(status); });
  });
}

void ApplyLoop::Sync() {
  options_.roles.pool->Post([this] {
    const Status status = machine_->Sync();
    options_.roles.apply->Post([this, status] {
      // The damaged store may have been replaced meanwhile.
      if (kv::IsStoreDamage(status) && machine_->damage().ok()) return;
      if (!status.ok()) return OnFailure(status);
      // Each search in the old view would step over the records that have just reached LevelDB.
      if (!ended_) machine_->RenewView();
    });
  });
}

void ApplyLoop::Close(OnceCallback<Status> done) {
  options_.roles.apply->Post([this, done = std::move(done)]() mutable {
    const Status status = ended_ ? Status() : machine_->Sync();
    ended_ = true;
    awaits_store_ = false;
    options_.roles.node->Post(
        [status, done = std::move(done)]() mutable { std::move(done)(status); });
  });
}

void ApplyLoop::Run(OnceCallback<const StateMachine&> task) {
  options_.roles.apply->Post(
      [this, task = std::move(task)]() mutable { std::move(task)(*machine_); });
}

void ApplyLoop::AwaitProgress(Task done) {
  {
    const MutexLock lock(&mutex_);
    progress_waiters_.push_back(std::move(done));
  }
  options_.roles.apply->Post([this] { ReportProgress(); });
}

bool ApplyLoop::CheckProgress() {
  const uint64_t steps = machine_->counts().apply_steps.value();
  // Each retry of an entry that waits for a repair makes the same steps again.
  if (std::exchange(checked_steps_, steps) == steps || awaits_repair_) return false;
  ReportProgress();
  return true;
}

void ApplyLoop::ReportProgress() {
  std::vector<Task> waiters;
  {
    const MutexLock lock(&mutex_);
    waiters.swap(progress_waiters_);
  }
  for (Task& done : waiters) std::move(done)();
}

// ---- on the apply role ----

void ApplyLoop::Schedule() {
  if (scheduled_ || ended_ || queue_.empty()) return;
  scheduled_ = true;
  options_.roles.apply->Post([this] { ApplyNextBatch(); });
}

std::span<const raft::Entry> ApplyLoop::NextBatch(std::span<const raft::Entry> waiting) const {
  if (options_.marker != nullptr) waiting = waiting.first(options_.marker->CountNext(waiting));
  size_t count = 0;
  for (size_t bytes = 0;
       count < waiting.size() && (count == 0 || bytes < options_.batch_bytes_max);) {
    bytes += raft::CostBytes(waiting[count++]);
  }
  return waiting.first(count);
}

void ApplyLoop::ApplyNextBatch() {
  scheduled_ = false;
  if (ended_ || is_paused_ || queue_.empty()) return;
  const std::span<const raft::Entry> batch = NextBatch(std::span(queue_).subspan(applied_count_));
  if (options_.marker != nullptr) options_.marker->Begin(batch);
  const uint64_t began_us = options_.clock->MonotonicUs();
  Result<AppliedBatch> applied = machine_->Apply(batch, options_.places->Take(batch));
  if (!applied.ok()) return OnFailure(applied.status());
  if (options_.marker != nullptr) options_.marker->End(applied->through);
  const Status damage = applied->damage;
  const size_t count = applied->entries;
  if (count != 0) {
    damage_ = Status();
    applied->took_us = options_.clock->MonotonicUs() - began_us;
    options_.roles.node->Post([this, applied = std::move(*applied)]() mutable {
      options_.on_applied(std::move(applied));
    });
  }
  // The payloads are freed at once, but a long queue is not moved after each batch.
  for (size_t i = 0; i < count; ++i) queue_[applied_count_++].payload = Payload();
  if (applied_count_ >= queue_.size() / 8 || !damage.ok()) {
    queue_.erase(queue_.begin(), queue_.begin() + static_cast<ptrdiff_t>(applied_count_));
    applied_count_ = 0;
  }
  awaits_repair_ = !damage.ok();
  damage.ok() ? Schedule() : RetryLater(damage);
}

void ApplyLoop::RetryLater(const Status& damage) {
  // The message names the value. If it is another one, the last repair has succeeded.
  if (std::exchange(damage_, damage) != damage) retries_ = 0;
  if (++retries_ > kRepairRetriesMax) {
    return OnFailure(machine_->store().engine().sstables()->NoteDamage(
        "no peer has sent a copy of a damaged value [" + std::string(damage.message()) +
        "]. If no member has one, start with --void-entry=" +
        std::to_string(queue_.front().index.value()) + ":" +
        std::to_string(queue_.front().term.value()) +
        ", which refuses the write that needs the value"));
  }
  scheduled_ = true;
  options_.roles.apply->PostAfter(kRepairRetryUs, [this] { ApplyNextBatch(); });
}

void ApplyLoop::OnFailure(const Status& status) {
  if (ended_) return;
  ended_ = true;
  awaits_store_ = kv::IsStoreDamage(status);
  options_.roles.node->Post([this, status] { options_.on_failed(status); });
}

}  // namespace keel::node
