#include "keel/queue_worker.h"

#include <algorithm>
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
    const Status status = error.WithContext("queue " + request.queue + ": " + context);
    const auto& on_error = request.kv.view().core->options().on_worker_error;
    on_error ? on_error(status) : PrintWarning(status.ToString());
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

struct WorkerSlots final : Cancellable {
  void CancelOperation() override {
    for (const Operation& slot : slots) slot.Cancel();
  }

  std::vector<Operation> slots;
};

}  // namespace

TaskRun::TaskRun(const WorkRequest& work, StoredTask claimed, Done<Status> on_end)
    : task(std::move(claimed)),
      txn(work.kv, SettlementOf(work.queue, task)),
      done(std::move(on_end)) {}

void TaskRun::Report(const std::exception_ptr& thrown, Status status) {
  try {
    if (thrown != nullptr) std::rethrow_exception(thrown);
  } catch (const Error& error) {
    status = error.status();
  } catch (const std::exception& error) {
    status = Unknown(error.what());
  } catch (...) {
    status = Unknown("the function has thrown an exception");
  }
  done(std::move(status));
}

Operation internal::StartWork(const WorkRequest& request, TaskRunner run, Done<Status> done) {
  const size_t count = std::max<size_t>(request.options.workers, 1);
  const auto worker = std::make_shared<WorkerState>(WorkerState{
      .request = request, .run = std::move(run), .done = std::move(done), .slots = count});
  Milliseconds& claim = worker->request.options.claim;
  claim = claim.count() > 0 ? ClampDuration(claim) : WorkOptions().claim;
  const auto all = std::make_shared<WorkerSlots>();
  for (size_t i = 0; i < count; ++i)
    all->slots.push_back(std::make_shared<WorkerSlot>(worker)->Start());
  return {.instead = all};
}

class QueueWorker::Threads {
 public:
  Threads(const internal::WorkRequest& request, std::function<Status(TaskRun&)> run)
      : run_(std::move(run)), pin_(request.kv.view().core->pin()) {
    for (size_t i = 0; i < std::max<size_t>(request.options.workers, 1); ++i) {
      threads_.emplace_back([this] { RunTasks(); });
    }
    const auto add = [this](const std::shared_ptr<TaskRun>& task) {
      const MutexLock lock(&mutex_);
      tasks_.push_back(task);
      wake_.NotifyOne();
    };
    work_ = StartWork(request, add, [this](const Status& /*end*/) {
      const MutexLock lock(&mutex_);
      has_ended_ = true;
      wake_.NotifyAll();
    });
  }
  Threads(const Threads&) = delete;
  Threads& operator=(const Threads&) = delete;
  ~Threads() { Stop(); }

  void Stop() {
    std::call_once(stop_once_, [this] {
      work_.Cancel();
      for (std::thread& thread : threads_) thread.join();
      pin_ = nullptr;
    });
  }

 private:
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
  Dispatcher::Pin pin_;  // Stop() uses the dispatcher, even if the worker has ended
  Mutex mutex_;
  ConditionVariable wake_;
  // It holds at most one task for each thread.
  std::deque<std::shared_ptr<TaskRun>> tasks_ KEEL_GUARDED_BY(mutex_);
  bool has_ended_ KEEL_GUARDED_BY(mutex_) = false;

  std::once_flag stop_once_;
  std::vector<std::thread> threads_;
  Operation work_;
};

QueueWorker::QueueWorker(const internal::WorkRequest& request, std::function<Status(TaskRun&)> run)
    : threads_(std::make_unique<Threads>(request, std::move(run))) {}

QueueWorker::QueueWorker(QueueWorker&& other) noexcept = default;
QueueWorker& QueueWorker::operator=(QueueWorker&& other) noexcept = default;
QueueWorker::~QueueWorker() = default;

void QueueWorker::Stop() {
  if (threads_ != nullptr) threads_->Stop();
}

}  // namespace keel
