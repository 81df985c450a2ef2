#include "server/process/node_log.h"

#include <algorithm>
#include <optional>
#include <string>
#include <variant>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/timestamp.h"
#include "server/log/log.h"
#include "server/log/recovery_log.h"

namespace keel::server {

void LogOpenNode(const Config& config, const node::MemberRecord& record,
                 const node::NodeStatus& status) {
  if (status.cluster_id != record.cluster_id) {
    KEEL_LOG(kWarning, "new_cluster")
        .Id("cluster", status.cluster_id)
        .Id("previous", record.cluster_id)
        .Text("reason", "--force-new-cluster has removed all other members");
  } else if (config.repairs.force_new_cluster) {
    KEEL_LOG(kWarning, "flag_note")
        .Text("note",
              "--force-new-cluster has changed nothing, because the last start had it too, or this "
              "member is new or the only one. If the majority is lost again, delete " +
                  config.data_dir + "/forced and restart");
  }
  LogDamagedMember(status);
  if (config.repairs.void_entry.has_value() &&
      std::ranges::count(record.voided, *config.repairs.void_entry) == 0) {
    LogVoidRequested(*config.repairs.void_entry);
  }
}

void NodeLog::Observe(node::Node::Environment* environment) {
  environment->on_log_read = [this](const wal::RecoveryReport& report) {
    if (!report.skipped.empty()) ++counts_.repairs;
    LogDamagedRecords(report);
  };
  environment->on_voided = LogVoided;
  environment->on_store_damage = [this](const Status& damage) {
    if (damage.ok()) ++counts_.repairs;
    LogStoreDamage(damage);
  };
  if (IsLogged(LogLevel::kDebug)) environment->on_inputs = LogReceivedVotes;
  environment->on_step = [this](const auto& core, const auto& out) { OnStep(core, out); };
  environment->on_slow_apply = [this](const auto& batch) { LogSlowApply(batch); };
  environment->on_value_damaged = [this](const auto& names) { LogDamagedValues(names); };
  environment->on_value_repaired = [this](const auto& name) { LogRepairedValue(name); };
}

void NodeLog::OnStep(const raft::Raft& core, const raft::Output& out) {
  if (IsLogged(LogLevel::kDebug) && node_ != nullptr) {
    steps_.OnStep(core, out, node_->view()->compacted());
  }
  const NodeId leader = core.role() == raft::Role::kLeader ? core.id() : core.leader();
  if (leader != counts_.leader) LogLeader(core, leader);
  counts_.OnStep(leader, core.term());
  NoteHeartbeats(core, out);
  LogHandover(core, out);
  for (const raft::Notice& notice : out.notices) {
    if (notice.kind == raft::NoticeKind::kHealed) ++counts_.repairs;
  }
  if (node_ != nullptr && core.applied() > time_checked_) LogTimeJump();
  if (!out.persist.snapshot.has_value()) return;
  ++counts_.snapshots;
  KEEL_LOG(kInfo, "snapshot_received")
      .Number("index", out.persist.snapshot->last.index)
      .Number("term", out.persist.snapshot->last.term);
}

void NodeLog::NoteHeartbeats(const raft::Raft& core, const raft::Output& out) {
  if (core.role() != raft::Role::kLeader) return counts_.OnNoHeartbeats();
  const bool beats =
      std::any_of(out.send_now.begin(), out.send_now.end(), [](const raft::Message& message) {
        return std::holds_alternative<raft::HeartbeatRequest>(message.body);
      });
  if (beats) counts_.OnHeartbeat(clock_->MonotonicMs(), config_.heartbeat_ms);
}

// `msg` contains etcd's message, for which people and scripts search.
void NodeLog::LogLeader(const raft::Raft& core, NodeId leader) const {
  const Term term = core.term();
  const std::string self = "raft.node: " + HexNumber(core.id().value());
  const std::string at_term = " at term " + std::to_string(term.value());
  const std::string before = HexNumber(counts_.leader.value());
  if (leader.IsNone()) {
    KEEL_LOG(kWarning, "leader_lost")
        .Word("leader", before)
        .Number("term", term)
        .Text("msg", self + " lost leader " + before + at_term);
    return;
  }
  const std::string now = HexNumber(leader.value());
  const std::string change = counts_.leader.IsNone()
                                 ? " elected leader " + now
                                 : " changed leader from " + before + " to " + now;
  LogEvent event("leader");
  event.Word("leader", now).Number("term", term);
  if (leader == core.id()) event.Bool("self", true);
  KEEL_LOG(kInfo, event).Text("msg", self + change + at_term);
}

// A leader starts a transfer without a request only to a fitter member.
void NodeLog::LogHandover(const raft::Raft& core, const raft::Output& out) {
  if (core.role() != raft::Role::kLeader) {
    is_transfer_requested_ = false;
    return;
  }
  for (const raft::TransferResult& result : out.transfers) {
    if (result.outcome == raft::TransferOutcome::kStarted) is_transfer_requested_ = true;
    if (result.outcome == raft::TransferOutcome::kTimedOut) is_transfer_requested_ = false;
  }
  for (const raft::Message& message : out.send_now) {
    if (is_transfer_requested_ || !std::holds_alternative<raft::TimeoutNow>(message.body)) continue;
    KEEL_LOG(kInfo, "leader_handover")
        .Id("to", message.to)
        .Text("reason", core.IsStateIntact() ? "that member has a higher --leader-priority, or "
                                               "this one has a low disk or cannot write the archive"
                                             : "this member's store is damaged");
  }
}

void NodeLog::LogTimeJump() {
  const auto view = node_->view();
  const Index checked = time_checked_;
  time_checked_ = view->applied();
  const kv::TimeBreak* const jump = view->time_jumps().NewestJump();
  if (jump == nullptr || jump->index < checked) return;
  KEEL_LOG(kWarning, "clock_jumped")
      .Text("msg", "the cluster's time has jumped: see docs/reference/recovery.md")
      .Word("from", FormatTimestamp(jump->before_ms + jump->measured_ms))
      .Word("to", FormatTimestamp(jump->after_ms))
      .Number("revision", jump->revision);
}

void NodeLog::LogSlowApply(const node::AppliedBatch& batch) {
  const std::optional<uint64_t> left_out = slow_applies_logged_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "slow_apply")
      .Text("msg", "apply request took too long")
      .Word("took", std::to_string(batch.took_us / 1'000) + "ms")
      .Word("expected-duration", std::to_string(config_.slow_apply_ms) + "ms")
      .Number("entries", batch.entries)
      .Number("omitted", *left_out);
}

void NodeLog::LogDamagedValues(const std::vector<node::ValueName>& names) {
  const std::optional<uint64_t> left_out = damaged_values_logged_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kError, "value_damaged")
      .Text("key", ToPrintable(names.front().key, 256))
      .Number("revision", names.front().mod)
      .Number("values", names.size())
      .Number("omitted", *left_out)
      .Text("reason", "this member asks its peers for a copy; check its disk");
}

void NodeLog::LogRepairedValue(const node::ValueName& name) {
  ++counts_.repairs;
  const std::optional<uint64_t> left_out = repaired_values_logged_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "value_repaired")
      .Text("key", ToPrintable(name.key, 256))
      .Number("revision", name.mod)
      .Number("omitted", *left_out);
}

}  // namespace keel::server
