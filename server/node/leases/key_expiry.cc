#include "server/node/leases/key_expiry.h"

#include <variant>

namespace keel::node {

namespace {

// Keys that expire within this time share one entry of the log.
constexpr uint64_t kExpiryCheckEveryMs = 200;

}  // namespace

void KeyExpiry::RunPeriodicTasks(const kv::TimeStamp& now) {
  if (now.monotonic_ms < next_check_ms_) return;
  if (!is_stepping_) ProposeTableStep();
  if (is_proposing_) return;
  next_check_ms_ = now.monotonic_ms + kExpiryCheckEveryMs;
  if (IsKeyDue(now.time_ms) || HasTimeJumped(now)) Propose(now.time_ms);
}

void KeyExpiry::ProposeTableStep() {
  const auto view = options_.leader_view();
  is_stepping_ = view != nullptr && view->has_table_work();
  if (!is_stepping_) return;
  options_.propose(kv::TableOp{.action = kv::TableAction::kStep},
                   [this](const ProposalOutcome& outcome) {
                     is_stepping_ = false;
                     if (std::holds_alternative<Applied>(outcome)) ProposeTableStep();
                   });
}

bool KeyExpiry::IsKeyDue(uint64_t cluster_ms) const {
  const auto view = options_.leader_view();
  return view != nullptr && view->next_expiry_ms().value_or(UINT64_MAX) <= cluster_ms;
}

bool KeyExpiry::HasTimeJumped(const kv::TimeStamp& now) const {
  const auto view = options_.leader_view();
  return view != nullptr &&
         kv::LogClock(view->clock()).Advance(now).value_or(kv::TimeBreak()).is_jump;
}

void KeyExpiry::Propose(uint64_t cluster_ms) {
  is_proposing_ = true;
  options_.propose(kv::ExpireKeysOp(), [this, cluster_ms](const ProposalOutcome& outcome) {
    is_proposing_ = false;
    // One entry deletes a limited number of keys, so the next one follows at once.
    const auto* applied = std::get_if<Applied>(&outcome);
    const auto* result =
        applied == nullptr ? nullptr : std::get_if<kv::DeleteRangeResult>(&applied->outcome.answer);
    if (result != nullptr && result->deleted > 0 && IsKeyDue(cluster_ms)) Propose(cluster_ms);
  });
}

}  // namespace keel::node
