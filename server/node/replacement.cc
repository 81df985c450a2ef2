#include "server/node/replacement.h"

#include <algorithm>
#include <memory>
#include <variant>

namespace keel::node {

bool ReplacementProof::IsRejectedIn(const kv::ReadView& view) const {
  return std::ranges::any_of(
      view.rejected(), [this](uint64_t id) { return id == successor || ancestors.contains(id); });
}

// Other members may be at the same work, so the state says which step comes next.
void FenceReplacedCluster(Node* node, Executor* role, const ReplacementProof& proof) {
  constexpr uint64_t kRetryUs = 10'000;
  const auto again = [=] {
    role->PostAfter(kRetryUs, [=] { FenceReplacedCluster(node, role, proof); });
  };
  node->Read([=](const ReadOutcome& read, const ReadTimes& /*times*/) {
    if (std::holds_alternative<raft::ReadRefusal>(read)) return again();
    const kv::ReadView& view = *std::get<std::shared_ptr<const kv::ReadView>>(read);
    if (!proof.still_holds() || proof.IsRejectedIn(view)) return proof.done(false);
    kv::FenceOp step{kv::Fence::kWrites, proof.successor, proof.successor_urls};
    if (view.fence() != kv::Fence::kNone) {
      // The second step of a switchover is up to keelctl.
      if (view.fence() == kv::Fence::kReadsAndWrites || view.replaced_by() == 0)
        return proof.done(true);
      step.fence = kv::Fence::kReadsAndWrites;
      step.target_id = view.replaced_by();
    }
    node->Propose({.command = Payload::Of(kv::EncodeClusterCommand(step)),
                   .essential = true,
                   .done = [again](const ProposalOutcome&) { again(); }});
  });
}

}  // namespace keel::node
