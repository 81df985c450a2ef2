#include "server/api/limits/write_budget.h"

#include <algorithm>
#include <variant>

#include "kv/command/txn.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kFirstBudgetBytes = uint64_t{64} << 10;
constexpr uint64_t kSecondBudgetBytes = uint64_t{2} << 20;
constexpr uint64_t kFirstBudgetTurns = 48;
constexpr uint64_t kSecondBudgetTurns = 4;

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

// No budget limits the deleted keys that such a command passes, so a trial would not be cheap.
bool SkipsTrials(const kv::Operation& operation) {
  const auto* txn = std::get_if<kv::TxnOp>(&operation);
  return txn != nullptr && kv::HasRangeAtRevision(*txn);
}

void SetBudget(const RequestLimits& limits, uint64_t budget_bytes, kv::Command* command) {
  command->is_trial = budget_bytes < limits.txn_read_bytes_max;
  command->budget_bytes = std::min(budget_bytes, limits.txn_read_bytes_max);
  // A put reads one value at most, and is never refused for that.
  if (!command->is_trial && std::holds_alternative<kv::PutOp>(command->operation))
    command->budget_bytes = 0;
}

}  // namespace

void SetFirstBudget(const RequestLimits& limits, kv::Command* command) {
  if (!MayReadMuch(command->operation)) return;
  SetBudget(limits, SkipsTrials(command->operation) ? UINT64_MAX : kFirstBudgetBytes, command);
}

void SetNextBudget(const RequestLimits& limits, kv::Command* command) {
  SetBudget(limits, command->budget_bytes < kSecondBudgetBytes ? kSecondBudgetBytes : UINT64_MAX,
            command);
}

bool MayHaveHugeReply(const kv::Command& command) {
  return command.budget_bytes > kSecondBudgetBytes;
}

bool NeedsFirstTurn(const kv::Command& command) {
  if (SkipsTrials(command.operation)) return true;
  if (!command.is_trial || command.origin.user.empty()) return false;
  // A user's many walks over ranges add up.
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) return HasRange(*txn);
  const auto* remove = std::get_if<kv::DeleteRangeOp>(&command.operation);
  return remove != nullptr && !remove->keys.IsSingle();
}

std::string ChooseWriteTurn(const kv::Command& command, uint64_t random) {
  const uint64_t turns =
      command.budget_bytes == kFirstBudgetBytes ? kFirstBudgetTurns : kSecondBudgetTurns;
  const std::string slot = command.is_trial ? std::to_string(turns + random % turns) : "full";
  return "write " + slot + " " + command.origin.user;
}

}  // namespace keel::server_api
