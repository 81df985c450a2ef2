// A queue of the server (docs/reference/tables.md), whose tasks have a JSON body of one C++ type.
//
//   struct Shipment { Reference order; };
//   KEEL_JSON(Shipment, order)
//   const Queue<Shipment> shipping("shipping");
//
//   Status placed = Transact(client, [&](Transaction& txn) {
//     shipping.Enqueue(txn, {.order = orders.Insert(txn, {.user = "ann", .item = "teapot"})});
//   });
//   QueueWorker worker = shipping.Work(client, [&](const auto& task, Transaction& txn) {
//     orders.Update(txn, task.body.order, Set(&Order::status, "shipped"));
//   });
//
// The calls take a Kv or a Transaction, and a completion token, as those of keel/table.h do. A
// Queue is an immutable description, which any thread may use.
#pragma once

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "keel/queue_worker.h"
#include "keel/table.h"

namespace keel {

struct EnqueueOptions {
  Milliseconds delay{0};  // the task is due after this time
};

namespace internal {

template <class T>
Result<ClaimedTask<T>> DecodeTask(const StoredTask& stored) {
  std::optional<T> body;
  const Status status = DecodeJson(stored.body, TargetIn(&body));
  if (!status.ok()) return status.WithContext("the body of task " + std::to_string(stored.number));
  return ClaimedTask<T>{stored.number, std::move(*body), stored.attempts, stored.claim,
                        stored.error};
}

}  // namespace internal

template <class T>
class Queue {
 public:
  explicit Queue(std::string name) : calls_(std::move(name)) {}

  // Creates the queue, or changes the settings that are not 0. Returns a Status.
  template <class Token = Blocking>
  auto Create(const Kv& kv, QueueSettings settings = {}, Token&& token = {}) const {
    const TableDefinition queue{.name = name(), .queue = settings};
    return kv.CreateTable(queue, std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<QueueSettings> Token>
  auto Create(const Kv& kv, Token&& token) const {
    return Create(kv, {}, std::forward<Token>(token));
  }

  // Returns the task's number.
  Number Enqueue(Transaction& txn, const T& body, EnqueueOptions options = {}) const {
    return calls_.Enqueue(txn, internal::EncodeRow(body), options.delay);
  }
  // A body of a derived type would lose its own members.
  Number Enqueue(Transaction&, const internal::SubclassOf<T> auto&,
                 EnqueueOptions = {}) const = delete;
  // An untyped body has no members of the type Reference, so these set its fields.
  Number Enqueue(Transaction& txn, const T& body, EnqueueOptions options,
                 References references) const
    requires(!internal::ListsFields<T>)
  {
    return calls_.Enqueue(txn, internal::EncodeRow(body, std::move(references)), options.delay);
  }
  // Returns a Result<int64_t> with the task's number.
  template <class Token = Blocking, std::convertible_to<T> Given = T>
  auto Enqueue(const Kv& kv, Given&& body, EnqueueOptions options = {}, Token&& token = {}) const {
    if constexpr (!internal::Text<T>) internal::CheckTemporary<Given, Token>();
    Transaction txn(kv);
    const auto number = [task = Enqueue(txn, body, options)] {
      return Result<int64_t>(task.value());
    };
    return txn.CommitFor(number, std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<EnqueueOptions> Token, std::convertible_to<T> Given = T>
  auto Enqueue(const Kv& kv, Given&& body, Token&& token) const {
    return Enqueue(kv, std::forward<Given>(body), {}, std::forward<Token>(token));
  }

  // Takes the task that has been due for the longest time. Returns a
  // Result<Optional<ClaimedTask<T>>>, which holds nothing at the timeout. Cancelling ends the
  // wait, but not a claim that was sent, so the result may still be a task.
  template <class Token = Blocking>
  auto Claim(const Kv& kv, ClaimOptions options = {}, Token&& token = {}) const {
    auto start = [kv, request = ClaimRequest{name(), options}](Done<Claimed> done) {
      return kv.StartClaim(
          request, [done = std::move(done)](const Result<Optional<StoredTask>>& task) mutable {
            done(DecodeIfAny(task));
          });
    };
    return internal::Run<Claimed>(*kv.view().core, std::move(start), std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<ClaimOptions> Token>
  auto Claim(const Kv& kv, Token&& token) const {
    return Claim(kv, {}, std::forward<Token>(token));
  }

  // The next three take a Kv or a Transaction, and fail as kClaimLost if the claim has ended.
  // Finish() deletes the task.
  template <class KvOrTxn, class... Token>
  auto Finish(KvOrTxn&& to, const ClaimedTask<T>& task, Token&&... token) const {
    return Settle(to, {.number = task.number, .claim = task.claim, .action = Action::kFinish},
                  std::forward<Token>(token)...);
  }
  // Lets the claim end `duration` from now.
  template <class KvOrTxn, class... Token>
  auto Extend(KvOrTxn&& to, const ClaimedTask<T>& task, Milliseconds duration,
              Token&&... token) const {
    return Settle(to,
                  {.number = task.number,
                   .claim = task.claim,
                   .action = Action::kExtend,
                   .duration = duration},
                  std::forward<Token>(token)...);
  }
  // Makes the task due again after its backoff, or a dead letter.
  template <class KvOrTxn, class... Token>
  auto Fail(KvOrTxn&& to, const ClaimedTask<T>& task, std::string error, Token&&... token) const {
    return Settle(to,
                  {.number = task.number,
                   .claim = task.claim,
                   .action = Action::kFail,
                   .error = std::move(error)},
                  std::forward<Token>(token)...);
  }
  // Makes a dead letter due again, with all its attempts.
  template <class KvOrTxn, class... Token>
  auto Retry(KvOrTxn&& to, int64_t number, Token&&... token) const {
    return Settle(to, {.number = number, .action = Action::kRetry}, std::forward<Token>(token)...);
  }

  // Calls `function(const ClaimedTask<T>&, Transaction&)` for each task, by the rules of
  // keel/queue_worker.h. The function returns nothing or a Status. Without a token, it runs on
  // threads until the returned QueueWorker is stopped or destroyed.
  template <class Function>
  [[nodiscard]] QueueWorker Work(const Kv& kv, Function function, WorkOptions options = {}) const {
    auto checked = CheckWork<const Function, Blocking>(std::move(function));
    auto run = [function = std::move(checked)](internal::TaskRun& claimed) -> Status {
      KEEL_ASSIGN_OR_RETURN(const ClaimedTask<T> task, internal::DecodeTask<T>(claimed.task));
      const auto bound = [&](Transaction& txn) { return function(task, txn); };
      return internal::RepeatUntilCommitted<Status>(claimed.txn, bound);
    };
    return QueueWorker({kv, name(), options}, std::move(run));
  }
  // With a token of Asio, the function runs on the handler's executor, and may be a coroutine. The
  // operation goes on until it is cancelled, and then ends with CANCELLED once the claimed tasks
  // have run.
  template <class Function, class Token>
  auto Work(const Kv& kv, Function&& function, WorkOptions options, Token&& token) const {
    internal::CheckTemporary<Function, Token>();
    if constexpr (internal::TokenFor<Token, Status>) {
      return internal::CallsOf<Token>::template Work<T>(
          {kv, name(), options}, CheckWork<Function, Token>(std::forward<Function>(function)),
          std::forward<Token>(token));
    } else {
      internal::RefuseToken<Status, Token>();
    }
  }
  template <class Function, internal::TokenInsteadOf<WorkOptions> Token>
  auto Work(const Kv& kv, Function&& function, Token&& token) const {
    return Work(kv, std::forward<Function>(function), {}, std::forward<Token>(token));
  }

  [[nodiscard]] const std::string& name() const { return calls_.name(); }

 private:
  using Action = SettleRequest::Action;
  using Claimed = Result<Optional<ClaimedTask<T>>>;

  // Returns the function, unless it does not compile as a worker's.
  template <class Called, class Token, class Function>
  static auto CheckWork(Function function) {
    using Traits = internal::FunctionTraits<Called, Token, const ClaimedTask<T>, Transaction>;
    if constexpr (Traits::kFits && std::same_as<typename Traits::Answer, Status>) {
      return function;
    } else {
      Traits::Check();
      static_assert(!Traits::kFits, "the function of Work() must return nothing or a Status");
      return internal::kDoNothing;
    }
  }

  void Settle(Transaction& txn, SettleRequest request) const {
    calls_.Settle(txn, std::move(request));
  }
  template <class Token = Blocking>
  auto Settle(const Kv& kv, SettleRequest request, Token&& token = {}) const {
    Transaction txn(kv);
    calls_.Settle(txn, std::move(request));
    return txn.Commit(std::forward<Token>(token));
  }

  static Claimed DecodeIfAny(const Result<Optional<StoredTask>>& stored) {
    KEEL_RETURN_IF_ERROR(stored.status());
    if (!stored->has_value()) return std::nullopt;
    KEEL_ASSIGN_OR_RETURN(ClaimedTask<T> task, internal::DecodeTask<T>(**stored));
    return Optional<ClaimedTask<T>>(std::move(task));
  }

  internal::TableCalls calls_;
};

}  // namespace keel
