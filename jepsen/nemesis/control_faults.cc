// Faults that use commands of the cluster itself: the transfer of leadership.
#include "api/etcdserverpb/maintenance.pb.h"
#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kMoveTimeoutUs = 1'500'000;

// Other faults may prevent the transfer. Even then it can stop the writes for a while.
class Transfer final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const auto leader = arena->Leader();
    const std::vector<size_t> running = arena->cluster()->RunningNodes();
    if (!leader || running.size() < 2) return Effect::kNothing;
    size_t target = running[prng->Below(running.size())];
    if (target == *leader) target = running[running[0] == *leader ? 1 : 0];
    const uint64_t member = arena->MemberId(target);
    what_ = arena->cluster()->NameOf(*leader) + " to " + arena->cluster()->NameOf(target);
    if (member == 0) return Effect::kNothing;
    etcdserverpb::MoveLeaderRequest request;
    request.set_targetid(member);
    const auto answer = arena->SendRequest<etcdserverpb::MoveLeaderResponse>(
        {.node = *leader,
         .path = "/etcdserverpb.Maintenance/MoveLeader",
         .timeout_us = kMoveTimeoutUs,
         .metadata = {}},
        request);
    if (!answer.ok()) return Effect::kAttempted;
    return Effect::kConfirmed;  // the server replies when the new leader is elected
  }

  Status Stop(FaultContext* /*arena*/) override { return {}; }
};

}  // namespace

std::unique_ptr<Fault> MakeTransfer() { return std::make_unique<Transfer>(); }

}  // namespace keel::jepsen
