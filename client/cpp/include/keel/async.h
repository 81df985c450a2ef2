// Asynchronous operations: the caller waits for the result or passes an Asio completion token.
//
// Every operation has two forms. `kv.Put(request)` waits and returns the result; on the client's
// I/O thread it fails with FAILED_PRECONDITION. `kv.Put(request, token)` takes a completion token:
// a callback, boost::asio::use_future, use_awaitable, deferred, ... The handler gets one argument,
// a Result<T> or a Status; operations throw no exceptions. A handler runs on its associated
// executor or, if it has none, on the I/O thread, where it must not block. The caller can cancel an
// operation through the handler's cancellation slot. The operation then ends with CANCELLED, but a
// write that was already sent may still take effect.
//
// g++ 12 has a bug: it destroys the members of a braced request twice if the request is written
// inside a co_await expression. Store such a request in a variable first, or use the overloads that
// take strings.
#pragma once

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/execution/outstanding_work.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/system_executor.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <type_traits>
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

// Calls an Asio handler on the handler's associated executor.
template <class Answer, class Handler>
class OnItsExecutor {
 public:
  using Executor = boost::asio::associated_executor_t<Handler>;

  explicit OnItsExecutor(Handler handler)
      : handler_(std::move(handler)),
        executor_(Track(boost::asio::get_associated_executor(handler_))) {}

  void operator()(Answer answer) {
    if constexpr (std::is_same_v<Executor, boost::asio::system_executor>) {
      Finish(std::move(handler_), std::move(answer));
    } else {
      auto executor = std::move(executor_);
      boost::asio::dispatch(executor,
                            [handler = std::move(handler_), answer = std::move(answer)]() mutable {
                              Finish(std::move(handler), std::move(answer));
                            });
    }
  }

 private:
  static auto Track(const Executor& executor) {
    return boost::asio::prefer(executor, boost::asio::execution::outstanding_work.tracked);
  }
  static void Finish(Handler handler, Answer answer) {
    auto slot = boost::asio::get_associated_cancellation_slot(handler);
    if (slot.is_connected()) slot.clear();
    std::move(handler)(std::move(answer));
  }

  Handler handler_;
  decltype(Track(std::declval<const Executor&>())) executor_;
};

// Starts an operation with a completion token. `start` takes a Done<Answer> and returns an
// Operation.
template <class Answer, class Start, class Token>
auto Initiate(Start start, Token&& token) {
  return boost::asio::async_initiate<Token, void(Answer)>(
      [](auto handler, Start begin) {
        using Handler = std::decay_t<decltype(handler)>;
        auto slot = boost::asio::get_associated_cancellation_slot(handler);
        if (!slot.is_connected()) {
          begin(Done<Answer>(OnItsExecutor<Answer, Handler>(std::move(handler))));
          return;
        }
        // The operation may end before `running` is set; cancelling it is then a no-op.
        auto running = std::make_shared<std::optional<Operation>>();
        slot.assign([running](boost::asio::cancellation_type /*type*/) {
          if (running->has_value()) (*running)->Cancel();
        });
        *running = begin(Done<Answer>(OnItsExecutor<Answer, Handler>(std::move(handler))));
      },
      token, std::move(start));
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
