// Asynchronous operations: the caller waits for the result or passes an Asio completion token.
//
// Every operation has two forms. `kv.Put(request)` waits and returns the result; on the client's
// I/O thread it fails with FAILED_PRECONDITION. With keel/asio.h, `kv.Put(request, token)` takes a
// completion token: a callback, boost::asio::use_future, use_awaitable, deferred, ... The handler
// gets one argument, a Result<T> or a Status; operations throw no exceptions. A handler runs on its
// associated executor or, if it has none, on the I/O thread, where it must not block. The caller
// can cancel an operation through the handler's cancellation slot. The operation then ends with
// CANCELLED, but a write that was already sent may still take effect.
//
// g++ 12 has a bug: it destroys the members of a braced request twice if the request is written
// inside a co_await expression. Store such a request in a variable first, or use the overloads that
// take strings.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/once_callback.h"
#include "base/status.h"

namespace keel::client {

// Receives the result of one operation. It is called once, from any thread, or it is destroyed
// without a call when its client is destroyed.
template <class Answer>
using Done = OnceCallback<Answer>;

class Dispatcher;

// An operation that is not a call of the core, such as waiting for the next batch of a watch.
class Cancellable {
 public:
  Cancellable() = default;
  Cancellable(const Cancellable&) = delete;
  Cancellable& operator=(const Cancellable&) = delete;
  virtual ~Cancellable() = default;

  // Any thread may call this.
  virtual void CancelOperation() = 0;
};

// A handle to a running operation. Cancelling an operation that has ended does nothing. The handle
// must not outlive its client.
struct Operation {
  Dispatcher* core = nullptr;
  uint64_t number = 0;
  // If set, Cancel() cancels this object instead of call `number` of `core`.
  std::shared_ptr<Cancellable> instead;

  void Cancel() const;
};

namespace internal {

// Returns an error if the caller is on the I/O thread: a blocking operation would wait there for
// itself.
[[nodiscard]] Status CheckMayWait(const Dispatcher& core);

template <class Answer>
struct Waiting {
  Mutex mutex;
  ConditionVariable wake;
  std::optional<Answer> answer KEEL_GUARDED_BY(mutex);
};

template <class Answer>
struct AsioInitiator;

// Starts an operation with a completion token. `start` takes a Done<Answer> and returns an
// Operation.
template <class Answer, class Start, class Token>
auto Initiate(Start start, Token&& token) {
  static_assert(
      requires { sizeof(AsioInitiator<Answer>); },
      "include <keel/asio.h> to pass a callback or another completion token");
  return AsioInitiator<Answer>::Initiate(std::move(start), std::forward<Token>(token));
}

// Starts an operation and waits for its result.
template <class Answer, class Start>
Answer Await(const Dispatcher& core, Start start) {
  KEEL_RETURN_IF_ERROR(CheckMayWait(core));
  auto waiting = std::make_shared<Waiting<Answer>>();
  start(Done<Answer>([waiting](Answer answer) {
    {
      const MutexLock lock(&waiting->mutex);
      waiting->answer.emplace(std::move(answer));
    }
    waiting->wake.NotifyOne();
  }));
  const MutexLock lock(&waiting->mutex);
  while (!waiting->answer.has_value()) waiting->wake.Wait(&waiting->mutex);
  return std::move(*waiting->answer);
}

}  // namespace internal

// Defines both public forms of an operation that is implemented as `Operation StartX(Request,
// Done<Answer>)`: `Answer Method(Request request) const`, which waits, and an overload that takes a
// completion token after the request.
#define KEEL_CLIENT_OPERATION(Answer, Method, Request)                                            \
  Answer Method(Request request) const {                                                          \
    return ::keel::client::internal::Await<Answer>(                                               \
        *view_.core, [&](::keel::client::Done<Answer> done) {                                     \
          Start##Method(std::move(request), std::move(done));                                     \
        });                                                                                       \
  }                                                                                               \
  template <class Token>                                                                          \
  auto Method(Request request, Token&& token) const {                                             \
    return ::keel::client::internal::Initiate<Answer>(                                            \
        [self = *this, request = std::move(request)](::keel::client::Done<Answer> done) mutable { \
          return self.Start##Method(std::move(request), std::move(done));                         \
        },                                                                                        \
        std::forward<Token>(token));                                                              \
  }                                                                                               \
  ::keel::client::Operation Start##Method(Request request, ::keel::client::Done<Answer> done) const

}  // namespace keel::client
