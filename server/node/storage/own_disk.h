// The last measurement of this member's disk, and what the member may still take from its leader.
//
// The leader admits only what fits on the disks that the quorum needs
// (server/node/proposals/space_admission.h). Any other member, such as a learner, protects itself:
// it drops entries that do not fit, as if the network had lost them, and refuses such snapshots.
// It is then *full*, until the leader's ordinary retries find room or a snapshot replaces its
// store. An entry fits if it and all entries since the measurement stay above the member's
// DiskFloor.
//
// This class decides and does no I/O. The node owns it, and it belongs to the node role.
#pragma once

#include <cstdint>

#include "raft/message.h"
#include "server/node/messages/disk_report.h"
#include "server/node/messages/rewritten_bytes.h"
#include "server/node/storage/log_sizes.h"

namespace keel::node {

class OwnDisk {
 public:
  void OnMeasured(const DiskReport& measured);
  void SetNeed(DiskNeed need);
  void OnLeaderChanged(bool leads);

  // Returns false for an append that the member must drop. It may cut off the last entries.
  [[nodiscard]] bool TakeMessage(raft::Message* message, const LogSizes& log, uint64_t now_ms);
  // A snapshot can wait if it repairs a store that still works in part.
  [[nodiscard]] bool TakeSnapshotChunk(uint64_t size_bytes, bool can_wait, uint64_t now_ms);
  // The leader's permission may be older than the last measurement.
  [[nodiscard]] bool MustDropStore(DiskNeed need) const {
    return need == DiskNeed::kMayDropStore && (report_.is_low || report_.is_full);
  }
  void OnSnapshotInstalled() { report_.is_full = false; }

  // A member with a low disk is degraded, so it leaves the leadership to others.
  void SetOtherwiseDegraded(bool is_degraded) { is_otherwise_degraded_ = is_degraded; }
  [[nodiscard]] bool IsDegraded() const { return report_.is_low || is_otherwise_degraded_; }

  [[nodiscard]] const DiskReport& report() const { return report_; }
  [[nodiscard]] bool is_full() const { return report_.is_full; }
  [[nodiscard]] DiskNeed need() const { return need_; }

 private:
  [[nodiscard]] bool FitsInLog(const raft::AppendRequest& append, const LogSizes& log) const;
  // Returns for how many of the entries there is room for what they write beyond the log.
  [[nodiscard]] size_t TakeRewrites(const raft::AppendRequest& append);

  RewrittenBytes rewritten_;
  DiskReport report_;
  DiskNeed need_ = DiskNeed::kUnknown;
  bool is_otherwise_degraded_ = false;
  uint64_t snapshot_bytes_ = 0;  // taken since the measurement
  uint64_t drops_appends_until_ms_ = 0;
  uint64_t refuses_snapshots_until_ms_ = 0;
};

}  // namespace keel::node
