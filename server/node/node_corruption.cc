// Compares this member's state with the others', and proposes alarms as the leader.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "kv/mvcc/command.h"
#include "server/node/node.h"

namespace keel::node {

void Node::BroadcastChainHashes(std::vector<kv::ChainHash> hashes) {
  if (shutdown_.is_closed()) return;
  const ChainHashes message{std::move(hashes)};
  for (const raft::Member& member : core_->config().members()) {
    if (member.id != core_->id()) environment_.transport->Send(member.id, Lane::kBulk, message);
  }
  OnChainHashes(core_->id(), message);
}

void Node::OnChainHashes(NodeId member, const ChainHashes& message) {
  for (const kv::ChainHash& chain : message.hashes) {
    switch (corruption_checker_.Note(member, chain, core_->config())) {
      case CorruptionChecker::CorruptionResult::kNone:
        break;
      case CorruptionChecker::CorruptionResult::kDiverged:
        // This member has answered from wrong data, and may have led. It must stop.
        return OnFailed(DataLoss("this member's data differs from the majority's since index " +
                                 std::to_string(chain.index.value()) +
                                 ": replace the member, as docs/operations.md says"));
      case CorruptionChecker::CorruptionResult::kNoMajority:
        RaiseCorrupt();
        break;
    }
  }
}

// No majority agrees, so nobody knows which data is right. The CORRUPT alarm stops all writes until
// an operator has decided.
void Node::RaiseCorrupt() {
  ProposeAlarm({.raise = true, .kind = kv::AlarmKind::kCorrupt, .member = core_->id()},
               &corrupt_alarm_proposed_);
}

// A removed member cannot clear its alarms itself, so writes would go on failing. The leader
// proposes it as an entry of its own.
void Node::ClearAlarmsOfRemoved(const kv::Alarms::Raised& raised) {
  if (raised.empty()) return;
  const std::shared_ptr<const raft::Config> config = core_->configs().At(core_->commit());
  const auto found = std::ranges::find_if(
      raised, [&config](const auto& alarm) { return config->WasRemoved(alarm.second); });
  if (found == raised.end()) return;
  // The next alarm follows when this change has been applied.
  ProposeAlarm({.raise = false, .kind = found->first, .member = found->second},
               &alarm_removal_proposed_);
}

// `is_proposed` is true from the proposal to its outcome. If the proposal fails, the next applied
// batch or the next comparison of the states repeats it.
void Node::ProposeAlarm(const kv::AlarmOp& alarm, bool* is_proposed) {
  if (core_->role() != raft::Role::kLeader || std::exchange(*is_proposed, true)) return;
  PendingProposals::Proposal proposal{
      .command = Payload::Of(kv::EncodeClusterCommand(alarm)),
      .essential = true,
      .leader_term = core().term(),
      .done = [is_proposed](const ProposalOutcome&) { *is_proposed = false; }};
  TakeProposals({&proposal, 1});
}

}  // namespace keel::node
