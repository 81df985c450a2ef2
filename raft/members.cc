// Changes the members: joint consensus, learners and automatic promotion (Raft §6; dissertation
// §4.2, §4.3).
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "raft/raft.h"

namespace keel::raft {

void Raft::OnChangeConfig(const ChangeConfig& change) {
  ConfigChangeResult result{
      .change = change.change, .refusal = CheckConfigChange(change), .term = term()};
  if (result.refusal == ConfigRefusal::kNone) {
    // A change without operations replaces only the driver's context.
    const bool words_only = change.ops.empty() && !change.context.empty();
    Config::Change next;
    if (words_only) {
      next.config = std::make_shared<const Config>(config());
    } else {
      next = config().Apply(change.ops, [this](NodeId learner) { return IsCaughtUp(learner); });
    }
    result.refusal = next.refusal;
    if (next.config != nullptr) {
      AppendConfig(next.config, change.context.view());
      result.index = log_.last().index;
    }
  }
  if (result.refusal != ConfigRefusal::kNone) {
    trace_("refuses to change the members: ", ToString(result.refusal));
  }
  out_->config_changes.push_back(result);
}

ConfigRefusal Raft::CheckMayChangeConfig() const {
  if (role_ != Role::kLeader) return ConfigRefusal::kNotLeader;
  if (transfer_.has_value()) return ConfigRefusal::kTransferring;
  if (config().IsJoint()) return ConfigRefusal::kChangePending;
  if (KEEL_MUTANT(kSingleServerUnsafe12)) return ConfigRefusal::kNone;
  // Before this leader has committed an entry of its own term, an unfinished change of an earlier
  // leader could still be committed instead of this one (Ongaro 2015).
  if (commit_ < term_start_) return ConfigRefusal::kNotReady;
  if (configs_.current_index() > commit_) return ConfigRefusal::kChangePending;
  return ConfigRefusal::kNone;
}

ConfigRefusal Raft::CheckConfigChange(const ChangeConfig& change) const {
  if (change.context.size() > options_.config_context_bytes_max) {
    return ConfigRefusal::kContextTooLarge;
  }
  return CheckMayChangeConfig();
}

void Raft::AppendConfig(const std::shared_ptr<const Config>& next, std::string_view context) {
  std::shared_ptr<const Config> config = next;
  if (config->IsJoint() && (KEEL_MUTANT(kDirectSwitch23) || KEEL_MUTANT(kSingleServerUnsafe12))) {
    config = config->LeaveJoint();
  }
  AppendOwn(EntryKind::kConfig, Payload::Of(config->Encode(context)));
  configs_.Append(log_.last().index, config);
  trace_("uses the config ", *config, " of entry ", log_.last().index);
  OnConfigAppended();
}

// Called when the leader's config changes: the leader replicates to exactly the members of the new
// config.
void Raft::OnConfigAppended() {
  std::vector<Progress> next;
  for (const Member& member : config().members()) {
    if (member.id == id()) continue;
    if (Progress* known = Peer(member.id); known != nullptr) {
      next.push_back(std::move(*known));
      continue;
    }
    next.push_back({.id = member.id,
                    .flow = {.next = log_.last().index.Next()},
                    .catch_up = {.target = log_.last().index, .began_at = now_}});
  }
  peers_ = std::move(next);
  commit_may_move_ = true;
  if (KEEL_MUTANT(kRemovedLeaderWedges20) && config().IsJoint() && !config().Find(id())->votes)
    resign_at_finish_ = true;
}

// Called when the config in force is committed. The leader then leaves a joint config, and a
// removed member stops.
void Raft::OnConfigCommitted() {
  if (role_ != Role::kLeader) {
    if (config().WasRemoved(id())) OnRemoved();
    return;
  }
  const Member* self = config().Find(id());
  const bool leaves = self == nullptr || !self->votes;
  if (config().IsJoint() && !(KEEL_MUTANT(kStepsDownInJoint19) && leaves)) {
    if (KEEL_MUTANT(kNoAutoLeave15)) return;
    if (KEEL_MUTANT(kRecoveredJoint18) && configs_.current_index() < term_start_) return;
    // A new leader also finishes a change that another leader began (etcd 12136, camunda 60086).
    AppendConfig(config().LeaveJoint(), {});
    return;
  }
  // The leader has completed its own removal and may step down only now (cockroach 105578).
  if (leaves) resign_at_finish_ = true;
}

bool Raft::IsCaughtUp(NodeId learner) const {
  if (KEEL_MUTANT(kPromotesLaggard24)) return true;
  const Progress* peer = Peer(learner);
  return peer != nullptr && peer->catch_up.is_done && peer->IsWhole() &&
         peer->status.state_health == StateHealth::kIntact &&
         peer->flow.state == FlowState::kReplicate &&
         now_ < peer->liveness.heard_at() + options_.election_timeout_ms &&
         peer->match >= commit_at_tick_;
}

void Raft::PromoteLearners() {
  if (CheckMayChangeConfig() != ConfigRefusal::kNone) return;
  std::vector<ConfigOp> ops;
  for (const Member& member : config().members()) {
    if (!member.promote_when_caught_up || !IsCaughtUp(member.id)) continue;
    ops.push_back({.kind = ConfigOpKind::kPromote, .id = member.id});
  }
  if (ops.empty()) return;
  const Config::Change next = config().Apply(ops, [](NodeId) { return true; });
  if (next.config != nullptr) AppendConfig(next.config, {});
}

}  // namespace keel::raft
