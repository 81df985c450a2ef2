#include "server/api/limits/write_budget.h"

#include <algorithm>
#include <variant>

#include "kv/command/txn.h"
#include "kv/table/table.h"
#include "server/api/limits/serial_tasks.h"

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
    if (const auto* query = std::get_if<kv::QueryOp>(&op)) return !query->range().IsSingle();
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

// A change parses its row up to three times: to read it, to merge into it, and for its old index
// entries. A row that the cache does not know gets only the trial.
uint64_t FindRowsCost(const kv::TxnOp& txn, kv::KeyCache* keys) {
  uint64_t size_bytes = 0;
  kv::ForEachOperation(txn, [&](const kv::RequestOp& op) {
    if (!std::holds_alternative<kv::UpdateOp>(op) && !std::holds_alternative<kv::SettleOp>(op))
      return;
    const auto head = keys->TryFind(keys->HashOf(kv::FindRowAccess(op)->keys.begin));
    if (head.has_value()) size_bytes += head->value_bytes;
  });
  return 3 * kv::kParseCostBytes * size_bytes;
}

void SetBudget(const RequestLimits& limits, uint64_t budget_bytes, kv::Command* command) {
  command->is_trial = budget_bytes < limits.txn_read_bytes_max;
  command->budget_bytes = std::min(budget_bytes, limits.txn_read_bytes_max);
  // A put reads one value at most, and is never refused for that.
  if (!command->is_trial && std::holds_alternative<kv::PutOp>(command->operation))
    command->budget_bytes = 0;
}

}  // namespace

void SetFirstBudget(const RequestLimits& limits, kv::KeyCache* keys, kv::Command* command) {
  if (!MayReadMuch(command->operation)) return;
  const auto* txn = std::get_if<kv::TxnOp>(&command->operation);
  const uint64_t rows_bytes = txn == nullptr ? 0 : FindRowsCost(*txn, keys);
  const bool is_full = SkipsTrials(command->operation) || rows_bytes > SerialTasks::kWholeTurn;
  SetBudget(limits, is_full ? UINT64_MAX : std::max(kFirstBudgetBytes, rows_bytes), command);
}

void SetNextBudget(const RequestLimits& limits, kv::Command* command) {
  SetBudget(limits, command->budget_bytes < kSecondBudgetBytes ? kSecondBudgetBytes : UINT64_MAX,
            command);
}

bool MayHaveHugeReply(const kv::Command& command) {
  return command.budget_bytes > kSecondBudgetBytes;
}

bool NeedsFirstTurn(const kv::Command& command) {
  if (SkipsTrials(command.operation) || command.budget_bytes > kFirstBudgetBytes) return true;
  if (!command.is_trial || command.origin.user.empty()) return false;
  // A user's many walks over ranges add up.
  if (const auto* txn = std::get_if<kv::TxnOp>(&command.operation)) return HasRange(*txn);
  const auto* remove = std::get_if<kv::DeleteRangeOp>(&command.operation);
  return remove != nullptr && !remove->keys.IsSingle();
}

WriteTurn ChooseWriteTurn(const kv::Command& command) {
  constexpr uint64_t kWhole = SerialTasks::kWholeTurn;
  const std::string& user = command.origin.user;
  if (!command.is_trial) return {"write full " + user, kWhole};
  if (command.budget_bytes == kFirstBudgetBytes)
    return {"write first " + user, kWhole / kFirstBudgetTurns};
  if (command.budget_bytes == kSecondBudgetBytes)
    return {"write second " + user, kWhole / kSecondBudgetTurns};
  // Huge rows must not hold up the others.
  return {(MayHaveHugeReply(command) ? "write huge " : "write rows ") + user, command.budget_bytes};
}

}  // namespace keel::server_api
