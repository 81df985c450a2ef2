// Replaces all files of this member's log and store by new ones, so that no byte of the data stays
// that was deleted and compacted before. docs/design/purge.md has the design.
//
// The member keeps the progress only in memory. After a crash, it starts over when keelctl sends
// the next request. MemberStorage owns this object, and only the node thread uses it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "server/node/apply/maintenance.h"
#include "server/node/snapshots/snapshot_installation.h"
#include "server/node/snapshots/store_rewrite.h"
#include "server/node/storage/log_retention.h"

namespace keel::node {

struct PurgeProgress {
  // In their order, and with the numbers of api/keel/admin.proto.
  enum class Stage : uint8_t {
    kCatchingUp,
    kCompacting,
    kCopying,
    kAwaitingReaders,
    kAwaitingArchive,
    kDroppingLog,
    kAwaitingRehearsal,
    kDone,
    kFailed,
  };
  Stage stage = Stage::kCatchingUp;
  uint64_t copied_bytes = 0;
  Status failure = {};
  // The directories that restores have left. They may have the last copy of a write, so they stay.
  std::vector<std::string> other_copies = {};
};

class Purge {
 public:
  struct Options {
    StoreRewrite::Options rewrite;
    MaintenanceLoop* maintenance = nullptr;
    SnapshotInstallation* installation = nullptr;
    LogRetention* retention = nullptr;
    FileSystem* files = nullptr;
    std::string directory;  // the member's
    std::function<bool(Index)> is_archived;
  };
  explicit Purge(Options options) : options_(std::move(options)), rewrite_(options_.rewrite) {}

  // Returns the progress of a purge that has begun after the entry `index` was applied. If there is
  // none, it begins one if it can, and otherwise a later request will.
  [[nodiscard]] PurgeProgress Request(Index index);
  // The node calls it periodically.
  void Advance();
  void Shutdown() { rewrite_.Shutdown(); }

  [[nodiscard]] Index needs_log_after() const { return rewrite_.needs_log_after(); }

 private:
  using Stage = PurgeProgress::Stage;

  // Each step ends with Finish.
  void BeginFreshLog();
  void RewriteStore();
  void RemoveOldStores();
  void DropStaleLog();
  void FindOtherCopies();
  void Finish(const Status& status, Stage next);
  [[nodiscard]] Index applied() const {
    return options_.rewrite.apply->machine().view()->applied();
  }

  const Options options_;
  StoreRewrite rewrite_;
  PurgeProgress progress_{.stage = Stage::kDone};
  Index began_at_;    // the last entry that was applied then
  Index last_stale_;  // the last entry in the log's old files
  bool is_in_step_ = false;
};

}  // namespace keel::node
