#include "keel/queue_worker.h"

#include <algorithm>
#include <exception>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/live/worker.h"

namespace keel::client {

class QueueWorker::Loop {
 public:
  Loop(Kv kv, std::string queue, Function function, WorkOptions options)
      : kv_(std::move(kv)),
        queue_(std::move(queue)),
        function_(std::move(function)),
        on_error_(std::move(options.on_error)),
        claim_(options.claim.count() > 0 ? ClampDuration(options.claim) : WorkOptions().claim),
        slots_(std::max<size_t>(options.workers, 1)) {
    for (size_t slot = 0; slot < std::max<size_t>(options.workers, 1); ++slot) {
      workers_.emplace_back([this, slot] { RunTasks(slot); });
    }
    extender_ = std::thread([this] { ExtendClaims(); });
  }
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;
  ~Loop() { Stop(); }

  void Stop() {
    std::call_once(stop_once_, [this] { JoinThreads(); });
  }

 private:
  using Claimed = Result<std::optional<StoredTask>>;
  static constexpr std::chrono::hours kClaimWait{1};
  // The state of one thread.
  struct Slot {
    Operation call;
    std::optional<SettleRequest> extension;  // set while a task runs
  };

  void JoinThreads() {
    MutexLock lock(&mutex_);
    is_stopping_ = true;
    for (const Slot& slot : slots_) slot.call.Cancel();
    wake_.NotifyAll();
    lock.Unlock();
    for (std::thread& worker : workers_) worker.join();
    lock.Lock();
    has_stopped_ = true;
    wake_.NotifyAll();
    lock.Unlock();
    extender_.join();
  }

  void RunTasks(size_t slot) {
    bool is_failing = false;
    while (true) {
      const Claimed task = is_failing ? ClaimAfterFailure(slot) : ClaimTask(slot, kClaimWait);
      if (task.ok() && task->has_value()) RunTask(slot, **task);
      if (AwaitStop(task.ok() ? Milliseconds(0) : kPauseAfterFailure)) return;
      if (NoteClaimStatus(task.status())) Report("cannot claim a task", task.status());
      is_failing = !task.ok();
    }
  }

  // Returns true for the first error of its kind that any thread has had since the last success.
  bool NoteClaimStatus(const Status& status) {
    const MutexLock lock(&mutex_);
    if (status.ok()) reported_.clear();
    return !status.ok() && reported_.insert(ErrorKindOf(status)).second;
  }

  Claimed ClaimTask(size_t slot, Milliseconds timeout) {
    const ClaimRequest request{.queue = queue_,
                               .options = {.duration = claim_, .timeout = timeout}};
    return Call<Claimed>(
        slot, [&](Done<Claimed> done) { return kv_.StartClaim(request, std::move(done)); });
  }

  // Stop() can cancel a read but not a claim, so a read waits for the end of an outage. The claim
  // does not wait for a task, so that its success is noted at once.
  Claimed ClaimAfterFailure(size_t slot) {
    using Found = Result<std::optional<KeyValue>>;
    const auto read = [&](Done<Found> done) { return kv_.StartGet(queue_ + "/", std::move(done)); };
    KEEL_RETURN_IF_ERROR(Call<Found>(slot, read).status());
    return ClaimTask(slot, Milliseconds(0));
  }

  template <class Answer, class Start>
  Answer Call(size_t slot, Start start) {
    return internal::Await<Answer>(*kv_.view().core, [&](Done<Answer> done) {
      const MutexLock lock(&mutex_);
      if (is_stopping_) return done(Cancelled("the worker has stopped"));
      slots_[slot].call = start(std::move(done));
    });
  }

  // Returns whether the worker is stopping.
  bool AwaitStop(Milliseconds timeout) {
    const ConditionVariable::Deadline deadline = ConditionVariable::After(timeout);
    const MutexLock lock(&mutex_);
    while (!is_stopping_ && timeout.count() > 0) {
      if (!wake_.WaitUntil(&mutex_, deadline)) break;
    }
    return is_stopping_;
  }

  void RunTask(size_t slot, const StoredTask& task) {
    const SettleRequest finish{.queue = queue_, .number = task.number, .claim = task.claim};
    SettleRequest other = finish;
    other.action = SettleRequest::Action::kExtend;
    other.duration = claim_;
    SetExtension(slot, other);
    const Status status = Transact(kv_, [&](Transaction& txn) {
      txn.ApplyTimeoutToEachCall();
      Status returned = CallFunction(task, txn);
      txn.Log(finish);
      return returned;
    });
    SetExtension(slot, std::nullopt);
    if (status.ok()) return;
    const std::string name = "task " + std::to_string(task.number);
    Report(name, status);
    if (ErrorKindOf(status) == ErrorKind::kClaimLost) return;
    // If the commit has succeeded after all, it has ended the claim, and the server refuses this.
    const bool lacks_space = ErrorKindOf(status) == ErrorKind::kNoSpace;
    other.action = lacks_space ? SettleRequest::Action::kRelease : SettleRequest::Action::kFail;
    other.error = status.message();
    const Status failed = kv_.Commit(Txn().Then(std::move(other))).status();
    if (!failed.ok()) Report("cannot fail " + name, failed);
    if (lacks_space) AwaitStop(kPauseAfterFailure);
  }

  Status CallFunction(const StoredTask& task, Transaction& txn) const {
    try {
      return function_(task, txn);
    } catch (const std::exception& error) {
      return Unknown(error.what());
    } catch (...) {
      return Unknown("the function has thrown an exception");
    }
  }

  void SetExtension(size_t slot, std::optional<SettleRequest> extension) {
    const MutexLock lock(&mutex_);
    slots_[slot].extension = std::move(extension);
  }

  // It waits for no reply. If a claim is lost, the commit of its task says so.
  void ExtendClaims() {
    const Kv kv = kv_.WithTimeout(claim_);
    const Milliseconds interval = std::max(claim_ / 3, Milliseconds(1));
    ConditionVariable::Deadline next = ConditionVariable::After(interval);
    const MutexLock lock(&mutex_);
    while (!has_stopped_) {
      if (wake_.WaitUntil(&mutex_, next)) continue;
      next = ConditionVariable::After(interval);
      for (const Slot& slot : slots_) {
        if (!slot.extension.has_value()) continue;
        kv.StartCommit(Txn().Then(*slot.extension), [](const Result<TxnResult>& /*reply*/) {});
      }
    }
  }

  void Report(const std::string& context, const Status& error) const {
    const Status status = error.WithContext("queue " + queue_ + ": " + context);
    on_error_ ? on_error_(status) : PrintWarning(status.ToString());
  }

  const Kv kv_;
  const std::string queue_;
  const Function function_;
  const std::function<void(const Status&)> on_error_;
  const Milliseconds claim_;

  Mutex mutex_;
  ConditionVariable wake_;
  std::vector<Slot> slots_ KEEL_GUARDED_BY(mutex_);
  std::set<ErrorKind> reported_ KEEL_GUARDED_BY(mutex_);
  bool is_stopping_ KEEL_GUARDED_BY(mutex_) = false;
  bool has_stopped_ KEEL_GUARDED_BY(mutex_) = false;

  std::once_flag stop_once_;
  std::vector<std::thread> workers_;
  std::thread extender_;
};

QueueWorker::QueueWorker(Kv kv, std::string queue, Function function, WorkOptions options)
    : loop_(std::make_unique<Loop>(std::move(kv), std::move(queue), std::move(function),
                                   std::move(options))) {}

QueueWorker::QueueWorker(QueueWorker&& other) noexcept = default;
QueueWorker& QueueWorker::operator=(QueueWorker&& other) noexcept = default;
QueueWorker::~QueueWorker() = default;

void QueueWorker::Stop() {
  if (loop_ != nullptr) loop_->Stop();
}

}  // namespace keel::client
