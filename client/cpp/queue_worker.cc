#include "keel/queue_worker.h"

#include <algorithm>
#include <atomic>
#include <deque>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/text.h"
#include "client/cpp/core/steps.h"
#include "client/cpp/live/worker.h"

namespace keel {

namespace {

using internal::TaskRun;
using TaskRunner = std::function<void(const std::shared_ptr<TaskRun>&)>;

constexpr std::chrono::hours kClaimWait{1};
constexpr size_t kErrorBytesMax = 1000;

SettleRequest SettlementOf(const std::string& queue, const StoredTask& task) {
  return {.queue = queue, .number = task.number, .claim = task.claim};
}

// The state that the slots of one worker share on the I/O thread.
struct WorkerState {
  void Report(const std::string& context, const Status& error) const {
    Warn(request.kv.view(), "queue " + request.queue + ": " + context, error);
  }

  internal::WorkRequest request;
  TaskRunner run;
  Done<Status> done;
  size_t slots = 0;
  // The kinds of error with which claims have failed since the last success.
  std::set<ErrorKind> reported;
  Dispatcher::Pin pin = request.kv.view().core->pin();
};

// Claims and runs one task after the other.
class WorkerSlot final : public Steps {
 public:
  explicit WorkerSlot(std::shared_ptr<WorkerState> worker)
      : Steps(worker->request.kv.view().core), worker_(std::move(worker)) {}

 private:
  void Begin() override { Claim(kClaimWait); }

  void Claim(Milliseconds timeout) {
    if (is_cancelled()) return End();
    const ClaimRequest request{.queue = work().queue,
                               .options = {.duration = work().options.claim, .timeout = timeout}};
    running_ = work().kv.StartClaim(request, Then([this](Result<Optional<StoredTask>> task) {
                                      if (!task.ok()) return OnFailedClaim(task.status());
                                      worker_->reported.clear();
                                      task->has_value() ? Run(std::move(**task)) : Begin();
                                    }));
  }

  // A read can be cancelled but a claim cannot, so a read waits for the end of an outage. The next
  // claim does not wait for a task, so that its success is noted at once.
  void OnFailedClaim(const Status& error) {
    if (is_cancelled()) return End();
    if (worker_->reported.insert(ErrorKindOf(error)).second) {
      worker_->Report("cannot claim a task", error);
    }
    Pause(kPauseAfterFailure, [this] {
      if (is_cancelled()) return End();
      running_ =
          work().kv.StartGet(work().queue + "/", Then([this](const auto& read) {
                               read.ok() ? Claim(Milliseconds(0)) : OnFailedClaim(read.status());
                             }));
    });
  }

  void Run(StoredTask task) {
    settlement_ = SettlementOf(work().queue, task);
    const auto run = std::make_shared<TaskRun>(
        work(), std::move(task), [this, self = shared_from_this()](Status status) {
          core_->executor().Post([this, self, status = std::move(status)] { OnRun(status); });
        });
    run_ = run;
    ExtendLater();
    worker_->run(run);
  }

  // An extension waits for no reply. If the claim is lost, the commit of its task says so.
  void ExtendLater() {
    const Milliseconds claim = work().options.claim;
    extension_timer_ = core_->executor().PostAfter(
        ToUs(std::max(claim / 3, Milliseconds(1))), [this, claim, self = shared_from_this()] {
          if (run_.expired()) return;
          SettleRequest extend = settlement_;
          extend.action = SettleRequest::Action::kExtend;
          extend.duration = claim;
          work().kv.WithTimeout(claim).StartCommit(Txn().Then(extend),
                                                   [](const Result<TxnResult>& /*reply*/) {});
          ExtendLater();
        });
  }

  void OnRun(const Status& status) {
    core_->executor().Cancel(extension_timer_);
    if (status.ok()) return Begin();
    const std::string name = "task " + std::to_string(settlement_.number);
    worker_->Report(name, status);
    if (ErrorKindOf(status) == ErrorKind::kClaimLost) return Begin();
    // If the commit has succeeded after all, it has ended the claim, and the server refuses this.
    const bool lacks_space = ErrorKindOf(status) == ErrorKind::kNoSpace;
    settlement_.action =
        lacks_space ? SettleRequest::Action::kRelease : SettleRequest::Action::kFail;
    // A long text could make the request too large.
    settlement_.error = status.message().substr(0, kErrorBytesMax);
    while (!IsUtf8(settlement_.error)) settlement_.error.pop_back();
    work().kv.StartCommit(
        Txn().Then(settlement_), Then([=, this](const Result<TxnResult>& failed) {
          if (!failed.ok()) worker_->Report("cannot fail " + name, failed.status());
          lacks_space && !is_cancelled() ? Pause(kPauseAfterFailure, [this] { Begin(); }) : Begin();
        }));
  }

  void End() {
    if (--worker_->slots != 0) return;
    worker_->run = nullptr;
    worker_->pin = nullptr;
    worker_->done(Cancelled("the worker has stopped"));
  }
  [[nodiscard]] const internal::WorkRequest& work() const { return worker_->request; }

  const std::shared_ptr<WorkerState> worker_;
  std::weak_ptr<TaskRun> run_;
  SettleRequest settlement_;
  TimerId extension_timer_;
};

}  // namespace

// The slots of one worker. Any thread may call the methods.
class WorkerSlots final : public Cancellable {
 public:
  WorkerSlots(internal::WorkRequest request, TaskRunner run, Done<Status> done)
      : core_(request.kv.view().core), stop_timeout_(request.options.stop_timeout) {
    View view = request.kv.view();
    if (const Status forked = core_->process().Check(); !forked.ok()) {
      Warn(view, "queue " + request.queue + ": cannot start a worker", forked);
      done(forked);
      return;
    }
    view.is_abandoned = is_abandoned_;
    request.kv = Kv(std::move(view));
    Milliseconds& claim = request.options.claim;
    claim = claim.count() > 0 ? ClampDuration(claim) : WorkOptions().claim;
    const size_t count = std::max<size_t>(request.options.workers, 1);
    const auto worker = std::make_shared<WorkerState>(WorkerState{.request = std::move(request),
                                                                  .run = std::move(run),
                                                                  .done = std::move(done),
                                                                  .slots = count});
    for (size_t i = 0; i < count; ++i)
      slots_.push_back(std::make_shared<WorkerSlot>(worker)->Start());
  }

  void StopClaiming() const {
    for (const Operation& slot : slots_) slot.Cancel();
  }
  // Ends the worker's calls, and all later ones.
  void Abandon() const {
    *is_abandoned_ = true;
    core_->Defer([core = core_] { core->EndAbandonedCalls(); });
  }
  void CancelOperation() override {
    StopClaiming();
    if (!stop_timeout_.has_value() || core_->process().IsForked()) return;
    core_->executor().PostAfter(ToUs(*stop_timeout_), [core = core_, flag = is_abandoned_] {
      *flag = true;
      core->EndAbandonedCalls();
    });
  }

 private:
  Dispatcher* const core_;
  const std::optional<Milliseconds> stop_timeout_;
  const std::shared_ptr<std::atomic<bool>> is_abandoned_ = std::make_shared<std::atomic<bool>>();
  std::vector<Operation> slots_;
};

TaskRun::TaskRun(const WorkRequest& work, StoredTask claimed, Done<Status> on_end)
    : task(std::move(claimed)),
      txn(work.kv, SettlementOf(work.queue, task)),
      done(std::move(on_end)) {}

void TaskRun::Report(const std::exception_ptr& thrown, Status status) {
  done(thrown != nullptr ? StatusOf(thrown) : std::move(status));
}

Operation internal::StartWork(const WorkRequest& request, TaskRunner run, Done<Status> done) {
  return {.instead = std::make_shared<WorkerSlots>(request, std::move(run), std::move(done))};
}

namespace {
thread_local const void* running_on_this_thread = nullptr;
}  // namespace

class QueueWorker::Threads {
 public:
  Threads(const internal::WorkRequest& request, std::function<Status(TaskRun&)> run)
      : run_(std::move(run)),
        stop_timeout_(request.options.stop_timeout),
        pin_(request.kv.view().core->pin()) {
    for (size_t i = 0; i < std::max<size_t>(request.options.workers, 1); ++i) {
      threads_.emplace_back([this] {
        running_on_this_thread = this;
        RunTasks();
      });
    }
    const auto add = [this](const std::shared_ptr<TaskRun>& task) {
      const MutexLock lock(&mutex_);
      tasks_.push_back(task);
      wake_.NotifyOne();
    };
    slots_ = std::make_unique<WorkerSlots>(request, add, [this](const Status& /*end*/) {
      const MutexLock lock(&mutex_);
      has_ended_ = true;
      wake_.NotifyAll();
      ended_.NotifyAll();
    });
  }
  Threads(const Threads&) = delete;
  Threads& operator=(const Threads&) = delete;
  ~Threads() {
    Stop(std::nullopt);
    Join();
  }

  bool Stop(std::optional<Milliseconds> timeout) {
    if (process_.IsForked()) return true;
    if (!timeout.has_value()) timeout = stop_timeout_;
    const auto deadline =
        ConditionVariable::After(ClampDuration(timeout.value_or(Milliseconds::max())));
    MutexLock lock(&mutex_);
    if (!has_ended_) slots_->StopClaiming();
    // A task's function would wait for itself.
    if (running_on_this_thread == this) return false;
    while (!has_ended_ && ended_.WaitUntil(&mutex_, deadline)) continue;
    if (!has_ended_) {
      slots_->Abandon();
      return false;
    }
    lock.Unlock();
    Join();
    return true;
  }

 private:
  void Join() {
    std::call_once(join_once_, [this] {
      for (std::thread& thread : threads_) thread.join();
      pin_ = nullptr;
    });
  }

  // Returns null once the worker has ended.
  std::shared_ptr<TaskRun> Take() {
    const MutexLock lock(&mutex_);
    while (tasks_.empty() && !has_ended_) wake_.Wait(&mutex_);
    if (tasks_.empty()) return nullptr;
    std::shared_ptr<TaskRun> task = std::move(tasks_.front());
    tasks_.pop_front();
    return task;
  }

  void RunTasks() {
    while (const std::shared_ptr<TaskRun> task = Take()) {
      try {
        task->Report(nullptr, run_(*task));
      } catch (...) {
        task->Report(std::current_exception(), {});
      }
    }
  }

  const std::function<Status(TaskRun&)> run_;
  const std::optional<Milliseconds> stop_timeout_;
  const HomeProcess process_{};
  Dispatcher::Pin pin_;  // Stop() uses the dispatcher, even if the worker has ended
  Mutex mutex_;
  ConditionVariable wake_;
  ConditionVariable ended_;
  // It holds at most one task for each thread.
  std::deque<std::shared_ptr<TaskRun>> tasks_ KEEL_GUARDED_BY(mutex_);
  bool has_ended_ KEEL_GUARDED_BY(mutex_) = false;

  std::once_flag join_once_;
  std::vector<std::thread> threads_;
  std::unique_ptr<WorkerSlots> slots_;
};

QueueWorker::QueueWorker(const internal::WorkRequest& request, std::function<Status(TaskRun&)> run)
    : threads_(MakeForThisProcess<Threads>(request, std::move(run))) {}

QueueWorker::QueueWorker(QueueWorker&& other) noexcept = default;
QueueWorker& QueueWorker::operator=(QueueWorker&& other) noexcept = default;
QueueWorker::~QueueWorker() = default;

void QueueWorker::Stop() {
  if (threads_ != nullptr) threads_->Stop(std::nullopt);
}

bool QueueWorker::Stop(Milliseconds timeout) {
  return threads_ == nullptr || threads_->Stop(timeout);
}

}  // namespace keel
