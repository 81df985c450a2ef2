#include "server/api/limits/write_budget.h"

#include <algorithm>
#include <variant>

#include "kv/command/traits.h"
#include "kv/table/table.h"
#include "server/api/limits/serial_tasks.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kFirstBudgetBytes = uint64_t{64} << 10;
constexpr uint64_t kSecondBudgetBytes = uint64_t{2} << 20;
constexpr uint64_t kFirstBudgetTurns = 48;
constexpr uint64_t kSecondBudgetTurns = 4;

bool MayReadMuch(const kv::CommandTraits& command) {
  return command.txn != nullptr || kv::AnyPart(command, [](const kv::OpTraits& op) {
           return op.walks || op.returns_data || op.rewritten != kv::Rewritten::kNothing;
         });
}

// No budget limits the deleted keys that such a command passes, so a trial would not be cheap.
bool SkipsTrials(const kv::CommandTraits& command) {
  return kv::AnyPart(command, &kv::OpTraits::WalksOldRevision);
}

// A change parses its row up to three times: to read it, to merge into it, and for its old index
// entries. A row that the cache does not know gets only the trial.
uint64_t FindRowsCost(const kv::CommandTraits& command, kv::KeyCache* keys) {
  uint64_t size_bytes = 0;
  kv::ForEachPart(command, [&](const kv::OpTraits& part) {
    if (!part.parses_row) return;
    const auto head = keys->TryFind(keys->HashOf(part.keys.ToRange().begin));
    if (head.has_value()) size_bytes += head->value_bytes;
  });
  return 3 * kv::kParseCostBytes * size_bytes;
}

// The trial of so many inserts would nearly always fail, and only after most of their work. Each
// gets enough for a unique index and several others.
uint64_t FindInsertsCost(const kv::CommandTraits& command) {
  constexpr uint64_t kTrialInsertsMax = 400;
  uint64_t inserts = 0;
  kv::ForEachPart(command, [&inserts](const kv::OpTraits& part) {
    if (part.keys.IsInTable() && !part.value.empty()) ++inserts;
  });
  return inserts > kTrialInsertsMax ? inserts * 2 * kv::kSearchCostBytes : 0;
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
  const kv::CommandTraits traits = kv::TraitsOfCommand(command->operation);
  if (!MayReadMuch(traits)) return;
  const uint64_t rows_bytes = FindRowsCost(traits, keys) + FindInsertsCost(traits);
  const bool is_full = SkipsTrials(traits) || rows_bytes > SerialTasks::kWholeTurn;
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
  const kv::CommandTraits traits = kv::TraitsOfCommand(command.operation);
  if (SkipsTrials(traits) || command.budget_bytes > kFirstBudgetBytes) return true;
  // A user's many walks over ranges add up.
  return command.is_trial && !command.origin.user.empty() &&
         kv::AnyPart(traits, &kv::OpTraits::walks);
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
