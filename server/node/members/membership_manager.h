// Changes the members of the cluster, and knows their names and addresses.
//
// The leader checks a change and proposes it as a config entry. Another member forwards it to the
// leader, once. Each change gets exactly one outcome. Raising the cluster version is such a change.
//
// Clients see the membership that has been applied. But a config counts as soon as it is in the
// log, so the transport also gets the addresses in entries that are not applied yet. The manager
// belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "raft/raft.h"
#include "server/node/members/membership.h"
#include "server/node/members/reconfig_rules.h"
#include "server/node/messages/outcome.h"
#include "server/node/messages/peer_message.h"
#include "server/node/messages/transport.h"

namespace keel::node {

struct MemberChange {
  std::vector<raft::ConfigOp> ops;  // if empty, only names and addresses change
  // New or changed names and addresses. A change without peer URLs keeps the member's own, and one
  // without a name changes only the peer URLs of a member that has started.
  std::vector<MemberInfo> members;
  // If true, the change is refused with kIdUsedBefore if one of `members` already has a name. A
  // new member claims its id in this way when it first reports its name.
  bool claims = false;
  // Raises the cluster version by one to this, unless the cluster has reached it already.
  uint32_t version = 0;
};

class MembershipManager {
 public:
  struct Options {
    raft::BootId boot;
    ProgramVersion program_version;
    ReconfigRules rules;
    const raft::Raft* core = nullptr;
    Transport* transport = nullptr;
    std::function<void(raft::ChangeConfig)> propose;  // must not call back into this class
    // Called by Publish(). May be null.
    std::function<void(std::shared_ptr<const Membership>, std::shared_ptr<const raft::Config>)>
        on_members;
  };
  explicit MembershipManager(Options options) : options_(std::move(options)) {}

  [[nodiscard]] const std::shared_ptr<const Membership>& membership() const { return membership_; }
  // Takes the names and addresses from a config entry, if it contains any. They are at least as new
  // as the log entry `known`.
  void Update(const std::string& config_entry, Index known);
  // Notes entries that have been added to the log. They replace all from their first index on.
  void OnAppended(std::span<const raft::Entry> entries);
  void OnLogCleared();
  // Calls on_members if the addresses or the committed config have changed since the last call.
  void Publish();
  // The cluster version at the end of the log. Entries after an upgrade are committed only if the
  // upgrade is, so the leader may use the new version at once.
  [[nodiscard]] uint32_t newest_version() const;
  // The last entry that is known to be committed. After a restart it can be above the core's commit
  // index, because a leader appends a config only when the previous one is committed.
  [[nodiscard]] Index KnownCommit() const;

  // Notes the newest cluster version that the running process of a peer supports.
  void SetVersionMax(NodeId peer, uint32_t version) { versions_max_[peer] = version; }
  // The peer may come back with another version of Keel.
  void ForgetVersionMax(NodeId peer) { versions_max_.erase(peer); }

  void Change(MemberChange change, ProposalDone done);
  void OnRequest(NodeId from, const MemberChangeRequest& request);
  void OnReply(const MemberChangeReply& reply);
  void OnResult(const raft::ConfigChangeResult& result);
  // Ends the changes that were forwarded to `leader`. Their outcome is unknown.
  void OnLeaderLost(NodeId leader, UnknownReason reason);
  // Ends the changes whose index has been applied. The node calls it periodically.
  void Settle();

  // Refuses all further changes.
  void StopAccepting() { accepts_ = false; }
  // Ends all running changes.
  void Shutdown();

 private:
  struct RunningChange {  // a change that this member has proposed as the leader
    ProposalDone done;
    raft::Position position;
  };
  struct ForwardedChange {
    NodeId leader;
    ProposalDone done;
  };

  [[nodiscard]] bool IsLeader() const { return options_.core->role() == raft::Role::kLeader; }
  [[nodiscard]] bool IsHealthy(NodeId member) const;
  [[nodiscard]] bool AllSupport(uint32_t version) const;
  [[nodiscard]] Membership AllAddresses() const;
  void Propose(MemberChange change, ProposalDone done);

  const Options options_;
  std::shared_ptr<const Membership> membership_ = std::make_shared<const Membership>();
  Index known_;  // membership_ is at least as new as this entry
  // The config entries after known_, with their membership if they have one.
  std::map<Index, std::optional<Membership>> logged_;
  std::map<NodeId, uint32_t> versions_max_;
  bool must_publish_ = true;
  std::shared_ptr<const raft::Config> published_config_;
  bool accepts_ = true;
  std::map<uint64_t, RunningChange> running_;
  std::map<uint64_t, ForwardedChange> forwarded_;
  uint64_t next_change_ = 1;
};

}  // namespace keel::node
