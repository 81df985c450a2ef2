// The actions of an operator: config changes, leadership transfers, compaction, settings and
// alarms.
#include <algorithm>
#include <memory>
#include <utility>

#include "tests/sim/node/nemesis.h"
#include "tests/support/raft/builders.h"

namespace keel::nodesim {

namespace {

constexpr size_t kVotersMax = 7;
constexpr size_t kMembersMax = 8;
constexpr size_t kOperatorSlotsMax = 18;
constexpr uint64_t kAlarmRetryUs = 100'000;

// The request is never forwarded, so that it cannot overtake an earlier one.
void ProposeCorruptAlarm(bool raise, node::Node* leader, node::ProposalDone done) {
  const kv::AlarmOp alarm{.raise = raise, .kind = kv::AlarmKind::kCorrupt};
  leader->Propose({.command = Payload::Of(kv::EncodeClusterCommand(alarm)),
                   .essential = true,
                   .leader_term = leader->core().term(),
                   .done = std::move(done)});
}

// The retention only grows beyond the profile's, so the archive's judge notices if the short first
// value ever counts.
kv::SettingsOp PickSettings(const ArchiveProfile& archive, uint64_t number) {
  const auto action = static_cast<kv::SettingAction>(number % 3);
  return {{{kv::Setting::kMaxKeyBytes, action, std::to_string(number)},
           {kv::Setting::kArchiveInterval, action, std::to_string(20 + number % 230) + "ms"},
           {kv::Setting::kArchiveRetention, kv::SettingAction::kSet,
            std::to_string(archive.retention_ms * (10 + number % 2) / 10) + "ms"},
           {kv::Setting::kArchiveRetention, kv::SettingAction::kSetFirst, "1ms"}}};
}

}  // namespace

bool Nemesis::ProposeChange(FaultKind kind, std::vector<raft::ConfigOp> ops) {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr || ops.empty() || is_over_) return false;
  node::MemberChange change{.ops = std::move(ops)};
  for (const raft::ConfigOp& op : change.ops) {
    if (op.kind != raft::ConfigOpKind::kAddLearner) continue;
    change.members.push_back({.id = op.id, .name = "m" + std::to_string(op.id.value())});
  }
  requested_change_ = kind;
  leader->member->node().ChangeMembers(std::move(change), [](const node::ProposalOutcome&) {});
  return true;
}

bool Nemesis::StartTransfer() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return false;
  const NodeId self = leader->member->id();
  const raft::Config& config = leader->member->node().core().config();
  if (config.VoterCount() < 2) return false;
  const NodeId target = prng_.OneIn(3) ? NodeId() : PickMember(config, true, self);
  leader->member->node().TransferLeadership(target, [](raft::TransferOutcome) {});
  return true;
}

// Returns a random member that is a voter, or that is none; NodeId() if there is no such member.
NodeId Nemesis::PickMember(const raft::Config& config, bool voters, NodeId besides) {
  std::vector<NodeId> fitting;
  for (const raft::Member& member : config.members()) {
    if (member.IsVoter() == voters && member.id != besides) fitting.push_back(member.id);
  }
  return fitting.empty() ? NodeId() : fitting[prng_.Below(fitting.size())];
}

// Returns a running member that belongs to no cluster yet; null if the cluster has reached its size
// limit.
Nemesis::MemberSlot* Nemesis::FindUnusedMember() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return nullptr;
  const raft::Config& config = leader->member->node().core().config();
  for (const NodeId id : spares_) {
    MemberSlot& slot = simulation_->SlotOf(id);
    const bool is_new = config.Find(id) == nullptr && !config.WasRemoved(id);
    if (!is_new || !slot.member->IsUp() || slot.is_retired || slot.has_lost_data) continue;
    if (slot.member->node().core().config().IsEmpty()) return &slot;
  }
  if (simulation_->slots().size() >= kOperatorSlotsMax) return nullptr;
  MemberSlot& slot = simulation_->AddJoiner();
  spares_.push_back(slot.member->id());
  return &slot;
}

// No voter may leave while another one is being repaired or has a wrong clock, because too few
// good ones might be left.
bool Nemesis::MayLoseVoter(const raft::Config& config) {
  return config.VoterCount() > 1 && AllMembersHaveTheirData() &&
         simulation_->now_us() >= clocks_right_from_us_;
}

bool Nemesis::StartAdd() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->member->node().core().config();
  if (config.members().size() >= kMembersMax) {
    const NodeId learner = PickMember(config, /*voters=*/false, NodeId());
    if (learner.IsNone()) return StartReplace();
    return ProposeChange(FaultKind::kRemove,
                         {{.kind = raft::ConfigOpKind::kRemove, .id = learner}});
  }
  MemberSlot* spare = FindUnusedMember();
  if (spare == nullptr) return false;
  const bool votes = config.VoterCount() < kVotersMax && prng_.Chance(2, 3);
  std::vector<raft::ConfigOp> ops = raft::AddVoter(spare->member->id());
  if (!votes) ops.pop_back();
  return ProposeChange(FaultKind::kAdd, std::move(ops));
}

bool Nemesis::StartPromote() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->member->node().core().config();
  const NodeId learner = PickMember(config, /*voters=*/false, NodeId());
  if (learner.IsNone() || config.VoterCount() >= kVotersMax) return false;
  // Do not promote a member that has lost data: the cluster could not count on its vote.
  if (simulation_->SlotOf(learner).has_lost_data) return false;
  return ProposeChange(FaultKind::kAdd, {{.kind = raft::ConfigOpKind::kPromote, .id = learner}});
}

bool Nemesis::StartRemove(bool leader) {
  MemberSlot* leads = simulation_->WorkingLeader();
  if (leads == nullptr) return false;
  const raft::Config& config = leads->member->node().core().config();
  if (!MayLoseVoter(config)) return false;
  const NodeId self = leads->member->id();
  const NodeId leaves = leader ? self : PickMember(config, !prng_.OneIn(3), self);
  if (leaves.IsNone()) return false;
  return ProposeChange(leader ? FaultKind::kRemoveLeader : FaultKind::kRemove,
                       {{.kind = raft::ConfigOpKind::kRemove, .id = leaves}});
}

bool Nemesis::StartReplace() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return false;
  const raft::Config& config = leader->member->node().core().config();
  if (!MayLoseVoter(config)) return false;
  const NodeId leaves = PickMember(config, /*voters=*/true, NodeId());
  MemberSlot* spare = FindUnusedMember();
  if (spare == nullptr || leaves.IsNone()) return false;
  return ProposeChange(FaultKind::kReplace, raft::ReplaceVoter(leaves, spare->member->id()));
}

// Compacts the history up to the oldest revision that a watch still needs, changes some settings,
// and lets the member rewrite its files.
bool Nemesis::StartCompact() {
  MemberSlot* slot = PickUp();
  const Revision floor = simulation_->watch_clients().Floor();
  if (slot == nullptr || floor <= RevisionHistory::kFirst.Next()) return false;
  const kv::KeepHistoryOp keep{.prefix = "bank/", .versions = 1 + floor.value() % 20};
  for (const kv::Operation& operation :
       {kv::Operation(keep),
        kv::Operation(PickSettings(simulation_->shared_archive().profile(), floor.value())),
        kv::Operation(kv::CompactOp{floor.Prev()})}) {
    simulation_->tracker().Propose(slot->member, {.operation = operation},
                                   [](const node::ProposalOutcome*) {});
  }
  node::Node& node = slot->member->node();
  node.RequestPurge(node.view()->applied(), [](const node::PurgeProgress&) {});
  Count(FaultKind::kCompact);
  return true;
}

bool Nemesis::StartAlarm() {
  MemberSlot* const leader = simulation_->Leader();
  if (leader == nullptr) return false;
  ProposeCorruptAlarm(true, &leader->member->node(), [](const node::ProposalOutcome&) {});
  Begin(FaultKind::kAlarm, [this] { LowerAlarm(std::make_shared<bool>(false)); });
  return true;
}

void Nemesis::MaybeHoldAlarm(uint64_t lasts_us) {
  MemberSlot* const leader = simulation_->WorkingLeader();
  if (leader == nullptr || prng_.OneIn(2)) return;
  ProposeCorruptAlarm(true, &leader->member->node(), [](const node::ProposalOutcome&) {});
  simulation_->RunFor(lasts_us);
  LowerAlarm(std::make_shared<bool>(false));
}

// Tries again and again until a leader has applied it.
void Nemesis::LowerAlarm(const std::shared_ptr<bool>& is_lowered) {
  if (*is_lowered) return;
  if (MemberSlot* const leader = simulation_->WorkingLeader()) {
    ProposeCorruptAlarm(false, &leader->member->node(),
                        [is_lowered](const node::ProposalOutcome& outcome) {
                          if (std::holds_alternative<node::Applied>(outcome)) *is_lowered = true;
                        });
  }
  simulation_->timeline().After(kAlarmRetryUs, [this, is_lowered] { LowerAlarm(is_lowered); });
}

}  // namespace keel::nodesim
