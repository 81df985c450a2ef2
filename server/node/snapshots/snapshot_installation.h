// Replaces this member's state by a snapshot that the Raft core has accepted.
//
// The order survives a crash at any point (pitfall 39). The vote is saved first, because the
// snapshot may come from a newer term, then the state, then the config in the member record. Only
// then does the log restart after the snapshot. Later writes of the core must wait meanwhile, so
// all its writes pass through this class on their way to the WalWriter.
//
// A snapshot also repairs a damaged store (raft/rebuild.cc), so this class reports damage to the
// core. If the member's own work needs the damaged part, the store is *unusable*: the member then
// serves no client, but votes and keeps its log. It fails if no snapshot comes, and may then turn
// to the archive (archive_fallback.h).
//
// The node owns the object, and it belongs to the node role.
#pragma once

#include <atomic>
#include <cstddef>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "base/status.h"
#include "raft/raft.h"
#include "server/node/apply/apply_loop.h"
#include "server/node/messages/roles.h"
#include "server/node/snapshots/snapshot_receiver.h"
#include "server/node/storage/engine_storage.h"
#include "server/node/storage/record_writer.h"
#include "server/node/storage/wal_writer.h"

namespace keel::node {

class SnapshotInstallation {
 public:
  struct Options {
    SnapshotReceiver::Options receiver;
    const raft::Raft* core = nullptr;
    WalWriter* log = nullptr;
    ApplyLoop* apply = nullptr;
    RecordWriter* record = nullptr;
    // Called when the state is replaced, with its newest config entry and its last index. Returns
    // the encoded Membership for the member record.
    std::function<std::string(const std::string& config_entry, Index last)> on_state_replaced;
    std::function<void()> on_installed;
    std::function<void(const Status&)> on_failed;  // final: the member must stop
    // Called with the damage when it is found, and with OK when the store has been replaced.
    std::function<void(const Status&)> on_damage;
  };
  explicit SnapshotInstallation(Options options)
      : options_(std::move(options)), receiver_(options_.receiver) {}

  void OnChunk(NodeId from, SnapshotChunk chunk);
  // Looks for damage, and deletes an abandoned snapshot. The node calls it periodically.
  void RunPeriodicTasks(NodeId leader, uint64_t now_ms);
  // The core may handle an InstallSnapshot message only once the snapshot's data has arrived. The
  // data then stays until the core has decided whether to accept it.
  [[nodiscard]] bool MayPassToCore(const raft::Message& message);
  // Must be called after each step of the core, also if it has nothing to write.
  void Write(raft::Persist persist);
  // Handles a failure of the member's own work on its store. Any but damage is final.
  void OnStoreFailed(const Status& status);
  // Gives the store up, to make room for a snapshot. No view may go back, so the node then ends
  // with StoreWasDropped(). The next start deletes the store, and keeps the log and the votes.
  void DropStore();
  // A member has one incoming state, which a StoreRewrite needs too. Lend returns false while a
  // snapshot uses or needs it. Otherwise snapshots are ignored until TakeBack, and are sent again.
  [[nodiscard]] bool Lend();
  void TakeBack() { is_lent_ = false; }
  // A running installation does not go on to the log.
  void Shutdown() { is_stopped_ = true; }

  [[nodiscard]] bool is_running() const { return !held_.empty(); }
  // Any thread may call this.
  [[nodiscard]] bool is_store_usable() const { return is_store_usable_; }

 private:
  void CheckStore(uint64_t now_ms);
  [[nodiscard]] bool NeedsNewState() const;
  [[nodiscard]] Index AppliedOrNone() const;
  // The steps of an installation, in their order.
  void SaveVote();
  void ReplaceState();
  void SaveConfig(const std::string& config_entry);
  void RestartLog();
  void RemoveOldStateLater();

  const Options options_;
  SnapshotReceiver receiver_;
  // Writes that wait. The first one has the snapshot that is being installed.
  std::deque<raft::Persist> held_;
  // Snapshots that the core has accepted, and whose data is still in the receiver.
  size_t accepted_count_ = 0;
  bool is_stopped_ = false;
  bool is_dropping_ = false;
  bool is_lent_ = false;
  std::atomic<bool> has_replaced_state_ = false;  // it still takes room on the disk
  bool has_reported_damage_ = false;
  std::atomic<bool> is_store_usable_ = true;
  Status store_failure_;     // why it is unusable
  uint64_t give_up_ms_ = 0;  // 0: the wait for a snapshot begins anew at the next check
};

}  // namespace keel::node
