// Runs a member's archiver and its rehearsals on threads of its own, and reports on the archive.
//
// It follows the settings of the cluster: when those of the archive change, it ends the archiver
// and starts a new one, which continues as a new leader would. The main thread starts and stops the
// runner. After Start(), any thread may call the other methods.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/mutex.h"
#include "base/result.h"
#include "server/backup/archiver/archive_source.h"
#include "server/backup/archiver/archiver.h"
#include "server/backup/rehearsal/rehearsal.h"
#include "server/config/config.h"
#include "server/node/node.h"
#include "server/node/replacement.h"
#include "server/process/backup_keys.h"
#include "server/process/threads/role_threads.h"

namespace keel::server {

class ArchiveRunner {
 public:
  // Only a cluster with its own CA needs `backup_keys`.
  ArchiveRunner(const Config& config, FileSystem* disk, const Clock* clock,
                const BackupKeys* backup_keys = nullptr);
  ~ArchiveRunner();
  ArchiveRunner(const ArchiveRunner&) = delete;
  ArchiveRunner& operator=(const ArchiveRunner&) = delete;

  // Rebuilds the member's store from the archive, before Start(). It blocks, and returns CANCELLED
  // soon after `must_stop` has returned true.
  [[nodiscard]] Status RebuildStore(const node::StoreRebuild& member,
                                    const std::function<bool()>& must_stop);
  using OnReplaced = std::function<void(const node::ReplacementProof&)>;
  [[nodiscard]] Status Start(node::Node* node, std::function<bool()> is_replaced = nullptr,
                             OnReplaced on_replaced = nullptr);
  // Waits a moment until a leader has archived what it has applied, so that a planned stop of all
  // members loses nothing.
  void Flush();
  // Must be called before the node is destroyed.
  void Stop();

  // The content of --archive-key-file.
  [[nodiscard]] const backup::Keys& key_file() const { return key_file_; }
  [[nodiscard]] bool is_enabled() const;
  [[nodiscard]] bool is_unwritable() const;
  // Returns whether this leader archives now, and knows of no gap or damage after the newest base.
  [[nodiscard]] bool IsComplete() const;
  [[nodiscard]] uint64_t rehearsal_interval_ms() const;
  [[nodiscard]] ArchiveCounts counts() const;
  [[nodiscard]] uint64_t rehearsals_skipped() const;
  // Returns an encoded api::ListArchiveResponse.
  [[nodiscard]] std::string List() const;

 private:
  class Instance;

  [[nodiscard]] Status LoadKey();
  void FollowSettings();
  void ReportDegraded();
  void Retire();

  const Config& config_;
  FileSystem* const disk_;
  const Clock* const clock_;
  const BackupKeys* const backup_keys_;
  node::Node* node_ = nullptr;
  std::function<bool()> is_replaced_;  // see NodeArchiveSource
  OnReplaced on_replaced_;             // see ReplacementNotices
  backup::Keys key_file_;
  bool has_flush_failed_ = false;
  mutable Mutex mutex_;
  std::unique_ptr<Instance> instance_ KEEL_GUARDED_BY(mutex_);  // null while it is replaced
  std::vector<std::future<void>> retirements_;  // belongs to `control_` while that runs
  bool is_degraded_ = false;                    // likewise
  uint64_t followed_ms_ = 0;                    // likewise: when this member last did not lead
  int key_waits_ = 0;                           // likewise
  std::unique_ptr<RoleThread> control_;
};

}  // namespace keel::server
