// Replaces the member's store by a copy in new files, while the member goes on serving.
//
// The copy is made like a snapshot, so it has only the logical state. It then applies the entries
// that were committed meanwhile, in rounds. Once a round is no shorter than the one before, the
// member stops applying for a last round, and changes to the copy. The copy becomes the active
// state only when it is durable and equal to the store, so a crash at any point loses nothing.
//
// The class belongs to the node role; the transfer role does the work. Its owner must keep
// snapshots from using the incoming state meanwhile.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "base/once_callback.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/snapshot/snapshot_reader.h"
#include "server/node/apply/apply_loop.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/engine_storage.h"
#include "server/node/storage/own_disk.h"
#include "server/node/storage/wal_writer.h"

namespace keel::node {

class StoreRewrite {
 public:
  struct Options {
    Roles roles;
    EngineStorage* states = nullptr;
    ApplyLoop* apply = nullptr;
    WalWriter* log = nullptr;
    const VoidedEntries* voided = nullptr;
    const OwnDisk* disk = nullptr;
    size_t chunk_bytes = 0;
    uint64_t bytes_per_s = 0;
    std::function<void()> on_replaced;
    std::function<void(const Status&)> on_failed;  // final: the member must stop
  };
  explicit StoreRewrite(Options options) : options_(std::move(options)) {}

  // Requires that no rewrite is running. After a failure the member goes on with its old store.
  void Begin(OnceCallback<Status> done);
  // Deletes the replaced stores that no reader uses any more, and reports whether none is left.
  void RemoveOldStores(OnceCallback<Result<bool>> done);
  // A running rewrite takes no further step, and does not call back.
  void Shutdown() { is_stopped_ = true; }

  [[nodiscard]] Index needs_log_after() const { return copied_; }
  [[nodiscard]] uint64_t copied_bytes() const { return copied_bytes_; }
  [[nodiscard]] bool has_old_stores() const { return !old_stores_.empty(); }

 private:
  static constexpr Index kNoCopy{UINT64_MAX};

  // Runs `work` on the transfer role, and then `next` on the node role. A failure ends the rewrite.
  void Run(std::function<Status()> work, Task next);
  // The steps, in their order.
  void CopyChunk();
  void BeginRound(uint64_t last_round_entries);
  void Replay(Index through, Task next);
  void PauseAndCompare();
  void Activate();
  void Abandon(const Status& why);
  void End(const Status& status);

  // These run on the transfer role.
  [[nodiscard]] Status AddChunk();
  [[nodiscard]] Status Compare(const kv::ReadView& original) const;

  // The transfer role has this during a step, and the node role between two steps.
  struct Copy {
    std::unique_ptr<kv::SnapshotReader> reader;
    std::unique_ptr<kv::SnapshotInstaller> installer;
    size_t chunk_bytes = 0;                 // of the last chunk
    std::unique_ptr<StateMachine> machine;  // takes the place of the reader and the installer
  };

  const Options options_;
  Copy copy_;
  OnceCallback<Status> done_;
  Index copied_ = kNoCopy;  // the copy has, or is receiving, the entries up to here
  uint64_t copied_bytes_ = 0;
  // Closing a store blocks, so the last reader must not be the one that does it.
  std::vector<std::shared_ptr<kv::Store>> old_stores_;
  bool is_stopped_ = false;
};

}  // namespace keel::node
