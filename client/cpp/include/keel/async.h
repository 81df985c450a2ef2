// Every operation either waits for its result, or takes a completion token as its last argument.
//
// `kv.Put("a", "1")` waits and returns the result; on the client's I/O thread it fails with
// FAILED_PRECONDITION. keel/asio.h adds callbacks and Asio's other tokens, and keel/coroutine.h a
// token for any other coroutine. An awaited operation yields the plain value or throws an Error,
// unless its token asks for the Result. A cancellation ends the operation with CANCELLED, but a
// write that was already sent may still take effect. An operation copies its arguments, except for
// a Transaction.
//
// In an expression with co_await, g++ 12 destroys the members of a braced struct and the captures
// of a lambda twice. So each argument of an operation either has a constructor, or has nothing to
// destroy. CheckTemporary() refuses the rest, such as a temporary row.
#pragma once

#include <concepts>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/once_callback.h"
#include "base/status.h"

namespace keel {

// The default token, with which an operation waits and returns its result.
struct Blocking {};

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
  std::shared_ptr<Cancellable> instead = {};

  void Cancel() const;
};

namespace internal {

template <class Token>
concept IsBlocking = std::same_as<std::remove_cvref_t<Token>, Blocking>;
// Lets a token take the place of an optional argument.
template <class Token, class Argument>
concept TokenInsteadOf = !std::convertible_to<Token, Argument>;

// Starts operations with one type of token. keel/asio.h and keel/coroutine.h define it.
template <class Token>
struct TokenCalls;
template <class Token>
using CallsOf = TokenCalls<std::decay_t<Token>>;
template <class Token>
concept IsKnownToken = requires { sizeof(CallsOf<Token>); };
template <class Token, class Answer>
concept TokenFor = IsKnownToken<Token> && CallsOf<Token>::template kTakes<Answer>;

// Explains why a token does not fit. The caller then compiles nothing else, so that this is the
// only error.
template <class Answer, class Token>
void RefuseToken() {
  static_assert(
      IsKnownToken<Token>,
      "the last argument is taken as a completion token: for that, include <keel/asio.h>");
  static_assert(!IsKnownToken<Token>,
                "the last argument must be a completion token, or a callback that takes the "
                "Result or Status which the call returns without it");
}

// keel/coroutine.h defines this. Its parameter only delays the lookup until an operation is used.
template <class Any>
struct Coroutines;
template <class Any>
concept CanAwait = requires { sizeof(Coroutines<Any>); };

// Returns the object whose await_resume() a co_await calls, if there is one.
template <class T>
decltype(auto) AwaiterOf(T&& task) {
  if constexpr (requires { std::forward<T>(task).operator co_await(); }) {
    return std::forward<T>(task).operator co_await();
  } else if constexpr (requires { operator co_await(std::forward<T>(task)); }) {
    return operator co_await(std::forward<T>(task));
  } else {
    return std::forward<T>(task);
  }
}
template <class T>
concept IsAwaitable = requires(T task) { AwaiterOf(std::move(task)).await_resume(); };
// The type that a co_await of T yields, or T itself if it cannot be awaited.
template <class T>
struct Awaited {
  using Type = T;
};
template <IsAwaitable T>
struct Awaited<T> {
  using Type = std::remove_cvref_t<decltype(AwaiterOf(std::declval<T>()).await_resume())>;
};

// Returns the status of an Error, and UNKNOWN with the text of any other exception.
[[nodiscard]] Status StatusOf(const std::exception_ptr& thrown);
// Logs the exception that is being handled, which a function of the program has thrown where no
// caller could get it. `core` may be null.
void LogException(const Dispatcher* core, const char* function);

#if defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 13
inline constexpr bool kDestroysTemporariesTwice = true;
#else
inline constexpr bool kDestroysTemporariesTwice = false;
#endif

// `Argument` is deduced from a forwarding reference. Without a token, the check applies to each
// source file that can await an operation.
template <class Argument, class Token = void>
constexpr void CheckTemporary() {
  if constexpr (kDestroysTemporariesTwice && !IsBlocking<Token> && CanAwait<Argument>) {
    static_assert(std::is_trivially_destructible_v<Argument>,
                  "g++ 12 would destroy this temporary row, request or lambda twice in a co_await "
                  "expression: store it in a variable, and pass that without std::move");
  }
}

// Returns an error if the caller is on the I/O thread: a blocking operation would wait there for
// itself. It also returns one in a forked child.
[[nodiscard]] Status CheckMayWait(const Dispatcher& core);
// Calls `start` with a task, and waits until any thread has run that task.
void WaitFor(OnceCallback<OnceCallback<>> start);

// Starts an operation and waits for its result. `start` takes a Done<Answer>.
template <class Answer, class Start>
Answer Await(const Dispatcher& core, Start&& start) {
  KEEL_RETURN_IF_ERROR(CheckMayWait(core));
  std::optional<Answer> answer;
  WaitFor([&](OnceCallback<> wake) {
    start(Done<Answer>([&answer, wake = std::move(wake)](Answer result) mutable {
      answer.emplace(std::move(result));
      wake();
    }));
  });
  return std::move(*answer);
}

// Starts an operation with a token. `start` takes a Done<Answer> and returns an Operation. The
// token may delay its call, so it must own all that it uses. `core` is null for an object that has
// been moved from.
//
// An operation that takes the next item of a stream names that stream as its `source`. A
// cancellation then goes to the source, also while the item is on its way to the handler.
template <class Answer, class Start, class Token>
auto Initiate(const Dispatcher* core, Start start, Token&& token,
              std::shared_ptr<Cancellable> source = nullptr) {
  if constexpr (TokenFor<Token, Answer>) {
    return CallsOf<Token>::template Initiate<Answer>(core, std::move(start),
                                                     std::forward<Token>(token), std::move(source));
  } else {
    RefuseToken<Answer, Token>();
  }
}

// Does either of the two, as the token says.
template <class Answer, class Start, class Token>
auto Run(const Dispatcher& core, Start start, Token&& token) {
  if constexpr (IsBlocking<Token>) {
    return Await<Answer>(core, start);
  } else {
    return Initiate<Answer>(&core, std::move(start), std::forward<Token>(token));
  }
}

}  // namespace internal

// Defines `Method(request, token)` of a view, whose result is an Answer, and declares the function
// that implements it: `Operation StartMethod(Request, Done<Answer>)`.
#define KEEL_OPERATION(Answer, Method, Request)                                              \
  template <class Token = Blocking, std::convertible_to<Request> Given = Request>            \
  auto Method(Given&& given, Token&& token = {}) const {                                     \
    if constexpr (std::is_aggregate_v<Request>) internal::CheckTemporary<Given, Token>();    \
    Request request = std::forward<Given>(given);                                            \
    auto start = [self = *this, owned = std::move(request)](Done<Answer> done) mutable {     \
      return self.Start##Method(std::move(owned), std::move(done));                          \
    };                                                                                       \
    return internal::Run<Answer>(*view_.core, std::move(start), std::forward<Token>(token)); \
  }                                                                                          \
  Operation Start##Method(Request request, Done<Answer> done) const

}  // namespace keel
