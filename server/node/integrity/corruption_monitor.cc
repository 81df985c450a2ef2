#include "server/node/integrity/corruption_monitor.h"

#include <algorithm>
#include <memory>
#include <string>

namespace keel::node {

void CorruptionMonitor::OnOwnHashes(std::vector<kv::ChainHash> hashes) {
  if (hashes.empty()) return;
  const ChainHashes message{std::move(hashes)};
  const NodeId self = options_.core->id();
  for (const raft::Member& member : options_.core->config().members()) {
    if (member.id != self) options_.transport->Send(member.id, Traffic::kBulk, message);
  }
  OnHashes(self, message);
}

void CorruptionMonitor::OnHashes(NodeId member, const ChainHashes& message) {
  for (const kv::ChainHash& chain : message.hashes) {
    switch (checker_.Note(member, chain, options_.core->config())) {
      case CorruptionChecker::CorruptionResult::kNone:
        break;
      case CorruptionChecker::CorruptionResult::kDiverged:
        // This member has answered from wrong data, and may have led. It must stop.
        return options_.on_failed(
            DataLoss("this member's data differs from the majority's since index " +
                     std::to_string(chain.index.value()) +
                     ": replace the member, as docs/reference/operations.md says"));
      case CorruptionChecker::CorruptionResult::kNoMajority:
        // Nobody knows which data is right. The alarm stops all writes until an operator has
        // decided.
        ProposeAlarm(
            {.raise = true, .kind = kv::AlarmKind::kCorrupt, .member = options_.core->id()},
            &is_raising_);
        break;
    }
  }
}

// A removed member cannot clear its alarms itself, so writes would go on failing. The leader
// proposes it as an entry of its own.
void CorruptionMonitor::OnAlarms(const kv::Alarms::Raised& raised) {
  if (raised.empty()) return;
  const raft::Raft& core = *options_.core;
  const std::shared_ptr<const raft::Config> config = core.configs().At(core.commit());
  const auto found = std::ranges::find_if(
      raised, [&config](const auto& alarm) { return config->WasRemoved(alarm.second); });
  if (found == raised.end()) return;
  // The next alarm follows when this change has been applied.
  ProposeAlarm({.raise = false, .kind = found->first, .member = found->second}, &is_clearing_);
}

// `is_proposed` is true from the proposal to its outcome. If the proposal fails, the next applied
// batch or the next comparison of the states repeats it.
void CorruptionMonitor::ProposeAlarm(const kv::AlarmOp& alarm, bool* is_proposed) {
  if (options_.core->role() != raft::Role::kLeader || std::exchange(*is_proposed, true)) return;
  options_.propose({.command = Payload::Of(kv::EncodeClusterCommand(alarm)),
                    .essential = true,
                    .leader_term = options_.core->term(),
                    .done = [is_proposed](const ProposalOutcome&) { *is_proposed = false; }});
}

}  // namespace keel::node
