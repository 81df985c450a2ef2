// Exchanges chain hashes with the other members, and acts when CorruptionChecker finds that their
// data differ: this member stops if it is in the minority, and the leader raises the CORRUPT alarm
// if there is no majority. The leader also clears the alarms of members that were removed.
//
// The node owns the monitor, and it belongs to the node role.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "base/status.h"
#include "kv/command/command.h"
#include "kv/store/alarms.h"
#include "raft/raft.h"
#include "server/node/integrity/corruption_checker.h"
#include "server/node/messages/proposal.h"
#include "server/node/messages/transport.h"

namespace keel::node {

class CorruptionMonitor {
 public:
  struct Options {
    const raft::Raft* core = nullptr;
    Transport* transport = nullptr;
    std::function<void(Proposal)> propose;
    std::function<void(const Status&)> on_failed;  // final: the member must stop
  };
  explicit CorruptionMonitor(Options options)
      : options_(std::move(options)), checker_(options_.core->id()) {}

  // Called with the hashes that this member has computed while it applied entries.
  void OnOwnHashes(std::vector<kv::ChainHash> hashes);
  void OnHashes(NodeId member, const ChainHashes& message);
  // Called with the alarms that are raised after each batch of applied entries.
  void OnAlarms(const kv::Alarms::Raised& raised);
  // Must be called when a snapshot has replaced this member's state.
  void OnStateReplaced() { checker_.ForgetOwn(); }

 private:
  void ProposeAlarm(const kv::AlarmOp& alarm, bool* is_proposed);

  const Options options_;
  CorruptionChecker checker_;
  // Whether this member has proposed such a change and does not know its outcome yet.
  bool is_raising_ = false;
  bool is_clearing_ = false;
};

}  // namespace keel::node
