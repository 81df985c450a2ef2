#include "client/cpp/live/worker.h"

#include <exception>
#include <utility>

#include "client/cpp/core/dispatcher.h"

namespace keel {

bool IsLastingFailure(const Status& status) {
  const ErrorKind kind = ErrorKindOf(status);
  return kind == ErrorKind::kDenied || kind == ErrorKind::kTls ||
         kind == ErrorKind::kInvalidArgument;
}

void CallSafely(const Kv& client, const std::string& name, const std::function<void()>& callback) {
  try {
    callback();
  } catch (const std::exception& error) {
    Warn(client.view(), name + " has thrown an exception: " + error.what());
  } catch (...) {
    Warn(client.view(), name + " has thrown an exception");
  }
}

bool IsOutageKnown(const Kv& client) {
  return client.view().core->NowUs() < client.view().core->known_outage_end_us();
}

void RememberOutage(const Kv& client) {
  constexpr Milliseconds kOutageMemory{10'000};
  client.view().core->known_outage_end_us() = client.view().core->NowUs() + ToUs(kOutageMemory);
}

void ForgetOutage(const Kv& client) { client.view().core->known_outage_end_us() = 0; }

Status KnownOutageError() { return Unavailable("the cluster was unavailable a moment ago"); }

Status RetryFor(const Kv& client, Milliseconds timeout, Waiter* waiter,
                const std::function<Status(Milliseconds)>& read) {
  const auto deadline = Waiter::Clock::now() + timeout;
  Status status = Unavailable("the cluster is unavailable");
  for (Milliseconds left = timeout; left.count() > 0;
       left = std::chrono::floor<Milliseconds>(deadline - Waiter::Clock::now())) {
    Status attempt = read(left);
    if (attempt.ok() || IsLastingFailure(attempt)) return attempt;
    // The first attempt has had the most time to find the cause.
    if (left == timeout) status = std::move(attempt);
    if (Waiter::Clock::now() < deadline) waiter->Pause(kPauseAfterFailure);
  }
  if (timeout >= kStartTimeout) RememberOutage(client);
  return status;
}

Worker::~Worker() {
  Stop();
  if (thread_.joinable()) thread_.detach();
}

void Worker::Start(std::function<void()> run) {
  const MutexLock lock(&thread_mutex_);
  thread_ = std::thread([this, run = std::move(run)] {
    id_ = std::this_thread::get_id();
    run();
  });
}

void Worker::Stop() {
  if (process_.IsForked()) return;
  waiter_.Stop();
  if (IsCurrent()) return;
  const MutexLock lock(&thread_mutex_);
  if (thread_.joinable()) thread_.join();
  // A later thread may get the same id.
  id_ = std::thread::id();
}

bool Worker::FinishStart(const Status& status) {
  const MutexLock lock(&start_mutex_);
  if (start_.has_value()) return false;
  start_ = status;
  started_.NotifyAll();
  return true;
}

Status Worker::AwaitStart(std::optional<Milliseconds> timeout) {
  const auto deadline = ConditionVariable::After(timeout.value_or(Milliseconds(0)));
  const MutexLock lock(&start_mutex_);
  while (!start_.has_value()) {
    if (!timeout.has_value()) {
      started_.Wait(&start_mutex_);
    } else if (!started_.WaitUntil(&start_mutex_, deadline) && !start_.has_value()) {
      start_ = Status();
    }
  }
  return *start_;
}

}  // namespace keel
