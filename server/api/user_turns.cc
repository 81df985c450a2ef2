#include "server/api/user_turns.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "base/check.h"
#include "kv/mvcc/range_reader.h"
#include "server/api/scan.h"

namespace keel::api {

namespace {

constexpr uint64_t kFirstBudgetBytes = uint64_t{64} << 10;
constexpr uint64_t kSecondBudgetBytes = uint64_t{2} << 20;
constexpr uint64_t kFirstBudgetTurns = 48;
constexpr uint64_t kSecondBudgetTurns = 4;
// After a write with the full budget, its turn stays taken for as long again, up to this time.
constexpr uint64_t kCostlyWritePauseUsMax = kUsPerSecond;
constexpr uint64_t kSearchSliceUs = 1'000;

bool MayReadMuch(const kv::Operation& operation) {
  if (const auto* put = std::get_if<kv::PutOp>(&operation))
    return put->prev_kv || put->ignore_value;
  if (const auto* remove = std::get_if<kv::DeleteRangeOp>(&operation)) {
    return remove->prev_kv || !remove->keys.IsSingle();
  }
  return std::holds_alternative<kv::TxnOp>(operation);
}

bool HasRange(const kv::TxnOp& txn) {
  const auto is_range = [](const kv::RequestOp& op) {
    if (const auto* range = std::get_if<kv::RangeRequest>(&op)) return !range->keys.IsSingle();
    if (const auto* remove = std::get_if<kv::DeleteRangeOp>(&op)) return !remove->keys.IsSingle();
    const auto* nested = std::get_if<kv::NestedTxn>(&op);
    return nested != nullptr && HasRange(nested->txn.front());
  };
  return std::ranges::any_of(txn.success, is_range) || std::ranges::any_of(txn.failure, is_range) ||
         std::ranges::any_of(txn.compares,
                             [](const kv::Compare& compare) { return !compare.keys.IsSingle(); });
}

void SetBudget(const ServiceOptions& options, uint64_t budget_bytes, kv::Command* command) {
  command->is_trial = budget_bytes < options.max_txn_read_bytes;
  command->budget_bytes = std::min(budget_bytes, options.max_txn_read_bytes);
  // A put reads one value at most, and is never refused for that.
  if (!command->is_trial && std::holds_alternative<kv::PutOp>(command->operation))
    command->budget_bytes = 0;
}

// Requires that the command has the turn.
void ProposeInTurn(Core* core, const std::string& turn, kv::Command command,
                   const Core::Delivery& delivery, ProposeDone done) {
  SerialTasks& turns = core->shared().user_turns;
  if (delivery.waiter.trace != nullptr && !delivery.waiter.call.IsOpen()) {
    turns.Leave(turn);
    return std::move(done)(Cancelled("the client left before its turn"));
  }
  Payload encoded = Payload::Of(kv::EncodeCommand(command));
  if (command.is_trial) done = RepeatIfOverBudget(core, encoded, delivery, std::move(done));
  auto leave = [core, turn, pauses = !command.is_trial, began_us = core->clock().MonotonicUs(),
                done = std::move(done)](Result<node::Applied> applied) mutable {
    const uint64_t took_us = core->clock().MonotonicUs() - began_us;
    Task next = [alive = core->weak_from_this(), turn] {
      if (const CorePtr self = alive.lock()) self->shared().user_turns.Leave(turn);
    };
    if (pauses) {
      core->client_thread().PostAfter(std::min(took_us, kCostlyWritePauseUsMax), std::move(next));
    } else {
      std::move(next)();
    }
    std::move(done)(std::move(applied));
  };
  core->CheckAndDeliver(std::move(command), std::move(encoded), delivery, std::move(leave));
}

struct KeySearch {
  CorePtr core;
  std::string turn;
  ViewPtr view;
  kv::RangeRequest request;
  OnceCallback<Result<FirstKey>> done;
  kv::RangeCollector collector{*view, request, {}};
};

void ContinueSearch(std::unique_ptr<KeySearch> search) {
  Core& core = *search->core;
  Status status;
  for (Slice slice({.clock = &core.clock(), .duration_us = kSearchSliceUs});
       status.ok() && !search->collector.done();) {
    if (slice.is_over()) {
      return core.pool().Post(
          [search = std::move(search)]() mutable { ContinueSearch(std::move(search)); });
    }
    const Result<size_t> bytes = search->collector.Step();
    status = bytes.status();
    slice.CountStep(bytes.ok() ? *bytes : 0);
  }
  core.shared().user_turns.Leave(search->turn);
  if (!status.ok()) return std::move(search->done)(std::move(status));
  kv::RangeResult result = search->collector.TakeResult();
  FirstKey first{.view = search->view};
  if (!result.kvs.empty()) first.kv = std::move(result.kvs.front());
  std::move(search->done)(std::move(first));
}

}  // namespace

void SetFirstBudget(const ServiceOptions& options, kv::Command* command) {
  if (MayReadMuch(command->operation)) SetBudget(options, kFirstBudgetBytes, command);
}

bool NeedsTurn(const kv::Command& command) {
  if (!command.is_trial || command.origin.user.empty()) return false;
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) return HasRange(*txn);
  const auto* remove = std::get_if<kv::DeleteRangeOp>(&command.operation);
  return remove != nullptr && !remove->keys.IsSingle();
}

void AwaitTurn(Core* core, kv::Command command, const Core::Delivery& delivery, ProposeDone done) {
  const uint64_t turns =
      command.budget_bytes == kFirstBudgetBytes ? kFirstBudgetTurns : kSecondBudgetTurns;
  const std::string slot =
      command.is_trial ? std::to_string(turns + core->GenerateId() % turns) : "full";
  const std::string turn = "write " + slot + " " + command.origin.user;
  core->shared().user_turns.Run(
      turn, core,
      [core, turn, command = std::move(command), delivery, done = std::move(done)]() mutable {
        ProposeInTurn(core, turn, std::move(command), delivery, std::move(done));
      });
}

ProposeDone RepeatIfOverBudget(Core* core, Payload trial, const Core::Delivery& delivery,
                               ProposeDone done) {
  return [core, trial = std::move(trial), delivery,
          done = std::move(done)](Result<node::Applied> applied) mutable {
    if (applied.ok() || applied.status() != StatusOf(kv::KvError::kOverBudget)) {
      return std::move(done)(std::move(applied));
    }
    kv::Command command;
    KEEL_CHECK(kv::DecodeCommand(trial.view(), &command)) << "an applied command is malformed";
    SetBudget(core->options(),
              command.budget_bytes < kSecondBudgetBytes ? kSecondBudgetBytes : UINT64_MAX,
              &command);
    AwaitTurn(core, std::move(command), delivery, std::move(done));
  };
}

std::string ReadTurnOf(const std::string& kind, const Caller& caller) {
  return kind + " " + (caller.origin.user.empty() ? caller.address : caller.origin.user);
}

void FindFirstKey(const CorePtr& core, const Caller& caller,
                  std::function<std::optional<kv::RangeRequest>()> make_request,
                  OnceCallback<Result<FirstKey>> done) {
  const std::string turn = ReadTurnOf("search", caller);
  auto start = [core, turn, origin = caller.origin, make_request = std::move(make_request),
                done = std::move(done)]() mutable {
    std::optional<kv::RangeRequest> request = make_request();
    if (!request.has_value()) return core->shared().user_turns.Leave(turn);
    const ViewPtr view = core->view();
    Status why = CheckCurrent(view);
    if (why.ok())
      why = StatusOf(view->auth().CheckKeys(origin, request->keys, kv::AuthState::Access::kRead));
    if (!why.ok()) core->shared().user_turns.Leave(turn);
    core->ToPool(
        [core, turn, view, why, request = *std::move(request), done = std::move(done)]() mutable {
          if (!why.ok()) return std::move(done)(why);
          ContinueSearch(std::unique_ptr<KeySearch>(
              new KeySearch{core, turn, view, std::move(request), std::move(done)}));
        });
  };
  core->shared().user_turns.Run(turn, core.get(), std::move(start));
}

}  // namespace keel::api
