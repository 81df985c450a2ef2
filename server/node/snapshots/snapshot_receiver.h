// Receives a snapshot chunk by chunk into a second engine, while the active one keeps serving.
//
// It receives one snapshot at a time; a new one replaces an unfinished one. A complete snapshot
// waits until the core accepts it. It takes effect only when Finish() has made it durable and
// active (pitfall 39). The class belongs to the node role; the transfer role creates the engine and
// writes to it. A snapshot that cannot be written, or that its sender has abandoned, is deleted.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "base/once_callback.h"
#include "kv/snapshot/snapshot_installer.h"
#include "server/node/messages/peer_message.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/engine_storage.h"

namespace keel::node {

class SnapshotReceiver {
 public:
  struct Options {
    Roles roles;
    EngineStorage* states = nullptr;
    size_t chunks_queued_max = 64;  // further chunks are dropped, and the sender sends them again
    // A sender that is silent for this long has given up, if the cluster has moved on without it.
    uint64_t abandoned_ms = 10'000;
    uint64_t give_up_ms = 3'600'000;  // after this long it has given up in any case
    std::function<void(NodeId, const SnapshotAck&)> answer;
    // Returns whether the disk has room for a chunk of this size.
    std::function<bool(uint64_t)> take_room = [](uint64_t) { return true; };
  };
  explicit SnapshotReceiver(Options options) : options_(std::move(options)) {}

  // `applied` is the last entry that this member has applied.
  void OnChunk(NodeId from, SnapshotChunk chunk, Index applied);
  struct Now {
    uint64_t now_ms = 0;
    NodeId leader;
    Index applied;  // as for OnChunk
  };
  // Deletes an abandoned snapshot. The node calls it periodically.
  void RunPeriodicTasks(const Now& now);
  // True if the complete snapshot at `last` has arrived.
  [[nodiscard]] bool Has(const raft::Position& last) const {
    return transfer_ != 0 && complete_ && last_ == last;
  }
  // The core has been offered this snapshot and may accept it. No other snapshot may replace it
  // until Finish() or Release() is called.
  void Hold() { held_ = true; }
  void Release() { held_ = false; }
  [[nodiscard]] bool is_held() const { return held_; }
  [[nodiscard]] bool is_idle() const { return transfer_ == 0 && !finishing_; }
  // Makes the received state the active one, durably, and passes its engine to `done`. Until then
  // no other snapshot is accepted.
  void Finish(OnceCallback<Result<std::unique_ptr<kv::Engine>>> done);
  // Makes an empty state the active one, durably. No chunk may arrive afterwards.
  void ActivateEmptyState(OnceCallback<Status> done);

 private:
  void Begin(NodeId from, const SnapshotChunk& chunk, Index applied);
  void AddNext();
  void Discard();
  void OnAdded(uint64_t transfer, const Status& status, bool complete);
  [[nodiscard]] SnapshotAck ProgressOf(uint64_t transfer) const;

  // Created and used only by tasks on the transfer role.
  struct Incoming {
    std::unique_ptr<kv::SnapshotInstaller> installer;
    Index applied;
  };

  const Options options_;
  NodeId from_;
  uint64_t transfer_ = 0;  // 0: no snapshot is being received
  raft::Position last_;
  uint64_t count_ = 0;  // number of chunks that have been written to the engine
  bool complete_ = false;
  bool held_ = false;
  bool finishing_ = false;
  bool adding_ = false;
  std::optional<uint64_t> silent_since_ms_;  // none: the sender was heard since the last check
  std::deque<Payload> queue_;
  std::shared_ptr<Incoming> incoming_;
};

}  // namespace keel::node
