// Lets every operation take an Asio completion token (keel/async.h).
//
//   Optional<Order> order = co_await orders.Get(kv, 7, use_awaitable);  // throws keel::Error
//   auto [put] = co_await kv.Put("a", "1", as_tuple(use_awaitable));  // a Result<PutResult>
//
// No compiler warns of a dropped result of co_await. So the tokens that can be awaited, such as
// use_awaitable and deferred, complete with an exception and the plain value. A callback, a future
// and as_tuple get the Result. A handler runs on its associated executor or, if it has none, on the
// I/O thread, where it must not block. Its cancellation slot cancels the operation.
//
// Only this header includes Asio. It uses the program's own version, which may differ from the
// private one inside libkeel. When an io_context is destroyed, its operations are cancelled.
#pragma once

#include <boost/version.hpp>
static_assert(BOOST_VERSION >= 108100, "<keel/asio.h> needs Boost 1.81 or later");

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "keel/coroutine.h"
#include "keel/queue.h"

// g++ 12 wrongly warns of each coroutine in a header that gets a type of an anonymous namespace.
#pragma GCC diagnostic push
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wsubobject-linkage"
#endif

namespace keel::internal {

namespace asio = boost::asio;

// Ends the operations of an Asio context with that context, as Asio ends its own. Otherwise the
// client's thread would later post their results to a context that is gone.
class AsioOperations final : public asio::execution_context::service {
 public:
  static inline asio::execution_context::id id;

  explicit AsioOperations(asio::execution_context& owner) : service(owner) {}
  void Add(std::weak_ptr<Cancellable> operation) {
    const MutexLock lock(&mutex_);
    if (operations_.size() == operations_.capacity()) {
      std::erase_if(operations_, [](const auto& each) { return each.expired(); });
      operations_.reserve(2 * operations_.size());
    }
    operations_.push_back(std::move(operation));
  }

 private:
  void shutdown() override {
    MutexLock lock(&mutex_);
    const auto all = std::exchange(operations_, {});
    lock.Unlock();
    for (const std::weak_ptr<Cancellable>& each : all) {
      if (const auto operation = each.lock()) operation->CancelOperation();
    }
  }

  Mutex mutex_;
  std::vector<std::weak_ptr<Cancellable>> operations_ KEEL_GUARDED_BY(mutex_);
};

// The executor of a handler. A callback or a future has none, and gets the system's.
template <class Handler>
asio::any_io_executor ExecutorOf(const Handler& handler) {
  static_assert(asio::execution::is_executor_v<asio::associated_executor_t<Handler>>,
                "this handler has an executor of Asio's old kind, such as io_context::strand: use "
                "make_strand()");
  if constexpr (asio::can_query_v<asio::associated_executor_t<Handler>,
                                  asio::execution::context_t>) {
    return asio::get_associated_executor(handler);
  } else {
    return asio::system_executor();
  }
}

template <class Handler>
inline constexpr bool kHasExecutor =
    !std::same_as<asio::associated_executor_t<Handler>, asio::system_executor> &&
    asio::can_query_v<asio::associated_executor_t<Handler>, asio::execution::context_t>;

template <class Returned>
inline constexpr bool kIsAsioAwaitable = false;
template <class T, class Executor>
inline constexpr bool kIsAsioAwaitable<asio::awaitable<T, Executor>> = true;

// Says whether a co_await of the object that a token returns would yield the bare Answer. The
// second form matches deferred operations and promises.
template <class Returned, class Answer>
inline constexpr bool kYields =
    IsAwaitable<Returned> && std::same_as<typename Awaited<Returned>::Type, Answer>;
template <template <class...> class Pending, class Answer, class... Rest>
inline constexpr bool kYields<Pending<void(Answer), Rest...>, Answer> = true;

// The signature with which an operation completes if its token throws.
template <class Answer>
struct Throwing {
  using Signature = void(std::exception_ptr);
  static constexpr bool kHasDefault = true;
};
template <class T>
struct Throwing<Result<T>> {
  using Signature = void(std::exception_ptr, T);
  static constexpr bool kHasDefault = std::is_default_constructible_v<T>;
  // Stands beside the exception for a value without a default, such as a Lock. use_awaitable never
  // converts it.
  struct NoValue {
    // NOLINTNEXTLINE(google-explicit-constructor): it takes the place of a T.
    operator T() const { return Result<T>().value(); }
  };
  using Default = std::conditional_t<kHasDefault, T, NoValue>;
};

// Passes the end of an operation to the program's handler, in the form that its token wants.
// `thrown` is the exception of the program's own function.
template <class Handler, bool kThrows>
struct AsioHandler {
  template <class Answer>
  void operator()(std::exception_ptr thrown, Answer answer) {
    try {
      if constexpr (!kThrows) {
        std::move(handler)(thrown ? Answer(StatusOf(thrown)) : std::move(answer));
      } else if constexpr (std::same_as<Answer, Status>) {
        if (!thrown && !answer.ok()) thrown = std::make_exception_ptr(Error(answer));
        std::move(handler)(std::move(thrown));
      } else if (thrown || !answer.ok()) {
        if (!thrown) thrown = std::make_exception_ptr(Error(answer.status()));
        std::move(handler)(std::move(thrown), typename Throwing<Answer>::Default());
      } else {
        std::move(handler)(std::move(thrown), *std::move(answer));
      }
    } catch (...) {
      if (kHasExecutor<Handler>) throw;
      LogException(core, "a callback");
    }
  }

  Handler handler;
  const Dispatcher* core;
};

// Hides the types of a handler and its answer, so that a program compiles AsioOperation only once.
struct Completion {
  virtual ~Completion() = default;
  // Moves from `given`, which points to an answer.
  virtual void Store(void* given) = 0;
  virtual void Run() = 0;
};
template <class Answer, class Handler>
struct CompletionOf final : Completion {
  explicit CompletionOf(Handler given) : handler(std::move(given)) {}
  void Store(void* given) override { answer.emplace(std::move(*static_cast<Answer*>(given))); }
  void Run() override { handler(nullptr, std::move(*answer)); }

  Handler handler;
  std::optional<Answer> answer;
};

// Holds a handler, and keeps its executor running, until the operation or the context ends. Any
// thread may call the methods.
template <bool kPosts>
class AsioOperation final : public Cancellable {
 public:
  AsioOperation(const asio::any_io_executor& executor, asio::cancellation_slot slot,
                Completion* owned)
      : slot_(slot),
        executor_(asio::prefer(executor, asio::execution::outstanding_work.tracked)),
        handler_(owned) {}

  // `start` takes this object and returns an Operation. Initiate() of keel/async.h explains
  // `source`.
  template <class Answer, class Handler, class Start>
  static void Begin(Handler handler, Start start, std::shared_ptr<Cancellable> source = nullptr) {
    const asio::any_io_executor executor = ExecutorOf(handler);
    const asio::cancellation_slot slot = asio::get_associated_cancellation_slot(handler);
    const std::shared_ptr<AsioOperation> self =
        Create(executor, slot, new CompletionOf<Answer, Handler>(std::move(handler)), source);
    Operation operation = start(self);
    const MutexLock lock(&self->mutex_);
    if (self->handler_ != nullptr) self->operation_ = std::move(operation);
  }

  // `answer` points to the type that Begin() has got.
  void Complete(void* answer) {
    MutexLock lock(&mutex_);
    if (handler_ == nullptr) return;
    handler_->Store(answer);
    auto call = [handler = std::move(handler_), slot = slot_]() mutable {
      if (slot.is_connected()) slot.clear();
      handler->Run();
    };
    operation_ = {};
    if (kPosts) return asio::post(std::exchange(executor_, nullptr), std::move(call));
    lock.Unlock();
    call();
  }
  // Calls `use(executor)` on that executor, unless its context has ended.
  template <class Use>
  void WithExecutor(Use use) {
    const MutexLock lock(&mutex_);
    if (handler_ == nullptr) return;
    asio::post(executor_, [use = std::move(use), executor = executor_] { use(executor); });
  }

 private:
  static std::shared_ptr<AsioOperation> Create(const asio::any_io_executor& executor,
                                               asio::cancellation_slot slot, Completion* owned,
                                               const std::shared_ptr<Cancellable>& source) {
    auto self = std::make_shared<AsioOperation>(executor, slot, owned);
    if (kPosts) {
      asio::use_service<AsioOperations>(asio::query(executor, asio::execution::context)).Add(self);
    }
    if (slot.is_connected()) {
      slot.assign([weak = std::weak_ptr(self), source](asio::cancellation_type /*type*/) {
        if (source != nullptr) return source->CancelOperation();
        if (const auto running = weak.lock()) running->Cancel();
      });
    }
    return self;
  }

  void Cancel() {
    const MutexLock lock(&mutex_);
    operation_.Cancel();
  }
  // The context ends. The handler may own a Lease, whose destructor waits for the I/O thread, and
  // that thread may be waiting for the mutex.
  void CancelOperation() override {
    MutexLock lock(&mutex_);
    const std::unique_ptr<Completion> handler = std::move(handler_);
    const Operation operation = std::exchange(operation_, {});
    executor_ = nullptr;
    lock.Unlock();
    operation.Cancel();
  }

  const asio::cancellation_slot slot_;
  Mutex mutex_;
  asio::any_io_executor executor_ KEEL_GUARDED_BY(mutex_);
  std::unique_ptr<Completion> handler_ KEEL_GUARDED_BY(mutex_);
  Operation operation_ KEEL_GUARDED_BY(mutex_);
};

// g++ 12 miscompiles too many temporaries in a co_await expression, so these coroutines have none.
template <class Decayed>
struct TokenCalls {
  template <class T>
  using Coroutine = asio::awaitable<T>;
  template <class Returned>
  static constexpr bool kCanAwait = kIsAsioAwaitable<Returned>;
  // Asio takes any unknown type for a callback, which is its own handler.
  template <class Answer>
  static constexpr bool kTakes = !requires {
    requires std::same_as<
        typename asio::async_result<Decayed, void(Answer)>::completion_handler_type, Decayed>;
    requires !std::is_invocable_v<Decayed, Answer>;
  };
  static asio::use_awaitable_t<> ThrowingToken(const Decayed& /*token*/) { return {}; }

  template <class Answer, class Start, class Token>
  static auto Initiate(const Dispatcher* core, Start start, Token&& token,
                       std::shared_ptr<Cancellable> source) {
    const auto begin = []<class Handler>(Handler handler, Start owned,
                                         std::shared_ptr<Cancellable> from) {
      const auto run = [&](const auto& self) {
        return owned(Done<Answer>([self](Answer answer) { self->Complete(&answer); }));
      };
      AsioOperation<kHasExecutor<Handler>>::template Begin<Answer>(std::move(handler), run,
                                                                   std::move(from));
    };
    return Launch<Answer>(core, begin, std::forward<Token>(token), std::move(start),
                          std::move(source));
  }

  // Runs a coroutine on the handler's executor. It may end after the client.
  template <class Answer, class Token>
  static auto Spawn(Coroutine<Answer> coroutine, Token&& token) {
    const auto begin = [](auto handler, Coroutine<Answer> owned) {
      const asio::any_io_executor executor = ExecutorOf(handler);
      asio::co_spawn(executor, RunToItsEnd(std::move(owned)), std::move(handler));
    };
    return Launch<Answer>(nullptr, begin, std::forward<Token>(token), std::move(coroutine));
  }

  template <class T, class Function, class Token>
  static auto Work(WorkRequest request, Function function, Token&& token) {
    const auto begin = []<class Handler>(Handler handler, WorkRequest work,
                                         std::shared_ptr<Function> shared) {
      using Running = AsioOperation<kHasExecutor<Handler>>;
      Running::template Begin<Status>(std::move(handler), [&](const auto& self) {
        const auto spawn = [self, shared](const std::shared_ptr<TaskRun>& run) {
          self->WithExecutor([run, shared](const asio::any_io_executor& executor) {
            asio::co_spawn(executor, RunTask<T>(run, shared),
                           [run](std::exception_ptr error, Status status) {
                             run->Report(error, std::move(status));
                           });
          });
        };
        return StartWork(work, spawn, [self](Status end) { self->Complete(&end); });
      });
    };
    const Dispatcher* const core = request.kv.view().core;
    return Launch<Status>(core, begin, std::forward<Token>(token), std::move(request),
                          std::make_shared<Function>(std::move(function)));
  }

 private:
  // Chooses the signature for the token. `begin` takes an AsioHandler and the arguments.
  template <class Answer, class Begin, class Token, class... Arguments>
  static auto Launch(const Dispatcher* core, Begin begin, Token&& token, Arguments... arguments) {
    using Returned = decltype(asio::async_initiate<Token, void(Answer)>(kDoNothing, token));
    constexpr bool kThrows = kYields<Returned, Answer>;
    static_assert(!kThrows || kIsAsioAwaitable<Returned> || Throwing<Answer>::kHasDefault,
                  "this token needs a value with a default constructor: wrap it in as_tuple()");
    using Signature =
        std::conditional_t<kThrows, typename Throwing<Answer>::Signature, void(Answer)>;
    const auto adapt = [core, begin]<class Handler>(Handler handler, Arguments... owned) -> void {
      begin(AsioHandler<Handler, kThrows>{std::move(handler), core}, std::move(owned)...);
    };
    return asio::async_initiate<Token, Signature>(adapt, token, std::move(arguments)...);
  }

  // After a cancellation, Asio throws at each co_await, and co_spawn of Boost 1.81 would replace
  // the result by that exception.
  template <class Answer>
  static Coroutine<Answer> RunToItsEnd(Coroutine<Answer> coroutine) {
    const asio::cancellation_state state = co_await asio::this_coro::cancellation_state;
    Answer result;
    std::exception_ptr thrown;
    try {
      result = co_await std::move(coroutine);
    } catch (const boost::system::system_error&) {
      if (state.cancelled() == asio::cancellation_type::none) throw;
      result = Cancelled("the operation was cancelled");
    } catch (...) {
      thrown = std::current_exception();
    }
    co_await asio::this_coro::throw_if_cancelled(false);
    if (thrown) std::rethrow_exception(thrown);
    co_return std::move(result);
  }

  template <class T, class Function>
  static Coroutine<Status> RunTask(std::shared_ptr<TaskRun> run,
                                   std::shared_ptr<Function> function) {
    const Result<ClaimedTask<T>> task = DecodeTask<T>(run->task);
    if (!task.ok()) co_return task.status();
    auto bound = [&](Transaction& txn) { return (*function)(*task, txn); };
    co_return co_await Coroutines<TokenCalls>::template RepeatUntilCommitted<Status>(
        &run->txn, &bound, asio::use_awaitable);
  }
};

template <class T>
inline constexpr bool kIsAnswer = std::same_as<T, Status>;
template <class T>
inline constexpr bool kIsAnswer<Result<T>> = true;

}  // namespace keel::internal

// @cond
// An AsioHandler has the executor, the allocator and the cancellation slot of its handler.
template <template <class, class> class Associator, class Handler, bool kThrows, class Default>
struct boost::asio::associator<Associator, keel::internal::AsioHandler<Handler, kThrows>, Default>
    : Associator<Handler, Default> {
  static typename Associator<Handler, Default>::type get(
      const keel::internal::AsioHandler<Handler, kThrows>& outer,
      const auto&... fallback) noexcept {
    return Associator<Handler, Default>::get(outer.handler, fallback...);
  }
};

// These two take over a co_await of a blocking call, for which Asio would list all that it can
// await.
template <class Answer>
  requires keel::internal::kIsAnswer<Answer>
struct boost::asio::is_async_operation<Answer> : std::true_type {};
template <class Answer>
  requires keel::internal::kIsAnswer<Answer>
struct boost::asio::completion_signature_of<Answer> {
  static_assert(
      sizeof(Answer) == 0,
      "this call blocks: to await it, pass a completion token such as use_awaitable last");
};
// @endcond

#pragma GCC diagnostic pop
