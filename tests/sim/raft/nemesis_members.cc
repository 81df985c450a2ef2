// The part of the nemesis that acts as an operator: it adds, removes and changes members, and
// transfers leadership.
#include <algorithm>
#include <utility>

#include "tests/sim/raft/nemesis.h"
#include "tests/support/raft/builders.h"

namespace keel::sim {

namespace {

constexpr size_t kVotersMax = 7;
constexpr size_t kMembersMax = 10;
constexpr size_t kHostsMax = 28;  // the remaining slots are reserved for replacing wiped members

}  // namespace

// Sends a config change to the leader. Returns true if the leader accepts it.
bool Nemesis::ProposeChange(FaultKind kind, std::vector<raft::ConfigOp> ops) {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  changes_.push_back(kind);
  accepted_ = false;
  leader->Change(changes_.size(), std::move(ops));
  return accepted_;
}

void Nemesis::OnChanged(const raft::ConfigChangeResult& result) {
  if (result.refusal != raft::ConfigRefusal::kNone) return;
  accepted_ = true;
  Count(changes_[result.change - 1]);
}

void Nemesis::OnTransferred(const raft::TransferResult& result) {
  if (result.outcome != raft::TransferOutcome::kStarted) return;
  accepted_ = true;
  Count(FaultKind::kTransfer);
}

bool Nemesis::StartTransfer() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  const NodeId target =
      prng_.OneIn(3) ? NodeId() : PickMember(leader->core().config(), true, leader->id());
  accepted_ = false;
  leader->Transfer(target);
  return accepted_;
}

// Returns a random voter or non-voter other than `besides`, or no id if there is none.
NodeId Nemesis::PickMember(const raft::Config& config, bool voters, NodeId besides) {
  std::vector<NodeId> fitting;
  for (const raft::Member& member : config.members()) {
    if (member.IsVoter() == voters && member.id != besides) fitting.push_back(member.id);
  }
  return fitting.empty() ? NodeId() : fitting[prng_.Below(fitting.size())];
}

// Returns a running host that is not a member yet, or null if there is no free slot.
Host* Nemesis::Spare() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return nullptr;
  const raft::Config& config = leader->core().config();
  for (const Slot slot : spares_) {
    Host& host = world_->HostAt(slot);
    const bool is_new = config.Find(host.id()) == nullptr && !config.WasRemoved(host.id());
    if (is_new && host.IsUp() && host.core().config().IsEmpty()) return &host;
  }
  if (world_->hosts().size() >= (is_over_ ? kSlotsMax : kHostsMax)) return nullptr;
  Host& host = world_->AddJoiner();
  spares_.push_back(host.slot());
  return &host;
}

bool Nemesis::StartAdd() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->core().config();
  const auto& tombstones = config.tombstones();
  if (!tombstones.empty() && prng_.OneIn(6)) {
    // The id belongs to a removed member, so the leader must refuse it.
    const NodeId retired = tombstones[prng_.Below(tombstones.size())];
    (void)ProposeChange(FaultKind::kAdd, raft::AddVoter(retired));
    return false;
  }
  if (config.members().size() >= kMembersMax) return false;
  Host* const spare = Spare();
  if (spare == nullptr) return false;
  const bool votes = config.VoterCount() < kVotersMax && prng_.Chance(2, 3);
  const uint64_t priority = world_->profile().priorities ? prng_.Between(1, 4) : 1;
  std::vector<raft::ConfigOp> ops = raft::AddVoter(spare->id(), static_cast<uint32_t>(priority));
  if (!votes) ops.pop_back();
  const NodeId learner = PickMember(config, /*voters=*/false, NodeId());
  if (!learner.IsNone() && prng_.OneIn(4)) {
    ops.push_back({.kind = raft::ConfigOpKind::kRemove, .id = learner});
  }
  return ProposeChange(FaultKind::kAdd, std::move(ops));
}

// No voter may leave while another has lost data, because the remaining copies might be too few.
bool Nemesis::MayLoseVoter(const raft::Config& config) {
  return config.VoterCount() > 1 && UnwholeVoters(config) == 0;
}

bool Nemesis::StartPromote() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->core().config();
  const NodeId learner = PickMember(config, /*voters=*/false, NodeId());
  if (learner.IsNone() || config.VoterCount() >= kVotersMax) return false;
  std::vector<raft::ConfigOp> ops{{.kind = raft::ConfigOpKind::kPromote, .id = learner}};
  // Sometimes a voter leaves in the same change.
  if (prng_.OneIn(2) && MayLoseVoter(config)) {
    const NodeId voter = PickMember(config, /*voters=*/true, NodeId());
    ops.push_back({.kind = raft::ConfigOpKind::kRemove, .id = voter});
  }
  return ProposeChange(FaultKind::kAdd, std::move(ops));
}

bool Nemesis::StartRemove(bool leader) {
  Host* const contacted = world_->Leader();
  if (contacted == nullptr) return false;
  const raft::Config& config = contacted->core().config();
  NodeId leaves = contacted->id();
  if (!leader) {
    const bool voters = MayLoseVoter(config) && prng_.OneIn(2);
    leaves = PickMember(config, voters, contacted->id());
  } else if (!MayLoseVoter(config)) {
    return false;
  }
  if (leaves.IsNone()) return false;
  std::vector<raft::ConfigOp> ops{{.kind = raft::ConfigOpKind::kRemove, .id = leaves}};
  // Sometimes two voters leave in the same change.
  const NodeId also = PickMember(config, /*voters=*/true, leaves);
  if (prng_.OneIn(4) && MayLoseVoter(config) && config.VoterCount() > 3 && !also.IsNone()) {
    ops.push_back({.kind = raft::ConfigOpKind::kRemove, .id = also});
  }
  return ProposeChange(leader ? FaultKind::kRemoveLeader : FaultKind::kRemove, std::move(ops));
}

bool Nemesis::StartReplace() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->core().config();
  if (config.members().size() >= kMembersMax) return false;
  const NodeId leaves = PickMember(config, MayLoseVoter(config) && prng_.Chance(3, 4), NodeId());
  Host* const spare = Spare();
  if (leaves.IsNone() || spare == nullptr) return false;
  if (!config.IsVoter(leaves) && config.VoterCount() >= kVotersMax) return false;
  return ProposeChange(FaultKind::kReplace, raft::ReplaceVoter(leaves, spare->id()));
}

bool Nemesis::StartPriority() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->core().config();
  const NodeId whom = PickMember(config, /*voters=*/true, NodeId());
  if (whom.IsNone()) return false;
  const auto priority = static_cast<uint32_t>(prng_.Below(5));
  return ProposeChange(
      FaultKind::kPriority,
      {{.kind = raft::ConfigOpKind::kSetPriority, .id = whom, .priority = priority}});
}

bool Nemesis::ReplaceWiped() {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return true;
  const raft::Config& config = leader->core().config();
  bool any = false;
  for (const raft::Member& member : config.members()) {
    if (!world_->HostOf(member.id).disk().is_wiped()) continue;
    any = true;
    if (config.IsJoint()) continue;
    Host* const spare = Spare();
    if (spare == nullptr) continue;
    (void)ProposeChange(FaultKind::kReplace, raft::ReplaceVoter(member.id, spare->id()));
    return true;
  }
  return any;
}

}  // namespace keel::sim
