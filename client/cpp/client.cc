#include "keel/client.h"

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/host/observe.h"

namespace keel {

std::string_view Version() { return KEEL_VERSION; }

Client::Client(Options options) : Client(std::make_unique<Dispatcher>(std::move(options))) {}

Client::Client(std::unique_ptr<Dispatcher> core) : Kv(View(core.get())), core_(std::move(core)) {}

// A suspended coroutine may still hold a lock or a watch, and its io_context may end later than the
// client. The closed dispatcher then stays until the process ends.
Client::~Client() {
  if (core_->process().IsForked() || !core_->Close()) KeepForever(core_.release());
}

Status Client::status() const {
  return core_->process().IsForked() ? core_->process().Check() : core_->status();
}

std::vector<Client::Endpoint> Client::Endpoints() const { return core_->Endpoints(); }

void Client::Run() {
  if (!core_->process().IsForked()) core_->executor().Run();
}

void Client::RunReady() {
  if (!core_->process().IsForked()) core_->executor().RunReady();
}

void Client::Stop() {
  if (!core_->process().IsForked()) core_->executor().Stop();
}

View::View(Dispatcher* client)
    : core(client),
      prefix(core->options().prefix),
      timeout(core->options().timeout),
      read(core->options().read) {}

const ClientObserver& ObserverOf(const View& view) { return view.core->observer(); }

void Operation::Cancel() const {
  if (instead != nullptr) return instead->CancelOperation();
  if (core != nullptr && number != 0) core->Cancel(number);
}

Status internal::CheckMayWait(const Dispatcher& core) {
  if (!core.IsCurrent()) return core.process().Check();
  return FailedPrecondition(
      "a blocking operation was called on the client's I/O thread, where it would wait for "
      "itself: pass a completion token instead");
}

Status internal::StatusOf(const std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const Error& error) {
    return error.status().ok() ? Unknown("an Error was thrown with an OK Status") : error.status();
  } catch (const std::exception& error) {
    return Unknown(error.what());
  } catch (...) {
    return Unknown("the function has thrown an exception");
  }
}

void internal::LogException(const Dispatcher* core, const char* function) {
  const ClientObserver none;
  WriteLog(core == nullptr ? none : core->observer(), LogRecord::Level::kWarning,
           std::string(function) + " has thrown an exception", StatusOf(std::current_exception()));
}

void internal::WaitFor(OnceCallback<OnceCallback<>> start) {
  struct Waiting {
    Mutex mutex;
    ConditionVariable wake;
    bool has_ended KEEL_GUARDED_BY(mutex) = false;
  };
  const auto waiting = std::make_shared<Waiting>();
  start([waiting] {
    {
      const MutexLock lock(&waiting->mutex);
      waiting->has_ended = true;
    }
    waiting->wake.NotifyOne();
  });
  const MutexLock lock(&waiting->mutex);
  while (!waiting->has_ended) waiting->wake.Wait(&waiting->mutex);
}

}  // namespace keel
