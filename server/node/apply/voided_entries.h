// The entries that operators have voided, because applying them kills the members.
//
// A voided entry stays in the log as it is. Its command is replaced by a kv::VoidOp when it goes to
// the state machine or to the archive, so a restore needs no list. All members must replace the
// same entries, so the leader's list decides:
//
// - An operator's request (--void-entry) joins the list when its member becomes the leader.
// - Each append, heartbeat and snapshot carries the leader's list. A follower adopts it, and saves
//   it before it acknowledges or applies anything. So a member that was down or joins later has the
//   list before it learns that the entry is committed.
// - A new leader applies nothing before a majority has the first entry of its term, and with it the
//   list. Every later leader has that entry (Raft §5.4), and so the list.
// - A member never changes its mind about an entry that it has applied. It refuses such a request,
//   and stops if a leader's list demands it.
//
// This class decides and does no I/O. It belongs to the node role.
#pragma once

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/result.h"
#include "raft/log.h"
#include "raft/message.h"
#include "raft/types.h"
#include "server/node/apply/apply_marker.h"

namespace keel::node {

// Returns whether the message can tell a follower that entries are committed, and so must carry the
// list.
[[nodiscard]] bool CarriesVoided(const raft::Message& message);

// Replaces the commands of those entries that `voided` names.
void ReplaceVoided(std::span<const raft::Position> voided, std::span<raft::Entry> entries);

class VoidedEntries {
 public:
  VoidedEntries() = default;
  // `progress.applied` must include the entries that the state has.
  VoidedEntries(std::vector<raft::Position> saved, const ApplyProgress& progress)
      : list_(std::move(saved)), progress_(progress) {}

  [[nodiscard]] const std::vector<raft::Position>& list() const { return list_; }

  // Takes an operator's request at the start, or says why this member must not void the entry.
  [[nodiscard]] Status Request(const raft::Position& entry, const raft::Log& log, bool is_config);

  // The next two return whether the list has changed, and must be saved before the next write of
  // the log.
  [[nodiscard]] bool Lead(const raft::Log& log);
  // After an error the member must stop. `commit` is the member's own commit index.
  [[nodiscard]] Result<bool> Follow(Term leader_term, const std::vector<raft::Position>& of_leader,
                                    const raft::Log& log, Index commit);

 private:
  std::vector<raft::Position> list_;
  ApplyProgress progress_;  // at the start
  std::optional<raft::Position> requested_;
  Term leader_term_;  // of the newest leader that has sent its list
};

}  // namespace keel::node
