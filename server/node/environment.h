// The interfaces through which a node reaches the world, and the callbacks that report its events.
// All of them outlive the node.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "raft/raft.h"
#include "server/node/apply/apply_loop.h"
#include "server/node/integrity/value_repair.h"
#include "server/node/member_recovery.h"
#include "server/node/members/membership_manager.h"
#include "server/node/messages/transport.h"

namespace keel::node {

struct NodeEnvironment {
  const Clock* clock = nullptr;
  Roles roles;
  FileSystem* files = nullptr;
  EngineStorage* states = nullptr;
  Transport* transport = nullptr;
  std::shared_ptr<ApplyMarker> apply_marker;  // may be null
  // Node::Open() calls this before it changes the log. May be null.
  std::function<void(const wal::RecoveryReport&)> on_log_read;
  // Node::Open() calls this before it forces a new cluster. An error refuses that. May be null.
  std::function<Status(const ConfigAndMembers&)> check_cluster_is_lost;
  // Node::Open() calls this if the store must come from the archive. May be null.
  std::function<Status(const StoreRebuild&)> rebuild_store;
  // Called on a leader's node role. Returns whether a rebuild is likely to succeed. May be null.
  std::function<bool()> is_archive_complete;
  // Called on the node role when an entry has become void and that is durable. May be null.
  std::function<void(const raft::Position&)> on_voided;
  // Called on the node role. The member cannot continue until it is restarted.
  std::function<void(Status)> on_failed;
  // Called on the node role. The cluster has removed this member, or another member must be
  // replaced.
  std::function<void(const raft::Notice&)> on_notice;
  // Called on the node role, at the start and after each change, with the committed config and
  // the addresses of all members in the log, whether their entries are committed or not.
  std::function<void(std::shared_ptr<const Membership>, std::shared_ptr<const raft::Config>)>
      on_members;
  // Called on the node role when a batch of entries took NodeOptions::slow_apply_ms or longer.
  // May be null.
  std::function<void(const AppliedBatch&)> on_slow_apply;
  // Called on the node role when reads have found damaged values, and when one is repaired. Both
  // may be null.
  std::function<void(const std::vector<ValueName>&)> on_value_damaged;
  std::function<void(const ValueName&)> on_value_repaired;
  // Called on the node role with the damage of the store, and with OK once a new store has
  // replaced it. May be null.
  std::function<void(const Status&)> on_store_damage;
  raft::TraceSink* trace_sink = nullptr;
  // Called on the node role, for observers: with the inputs before each step, with the
  // output after it, and with the id of the newest durable write, before messages that waited for
  // it are sent. Each may be null.
  std::function<void(const raft::Raft&, std::span<const raft::Input>)> on_inputs;
  std::function<void(const raft::Raft&, const raft::Output&)> on_step;
  std::function<void(const raft::Raft&, raft::PersistId)> on_persisted;
};

}  // namespace keel::node
