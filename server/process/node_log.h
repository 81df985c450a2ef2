// Writes the events of a member's node to the log, and counts those that /metrics shows.
//
// It belongs to the node role, and must outlive the node.
#pragma once

#include <vector>

#include "base/clock.h"
#include "base/log_throttle.h"
#include "server/config/config.h"
#include "server/log/debug_log.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"

namespace keel::server {

// Logs what opening the node has changed or found. `record` is from before that. Any thread may
// call it.
void LogOpenNode(const Config& config, const node::MemberRecord& record,
                 const node::NodeStatus& status);

class NodeLog {
 public:
  NodeLog(const Config& config, const Clock* clock) : config_(config), clock_(clock) {}
  NodeLog(const NodeLog&) = delete;
  NodeLog& operator=(const NodeLog&) = delete;

  // Sets those callbacks of `environment` that only observe.
  void Observe(node::Node::Environment* environment);
  // The lines of the debug level about steps, and those about the time, begin with this call.
  void SetNode(const node::Node* node) {
    node_ = node;
    time_checked_ = node->view()->applied();
  }

  [[nodiscard]] const metrics::CoreCounts& counts() const { return counts_; }

 private:
  void OnStep(const raft::Raft& core, const raft::Output& out);
  void NoteHeartbeats(const raft::Raft& core, const raft::Output& out);
  void LogLeader(const raft::Raft& core, NodeId leader) const;
  void LogHandover(const raft::Raft& core, const raft::Output& out);
  void LogTimeJump();
  void LogSlowApply(const node::AppliedBatch& batch);
  void LogDamagedValues(const std::vector<node::ValueName>& names);
  void LogRepairedValue(const node::ValueName& name);

  const Config& config_;
  const Clock* const clock_;
  const node::Node* node_ = nullptr;
  Index time_checked_;  // the jumps of the time up to this entry are in the log
  StepLog steps_;
  metrics::CoreCounts counts_;
  bool is_transfer_requested_ = false;
  LogThrottle slow_applies_logged_;
  LogThrottle damaged_values_logged_;
  LogThrottle repaired_values_logged_;
};

}  // namespace keel::server
