#include "server/node/replacement.h"

#include <variant>

namespace keel::node {

void FenceReplacedCluster(Node* node, Executor* role, uint64_t successor, kv::Fence step) {
  constexpr uint64_t kRetryUs = 10'000;
  const auto go_on = [=](const ProposalOutcome& outcome) {
    const bool is_applied = std::holds_alternative<Applied>(outcome);
    if (is_applied && step == kv::Fence::kReadsAndWrites) return;
    role->PostAfter(kRetryUs, [=] {
      FenceReplacedCluster(node, role, successor, is_applied ? kv::Fence::kReadsAndWrites : step);
    });
  };
  node->Propose({.command = Payload::Of(kv::EncodeClusterCommand(kv::FenceOp{step, successor})),
                 .essential = true,
                 .done = go_on});
}

}  // namespace keel::node
