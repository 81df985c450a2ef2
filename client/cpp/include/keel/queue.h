// A queue of the server (docs/reference/tables.md), whose tasks have a JSON body of one C++ type.
//
//   const Queue<Shipment> shipping("shipping");
//   Status placed = Transact(kv, [&](Transaction& txn) {
//     const Reference order = orders.Insert(txn, {.user = "ann", .item = "teapot"});
//     shipping.Enqueue(txn, {}, {.references = {{"order", order}}});
//   });
//   QueueWorker worker = shipping.Work(kv, [&](const auto& task, Transaction& txn) {
//     orders.Update(txn, task.body.order, {.set = {{"status", "shipped"}}});
//   });
//
// The calls take a Kv or a Transaction, as those of keel/table.h do. A Queue is an immutable
// description, which any thread may use.
#pragma once

#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "keel/queue_worker.h"
#include "keel/table.h"

namespace keel::client {

struct EnqueueOptions {
  Milliseconds delay{0};  // the task is due after this time
  References references;
};

template <class T>
class Queue {
 public:
  explicit Queue(std::string name) : name_(std::move(name)) {}

  // Creates the queue, or changes the settings that are not 0.
  Status Create(const Kv& kv, QueueSettings settings = {}) const {
    return kv.CreateTable({.name = name_, .queue = settings});
  }

  // Returns the task's number.
  Number Enqueue(Transaction& txn, const T& body, const EnqueueOptions& options = {}) const {
    return txn.Log(MakeEnqueue(txn, body, options));
  }
  // Returns a Result<int64_t> with the task's number.
  template <class... Token>
  auto Enqueue(const Kv& kv, const T& body, const EnqueueOptions& options = {},
               Token&&... token) const {
    Transaction txn(kv);
    return txn.CommitFor<int64_t>(Enqueue(txn, body, options), std::forward<Token>(token)...);
  }

  // Takes the task that has been due for the longest time. Returns nothing at the timeout.
  // Cancelling ends the wait, but not a claim that was sent, so the result may still be a task.
  Result<std::optional<ClaimedTask<T>>> Claim(const Kv& kv, ClaimOptions options = {}) const {
    return DecodeIfAny(kv.Claim({.queue = name_, .options = options}));
  }
  template <class Token>
  auto Claim(const Kv& kv, ClaimOptions options, Token&& token) const {
    using Answer = Result<std::optional<ClaimedTask<T>>>;
    return internal::Initiate<Answer>(
        [kv, request = ClaimRequest{.queue = name_, .options = options}](Done<Answer> done) {
          return kv.StartClaim(
              request, [done = std::move(done)](Result<std::optional<StoredTask>> task) mutable {
                done(DecodeIfAny(std::move(task)));
              });
        },
        std::forward<Token>(token));
  }

  // The next three take a Kv or a Transaction, and fail as kClaimLost if the claim has ended.
  // Finish() deletes the task.
  template <class Where, class... Token>
  auto Finish(Where&& where, const ClaimedTask<T>& task, Token&&... token) const {
    return Settle(where, {.number = task.number, .claim = task.claim, .action = Action::kFinish},
                  std::forward<Token>(token)...);
  }
  // Lets the claim end `duration` from now.
  template <class Where, class... Token>
  auto Extend(Where&& where, const ClaimedTask<T>& task, Milliseconds duration,
              Token&&... token) const {
    return Settle(where,
                  {.number = task.number,
                   .claim = task.claim,
                   .action = Action::kExtend,
                   .duration = duration},
                  std::forward<Token>(token)...);
  }
  // Makes the task due again after its backoff, or a dead letter.
  template <class Where, class... Token>
  auto Fail(Where&& where, const ClaimedTask<T>& task, std::string error, Token&&... token) const {
    return Settle(where,
                  {.number = task.number,
                   .claim = task.claim,
                   .action = Action::kFail,
                   .error = std::move(error)},
                  std::forward<Token>(token)...);
  }
  // Makes a dead letter due again, with all its attempts.
  template <class Where, class... Token>
  auto Retry(Where&& where, int64_t number, Token&&... token) const {
    return Settle(where, {.number = number, .action = Action::kRetry},
                  std::forward<Token>(token)...);
  }

  // Calls `function(const ClaimedTask<T>&, Transaction&)` for each task, until the worker is
  // stopped or destroyed. The function returns nothing or a Status; QueueWorker has the rules.
  template <class Function>
  [[nodiscard]] QueueWorker Work(const Kv& kv, Function function, WorkOptions options = {}) const {
    auto run = [function = std::move(function)](const StoredTask& stored,
                                                Transaction& txn) -> Status {
      KEEL_ASSIGN_OR_RETURN(const ClaimedTask<T> task, Decode(stored));
      if constexpr (std::is_void_v<decltype(function(task, txn))>) {
        function(task, txn);
        return {};
      } else {
        return function(task, txn);
      }
    };
    return QueueWorker(kv, name_, std::move(run), std::move(options));
  }

  [[nodiscard]] const std::string& name() const { return name_; }

 private:
  using Action = SettleRequest::Action;

  [[nodiscard]] Result<Txn::Step> MakeEnqueue(const Transaction& txn, const T& body,
                                              const EnqueueOptions& options) const {
    KEEL_RETURN_IF_ERROR(internal::CheckReferences<T>(options.references));
    EnqueueRequest enqueue{.queue = name_, .delay = options.delay};
    KEEL_ASSIGN_OR_RETURN(enqueue.references, txn.FindInserts(options.references));
    KEEL_ASSIGN_OR_RETURN(enqueue.body, internal::EncodeJson(body));
    return Txn::Step(std::move(enqueue));
  }

  void Settle(Transaction& txn, SettleRequest request) const {
    request.queue = name_;
    txn.Log(std::move(request));
  }
  template <class... Token>
  auto Settle(const Kv& kv, SettleRequest request, Token&&... token) const {
    Transaction txn(kv);
    request.queue = name_;
    txn.Log(std::move(request));
    return txn.Commit(std::forward<Token>(token)...);
  }

  static Result<ClaimedTask<T>> Decode(const StoredTask& stored) {
    try {
      return ClaimedTask<T>{.number = stored.number,
                            .body = internal::ReadJson<T>(nlohmann::json::parse(stored.body)),
                            .attempts = stored.attempts,
                            .claim = stored.claim,
                            .error = stored.error};
    } catch (const std::exception& error) {
      return FailedPrecondition("the body of task " + std::to_string(stored.number) +
                                " is not the expected JSON: " + error.what());
    }
  }
  static Result<std::optional<ClaimedTask<T>>> DecodeIfAny(
      Result<std::optional<StoredTask>> stored) {
    KEEL_RETURN_IF_ERROR(stored.status());
    std::optional<ClaimedTask<T>> task;
    if (stored->has_value()) {
      KEEL_ASSIGN_OR_RETURN(task, Decode(**stored));
    }
    return task;
  }

  std::string name_;
};

}  // namespace keel::client
