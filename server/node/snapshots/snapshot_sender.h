// Sends snapshots to members that the log can no longer bring up to date, while writes continue.
//
// There is one stream per such member. The transfer role reads the chunks; the sender keeps a few
// of them in flight and limits the bandwidth. If no acknowledgement arrives, it asks the receiver
// for its progress, and sends only lost chunks again. So a stream continues after a long network
// failure. The sender gives up a stalled stream if the log or the old state behind it takes too
// much disk space; the core then requests a new snapshot.
//
// A member may have to drop its store to make room (server/node/proposals/space_admission.h). The
// sender then *verifies* its snapshot: it reads the rest without sending it, which checks every
// checksum. Afterwards it sends what the member lacks of the same snapshot.
//
// The class belongs to the node role.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "base/clock.h"
#include "kv/snapshot/snapshot_reader.h"
#include "raft/raft.h"
#include "server/node/messages/peer_message.h"
#include "server/node/messages/roles.h"

namespace keel::node {

class SnapshotSender {
 public:
  struct Options {
    Roles roles;
    const Clock* clock = nullptr;
    uint64_t seed = 0;  // different at each start, so that transfer numbers are never reused
    size_t chunk_bytes = size_t{256} << 10;
    size_t chunks_in_flight_max = 4;
    uint64_t bytes_per_s = uint64_t{64} << 20;
    uint64_t resume_ms = 1'000;
    // The receiver may drop chunks because it cannot take them now. The wait before they are sent
    // again begins with resume_ms, and doubles up to this bound.
    uint64_t resend_wait_ms_max = 60'000;
    uint64_t give_up_ms = 3'600'000;
    // After this long without progress, a stream may be given up to free disk space.
    uint64_t stalled_ms = 30'000;
    std::function<void(NodeId, SnapshotChunk)> send;
    // Called with the snapshot's last index when a stream begins, advances or arrives.
    std::function<void(NodeId, Index)> on_progress;
    std::function<void(NodeId, const raft::SnapshotMeta&)> on_arrived;
    std::function<void(const raft::SnapshotFailed&)> on_failed;
  };
  explicit SnapshotSender(Options options)
      : options_(std::move(options)), next_transfer_(options_.seed) {}

  [[nodiscard]] bool IsSendingTo(NodeId peer) const { return streams_.contains(peer); }
  // Notes that the core wants a snapshot. `view` is the newest one of this member.
  void Want(const raft::SnapshotWanted& wanted, std::shared_ptr<const kv::ReadView> view);
  // Begins the wanted streams. The apply role may be ahead of what the core knows to be applied; a
  // view then waits until the core has caught up. The node calls this after each step.
  void BeginWanted(const raft::Raft& core);
  // `view` must be exactly at meta.last.
  void Begin(NodeId peer, const raft::SnapshotMeta& meta, std::shared_ptr<const kv::ReadView> view);
  void OnAck(NodeId peer, const SnapshotAck& ack);
  // Names the member that waits for a verified snapshot, or none.
  void VerifyFor(NodeId peer);
  // Returns that member once its snapshot is verified, and otherwise none.
  [[nodiscard]] NodeId verified() const;
  // Asks silent receivers for their progress, and gives up streams without progress. The node calls
  // it periodically.
  void RunPeriodicTasks();
  // Gives up stalled streams, so that the disk space of their old states can be freed.
  void FreeStalled() { FailStalled(options_.stalled_ms, Index(UINT64_MAX)); }
  // Gives up the snapshots that the log can no longer continue, because it begins after `base`.
  void OnLogCompacted(Index base) { FailStalled(0, base); }
  // Must be called when this node loses the leadership: the new leader sends the snapshots.
  void Clear() {
    wanted_.clear();
    streams_.clear();
  }

  struct Counts {
    uint64_t arrived = 0;
    uint64_t failed = 0;  // given up by the sender, or refused by the receiver
    bool is_under_way = false;
  };
  // Counts for each member to which a snapshot was sent.
  [[nodiscard]] std::map<NodeId, Counts> counts() const;

 private:
  enum class Verification : uint8_t { kNone, kRunning, kPassed };
  struct Stream {
    uint64_t transfer = 0;
    raft::SnapshotMeta meta;
    std::shared_ptr<kv::SnapshotReader> reader;  // used by the transfer role while `reading`
    uint64_t next = 0;                           // number of the chunk to read next
    uint64_t acknowledged = 0;
    uint64_t acknowledged_max = 0;  // a receiver that restarts begins again
    uint64_t rewind_to = UINT64_MAX;
    bool reading = false;
    bool ended = false;  // all chunks have been read
    Verification verification = Verification::kNone;
    uint64_t heard_ms = 0;
    uint64_t progress_ms = 0;
    uint64_t resend_wait_ms = 0;
    uint64_t resend_at_ms = 0;  // the earliest time to send again
    uint64_t not_before_us = 0;
  };

  void Pump(NodeId peer);
  void ReadNext(NodeId peer, const Stream& stream);
  void OnChunk(NodeId peer, uint64_t transfer, uint64_t number, Result<std::string> chunk);
  void FailStalled(uint64_t stalled_ms, Index before);
  void Fail(NodeId peer, bool is_refused = false);

  const Options options_;
  uint64_t next_transfer_;
  NodeId verifies_for_;
  std::map<NodeId, std::shared_ptr<const kv::ReadView>> wanted_;
  std::map<NodeId, Stream> streams_;
  std::map<NodeId, Counts> counts_;
};

}  // namespace keel::node
