#include "server/node/leases/key_expiry.h"

#include <variant>

namespace keel::node {

namespace {

// Keys that expire within this time share one entry of the log.
constexpr uint64_t kExpiryCheckEveryMs = 200;

}  // namespace

void KeyExpiry::RunPeriodicTasks(const Now& now) {
  if (is_proposing_ || now.monotonic_ms < next_check_ms_) return;
  next_check_ms_ = now.monotonic_ms + kExpiryCheckEveryMs;
  ProposeIfDue(now.cluster_ms);
}

void KeyExpiry::ProposeIfDue(uint64_t cluster_ms) {
  const std::optional<uint64_t> due_ms = options_.next_expiry_ms();
  is_proposing_ = due_ms.has_value() && *due_ms <= cluster_ms;
  if (!is_proposing_) return;
  options_.propose([this, cluster_ms](const ProposalOutcome& outcome) {
    is_proposing_ = false;
    // One entry deletes a limited number of keys, so the next one follows at once.
    const auto* applied = std::get_if<Applied>(&outcome);
    const auto* result =
        applied == nullptr ? nullptr : std::get_if<kv::DeleteRangeResult>(&applied->outcome.answer);
    if (result != nullptr && result->deleted > 0) ProposeIfDue(cluster_ms);
  });
}

}  // namespace keel::node
