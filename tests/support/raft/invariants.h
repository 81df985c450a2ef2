// Checks the rules of Raft after every step, over all cores of a cluster.
//
// A test or simulation reports each real event to the checker, in order: what each member's disk
// holds, each input of a core, each output of a step, and each message that is sent. The checker
// keeps a copy of each member's state (its log as a chain of hashes, its disk, its votes, the
// replies of its peers) and compares. A broken rule becomes a Violation and does not abort, so that
// a simulation can report it with its seed and a search for mutants can count it.
//
// Every rule costs O(1) for each step and entry. The checker owns its copies and borrows cores only
// during a call. One thread at a time may use it.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "raft/io.h"
#include "raft/raft.h"
#include "tests/support/raft/hash_chain.h"

namespace keel::raft {

// Returns the name of the entry at `index` for reports.
[[nodiscard]] inline std::string EntryAt(Index index) {
  return "entry " + std::to_string(index.value());
}

struct Violation {
  std::string_view rule;  // a short name, the same for all violations of one rule
  NodeId node;
  std::string what;
};

class ClusterChecker {
 public:
  // ---- events of a member's disk ----
  void OnDurable(NodeId node, const Persist& done);  // this write, or a part of it, has completed
  void OnDiskCut(NodeId node, Index from);           // damage has removed the log from `from` on
  // A member that starts has found damage: its log now ends at `last`. If the write that replaced a
  // tail is lost, the older tail is back.
  void OnDiskFound(NodeId node, Position last);
  void OnDiskWiped(NodeId node);  // the whole disk is lost, including the vote
  // The log was discarded and begins again after a state that reaches up to `base`.
  void OnDiskReplaced(NodeId node, Position base);

  // ---- events of a member's core ----
  void OnStart(const Raft& core);
  void OnStop(NodeId node);
  // The test pretends that no peer has replied to this leader for an election timeout.
  void OnSilence(NodeId node);
  // Called when the driver creates the input: after the previous step, and before the step that
  // handles the input.
  void OnInput(const Raft& core, const Input& input);
  void OnStep(const Raft& core, const Output& out);
  // Called when the message really leaves the member: at once, or after its write.
  void OnSend(const Message& message);

  // ---- results ----
  [[nodiscard]] const std::vector<Violation>& violations() const { return violations_; }
  [[nodiscard]] bool IsClean() const { return violations_.empty(); }
  // Returns the end of the longest prefix that any core has reported as committed.
  [[nodiscard]] Index committed() const { return committed_.last(); }
  // Returns the log that the member would find on its disk after a crash.
  [[nodiscard]] const HashChain& DiskOf(NodeId node) { return Find(node).disk; }
  // Adds a violation of a rule that only the driver can check, such as rules for histories,
  // replicas and liveness.
  void Report(std::string_view rule, NodeId node, std::string what);

 private:
  // The facts that a leader may know of a peer from the replies that reached the leader.
  struct Shadow {
    NodeId id;
    BootId boot;
    bool is_whole = true;
    Index match;
    size_t unanswered_bytes = 0;  // bytes of entries sent since the peer last replied to an append
    bool is_heard = false;
    Instant heard_at;
  };

  struct Campaign {
    bool pre = false;
    Term for_term;
    uint64_t round = 0;
    std::vector<NodeId> granted_by;
  };

  struct PendingRead {
    uint64_t sequence = 0;
    Index floor;  // the highest committed index of the cluster when the read arrived
  };

  struct Node {
    NodeId id;
    bool is_up = false;
    // State of the disk.
    HashChain disk;
    HashChain replaced;  // the disk before a write last replaced a tail
    Vote disk_vote;
    bool is_wiped = false;  // a member with this id held data before
    // State of the core after its last step.
    HashChain log;
    ConfigHistory configs;
    Role role = Role::kFollower;
    Vote vote;
    Index commit;
    Index delivered;
    Index applied;
    size_t unapplied_bytes = 0;
    Campaign campaign;
    // Events of the current step.
    bool got_timeout_now = false;
    size_t inputs = 0;
    Instant now;
    bool got_unforced_vote_request = false;  // from a candidate, without a transfer by the leader
    // The leader that this member follows, and when it last heard from that leader.
    NodeId leader;
    NodeId heard_from;
    Term heard_in;
    Instant heard_at;
    std::vector<NodeId> lost;     // peers lost in this step that refused a new connection
    bool is_unanswered = false;   // as the last heartbeat said
    bool leader_is_gone = false;  // the leader's process has ended, and with it stickiness
    // Events since the member started.
    std::deque<PendingRead> reads;
    // Facts that survive a restart.
    std::vector<Vote> promised;  // votes that were sent, by term
    Position acknowledged;       // the last entry that this member acknowledged in this term
    // State of a leader.
    Instant progress_at;  // when the member last applied an entry, or had none to apply
    Instant commit_at;    // when the member last committed an entry, or had none to commit
    Index commit_at_tick;
    std::vector<Shadow> peers;
  };

  Node& Find(NodeId id);
  Shadow& FindShadow(Node& leader, NodeId peer);
  // Returns the hash at a position that only a snapshot or a compaction names.
  HashChain::Link LinkAt(Position position);

  // ---- invariants_log.cc ----
  void MirrorLog(Node& node, const Raft& core, const Persist& persist);
  void MirrorSnapshot(Node& node, const Raft& core, const Persist& persist);
  void CheckCut(const Node& node, const Raft& core, Index from);
  void CheckAppended(const Node& node, Index index);
  void CheckCommit(Node& node, const Raft& core);
  void CheckApply(Node& node, const Raft& core, const Output& out);
  void CheckDurability(const Node& node, const Raft& core);
  void CheckReads(Node& node, const Raft& core, const Output& out);

  // ---- invariants_election.cc ----
  void CheckVote(const Node& node, const Raft& core);
  void CheckRole(Node& node, const Raft& core);
  void CheckBecameCandidate(const Node& node, const Raft& core);
  void CheckBecameLeader(Node& node, const Raft& core);
  [[nodiscard]] bool HasWon(const Node& node, const Config& config, bool counts_self) const;
  void FollowCampaign(Node& node, const Raft& core, const Output& out);
  void CheckFitness(const Raft& core, const Output& out);
  void RecordLeaderContact(Node& node, const Input& input);
  void CheckStickiness(Node& node, const Raft& core, const Output& out);
  void CheckVoteSent(Node& node, Term for_term, NodeId candidate);

  // ---- invariants_leader.cc ----
  void RecordReply(Node& node, const Raft& core, const Input& input);
  void CheckLeaderCommit(Node& node, const Raft& core);
  [[nodiscard]] Index MajorityTruth(const Node& node, const Config& config) const;
  void CheckPeers(Node& node, const Raft& core);
  void CheckResigned(const Node& node, const Raft& core);
  void CheckBounds(const Node& node, const Raft& core, const Output& out);
  void CheckApplyBounds(const Node& node, const Raft& core, const Output& out);
  void CheckAppendSent(Node& node, const Message& message, const AppendRequest& append);
  void CheckAckSent(Node& node, const Message& message, const AppendReply& reply);

  // ---- invariants_config.cc ----
  void MirrorConfig(Node& node, const Raft& core, const Entry& entry);
  void CheckSuccession(const Node& node, const Config& before, const Config& after);
  void CheckChangedByLeader(Node& node, const Raft& core, const Config& after);

  std::deque<Node> nodes_;  // in the order in which they appeared
  std::map<Term, NodeId> leaders_;
  // For each index, the hash of the first entry that any log held there. also_seen_ has the entries
  // of other terms.
  std::vector<HashChain::Link> first_seen_;
  std::map<Position, uint64_t, bool (*)(const Position&, const Position&)> also_seen_{
      [](const Position& a, const Position& b) {
        return a.index != b.index ? a.index < b.index : a.term < b.term;
      }};
  HashChain committed_;
  // for each index after the base, the term of the core that committed it
  std::vector<Term> committed_in_;
  Index config_before_step_;
  std::shared_ptr<const Config> config_before_;
  std::vector<Violation> violations_;
};

}  // namespace keel::raft
