// Lets any C++20 coroutine await an operation, with a Scheduler as the token (keel/async.h).
//
//   const keel::Scheduler here([loop](auto resume) { loop->queueInLoop(std::move(resume)); });
//   Optional<Order> order = co_await orders.Get(kv, 7, here);  // throws keel::Error
//   Result<PutResult> put = co_await kv.Put("a", "1", keel::AsResult(here));
//
// The operation begins at the co_await, and the coroutine resumes only through the scheduler.
// Destroying a waiting coroutine cancels its operation, and the scheduler is not called afterwards.
// If the client ends first, the operation and all later ones fail with CANCELLED.
#pragma once

#include <coroutine>
#include <exception>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "keel/queue_worker.h"
#include "keel/scheduler.h"  // IWYU pragma: export
#include "keel/transaction.h"

// g++ 12 wrongly warns of each coroutine in a header that gets a type of an anonymous namespace.
#pragma GCC diagnostic push
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wsubobject-linkage"
#endif

namespace keel::internal {

template <class Token, class Answer>
using CoroutineFor = typename TokenCalls<Token>::template Coroutine<Answer>;

// Has the coroutines that Asio and a Scheduler share. Each `token` is one that throws. g++ 12
// miscompiles too many temporaries in a co_await expression, so these coroutines have few.
template <class Any>
struct Coroutines {
  template <class Answer, class Function, class Token>
  static CoroutineFor<Token, Answer> RepeatUntilCommitted(Transaction* txn, Function* function,
                                                          Token token) {
    using Returned = std::invoke_result_t<Function&, Transaction&>;
    while (true) {
      try {
        Answer result;
        if constexpr (!IsAwaitable<Returned>) {
          result = CallForResult<Answer>(*function, *txn);
        } else if constexpr (std::is_void_v<typename Awaited<Returned>::Type>) {
          co_await (*function)(*txn);
        } else {
          result = co_await (*function)(*txn);
        }
        if (result.ok()) co_await txn->Commit(token);
        if (!txn->has_conflict()) co_return std::move(result);
      } catch (...) {
        if (!txn->has_conflict()) throw;
      }
      co_await txn->Restart(token);
    }
  }

  template <class Answer, class Function, class Token>
  static CoroutineFor<Token, Answer> Transact(Kv kv, Function function, Token token) {
    Transaction txn(kv);
    auto repeat = RepeatUntilCommitted<Answer>(&txn, &function, token);
    co_return co_await std::move(repeat);
  }

  // Reads a row, and passes it to `then(txn, row)`.
  template <class Answer, class Table, class Id, class Then, class Token>
  static CoroutineFor<Token, Answer> ReadAndThen(Transaction* txn, Table table, Id id, Then then,
                                                 Token token) {
    auto read = table.Get(*txn, id, token);
    auto row = co_await std::move(read);
    co_return then(*txn, std::move(row));
  }
};

template <class Answer, class Start, bool kThrows>
class [[nodiscard]] OperationAwaiter {
 public:
  OperationAwaiter(Start start, Suspension suspension)
      : start_(std::move(start)), suspension_(std::move(suspension)) {}

  [[nodiscard]] bool await_ready() const { return false; }
  // Before version 17, clang would keep the ticket in the frame, which another thread may free.
  [[gnu::noinline]] void await_suspend(std::coroutine_handle<> coroutine) {
    const std::shared_ptr<void> ticket = suspension_.Begin(coroutine);
    suspension_.SetOperation(start_(Done<Answer>(
        [ticket, answer = answer_](Answer given) { answer->emplace(std::move(given)); })));
  }
  auto await_resume() {
    if (!answer_->has_value()) answer_->emplace(Cancelled("the client was closed"));
    if constexpr (kThrows) {
      return OrThrow(std::move(**answer_));
    } else {
      return std::move(**answer_);
    }
  }

 private:
  Start start_;
  std::shared_ptr<std::optional<Answer>> answer_ = std::make_shared<std::optional<Answer>>();
  Suspension suspension_;
};

// A coroutine of libkeel. It begins when it is awaited, and is destroyed with this object.
template <class Answer>
class [[nodiscard]] LazyCoroutine {
 public:
  struct promise_type {
    struct ResumeCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> self) noexcept {
        return self.promise().caller;
      }
    };
    LazyCoroutine get_return_object() { return LazyCoroutine(this); }
    std::suspend_always initial_suspend() { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void return_value(Answer given) { answer.emplace(std::move(given)); }
    void unhandled_exception() { thrown = std::current_exception(); }

    std::coroutine_handle<> caller = {};
    std::optional<Answer> answer = {};
    std::exception_ptr thrown = {};
  };

  LazyCoroutine(LazyCoroutine&& other) noexcept : self_(std::exchange(other.self_, nullptr)) {}
  ~LazyCoroutine() {
    if (self_) self_.destroy();
  }

  [[nodiscard]] bool await_ready() const { return false; }
  std::coroutine_handle<> await_suspend(std::coroutine_handle<> caller) {
    self_.promise().caller = caller;
    return self_;
  }
  Answer await_resume() {
    if (self_.promise().thrown) std::rethrow_exception(self_.promise().thrown);
    return std::move(*self_.promise().answer);
  }

 private:
  explicit LazyCoroutine(promise_type* promise)
      : self_(std::coroutine_handle<promise_type>::from_promise(*promise)) {}

  std::coroutine_handle<promise_type> self_;
};

// Gives the program the result of such a coroutine, in the form that its token wants.
template <class Answer, bool kThrows>
struct [[nodiscard]] CoroutineAwaiter : LazyCoroutine<Answer> {
  auto await_resume() {
    if constexpr (kThrows) {
      return OrThrow(LazyCoroutine<Answer>::await_resume());
    } else {
      try {
        return LazyCoroutine<Answer>::await_resume();
      } catch (...) {
        return Answer(StatusOf(std::current_exception()));
      }
    }
  }
};

template <class Token>
  requires std::same_as<Token, Scheduler> || std::same_as<Token, AsResult>
struct TokenCalls<Token> {
  static constexpr bool kThrows = std::same_as<Token, Scheduler>;
  template <class T>
  using Coroutine = LazyCoroutine<T>;
  template <class Returned>
  static constexpr bool kCanAwait =
      requires(Returned task, std::coroutine_handle<Coroutine<Status>::promise_type> caller) {
        AwaiterOf(std::move(task)).await_suspend(caller);
      };
  template <class Answer>
  static constexpr bool kTakes = true;
  static Scheduler ThrowingToken(const Scheduler& token) { return token; }
  static Scheduler ThrowingToken(const AsResult& token) { return token.scheduler(); }

  template <class Answer, class Start>
  static OperationAwaiter<Answer, Start, kThrows> Initiate(const Dispatcher* core, Start start,
                                                           const Token& token,
                                                           std::shared_ptr<Cancellable> source) {
    return {std::move(start), Suspension(core, ThrowingToken(token), std::move(source))};
  }
  template <class Answer>
  static CoroutineAwaiter<Answer, kThrows> Spawn(Coroutine<Answer> coroutine,
                                                 const Token& /*token*/) {
    return {std::move(coroutine)};
  }
  template <class T>
  static auto Work(const WorkRequest& /*request*/, const auto& /*function*/,
                   const Token& /*token*/) {
    static_assert(sizeof(T) == 0,
                  "Work() takes no Scheduler: call it without a token, or await Claim() in a loop");
    return std::suspend_never();
  }
};

}  // namespace keel::internal

#pragma GCC diagnostic pop
