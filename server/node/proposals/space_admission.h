// Lets a command into the leader's log only if it fits on the disks that the quorum needs.
//
// Each member reports its free space, and how much of the log that includes. The leader subtracts
// all later entries, so an old report only makes it more careful. The smallest result among the
// leader and the needed voters is the credit, from which each command is paid. Votes carry reports
// too, so a new leader has those of a quorum.
//
// Without credit, small commands that store no data still pass at a low rate. They cannot use up
// the reserve, because a member with a low disk deletes its log as soon as it is applied.
//
// A member that is low or full reports its capacity, and the leader brings it back in up to three
// steps: it shortens the history until the state fits, deletes the log that the member is stuck on,
// and lets the member drop its stale store if the snapshot would not fit beside that. The quorum
// may be waiting for this member, so the last two steps need no commit and no other whole store.
// Instead, the leader first verifies the snapshot (server/node/snapshots/snapshot_sender.h).
//
// This class decides and does no I/O. The ProposalRouter owns it, and it belongs to the node role.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <utility>

#include "kv/command/command.h"
#include "kv/store/alarms.h"
#include "raft/config.h"
#include "raft/progress.h"
#include "server/node/messages/disk_report.h"
#include "server/node/messages/outcome.h"
#include "server/node/messages/rewritten_bytes.h"
#include "server/node/storage/log_sizes.h"

namespace keel::node {

class SpaceAdmission {
 public:
  struct Options {
    NodeId self;
    uint64_t election_timeout_ms = 0;  // a member that is silent for this long is absent
  };
  explicit SpaceAdmission(const Options& options) : options_(options) {}

  void OnReport(NodeId member, const DiskReport& report, uint64_t now_ms);
  void OnPeerLost(NodeId member);
  void OnLeaderChanged(uint64_t now_ms);

  struct Now {
    const raft::Config& config;
    std::span<const raft::Progress> peers;
    const LogSizes& log;
    DiskReport own;
    kv::Alarms::Raised alarms;
    uint64_t now_ms = 0;
    bool is_store_intact = true;
    NodeId verified = {};  // the member whose snapshot the leader has read to its end
  };
  // Computes the credit anew. The leader calls it many times a second. Returns the member that
  // should take over because this one's disk is low, or none.
  [[nodiscard]] NodeId Update(const Now& now);
  [[nodiscard]] DiskNeed NeedOf(NodeId member) const;
  [[nodiscard]] bool must_shorten_history() const { return must_shorten_history_; }
  // The first entry that a full member lacks, if it should get a snapshot instead: the deletes and
  // compactions that would give it room are behind the entries that do not fit.
  [[nodiscard]] Index skipped() const { return skipped_; }
  // The member that may drop its store as soon as its snapshot is verified, or none.
  [[nodiscard]] NodeId must_drop_store() const { return must_drop_store_; }

  // Only a member itself lowers its NOSPACE alarm. Returns one that has long been absent while the
  // others have room, or none.
  [[nodiscard]] NodeId TakeOrphanedAlarm() { return std::exchange(orphaned_alarm_, {}); }

  // Pays for a command if any credit is left, so that no request is too large. But the values that
  // it may write again must fit.
  [[nodiscard]] bool TakeCredit(uint64_t size_bytes, uint64_t rewritten_bytes = 0);
  // Decides about a command for which TakeCredit() has failed.
  [[nodiscard]] Rejection TakeReserve(const kv::Command& command, uint64_t size_bytes);
  // The admitted commands are in the log now, which ends at `last`.
  void OnStep(Index last);

 private:
  struct Member {
    DiskReport report;
    uint64_t present_until_ms = 0;
    uint64_t advanced_ms = 0;  // when it last applied an entry, or a snapshot would not have helped
    // Update() sets the rest.
    bool can_commit = false;
    bool needs_snapshot = false;
    uint64_t credit_bytes = 0;
    DiskNeed need = DiskNeed::kUnknown;
  };
  // Counts the voters that can commit, and for which `counts(id, report)` is true.
  [[nodiscard]] bool HasQuorum(const raft::Config& config, const auto& counts) const;
  [[nodiscard]] DiskNeed FindNeed(const Now& now, NodeId id) const;
  void PlanRecovery(const Now& now);
  [[nodiscard]] bool HasWholeQuorumWithout(const Now& now, NodeId id) const;
  [[nodiscard]] bool FitsAlone(const Now& now, NodeId id) const;
  [[nodiscard]] bool MayDropStore(const Now& now, NodeId id) const;
  void FindOrphanedAlarm(const Now& now);
  [[nodiscard]] NodeId ChooseSuccessor(const Now& now);

  const Options options_;
  std::map<NodeId, Member> members_;
  uint64_t credit_bytes_ = DiskReport::kUnlimitedBytes;
  uint64_t room_bytes_ = DiskReport::kUnlimitedBytes;  // the most that one command may write again
  uint64_t task_room_bytes_ = 0;  // the part of the reserve that claims of tasks may still use
  uint64_t unlogged_bytes_ = 0;   // paid for, but not yet in the log
  uint64_t unlogged_rewritten_bytes_ = 0;
  RewrittenBytes rewritten_;
  bool must_shorten_history_ = false;
  Index skipped_;
  NodeId dropper_;  // the one member that may be without a store
  NodeId must_drop_store_;
  NodeId orphaned_alarm_;
  uint64_t orphaned_at_ms_ = 0;
  int64_t reserve_credit_bytes_ = 0;
  bool is_out_of_space_ = false;  // a needed disk has no room, so waiting would not help
  bool has_alarm_ = false;
  uint64_t leads_since_ms_ = 0;
  uint64_t updated_ms_ = 0;
  uint64_t hands_over_at_ms_ = 0;
};

}  // namespace keel::node
