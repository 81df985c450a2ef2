// Runs a member's archiver (--archive) and its rehearsals on threads of its own, and reports on the
// archive.
//
// Without --archive it starts nothing and reports an empty archive. The main thread starts and
// stops it. After Start(), any thread may call the other methods.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/once_callback.h"
#include "base/result.h"
#include "server/admin/metrics.h"
#include "server/archive/archive_source.h"
#include "server/archive/archiver.h"
#include "server/config/config.h"
#include "server/node/node.h"
#include "server/rehearsal/rehearsal.h"
#include "server/role_threads.h"

namespace keel::server {

// Returns an encoded api::ListArchiveResponse about the archive of a cluster. Blocks.
[[nodiscard]] Result<std::string> ListArchive(const Config& config, backup::ObjectStore* archive);

class ArchiveRunner {
 public:
  ArchiveRunner(const Config& config, FileSystem* disk, const Clock* clock)
      : config_(config), disk_(disk), clock_(clock) {}
  ArchiveRunner(const ArchiveRunner&) = delete;
  ArchiveRunner& operator=(const ArchiveRunner&) = delete;

  [[nodiscard]] Status Start(node::Node* node);
  // Waits a moment until a leader has archived what it has applied, so that a planned stop of all
  // members loses nothing.
  void Flush();
  void StopThreads();
  // Drops the archiver and its references to the state. Call it after the node's roles have ended,
  // because they post to the archive's threads, and before the node is destroyed.
  void Release();

  [[nodiscard]] bool is_running() const { return archiver_ != nullptr; }
  [[nodiscard]] bool is_unwritable() const { return is_unwritable_; }
  [[nodiscard]] ArchiveCounts counts() const;
  [[nodiscard]] RehearsalCounts rehearsal_counts() const;
  void AddTo(admin::Page* page) const;
  // Calls `done` on any thread with the result of ListArchive().
  void List(OnceCallback<Result<std::string>> done);

 private:
  // Every member checks that it could continue the archive, and not only when it becomes the
  // leader. It repeats that, with growing pauses, until it has seen a base.
  struct AccessCheck {
    NodeId member;
    std::string key;
    uint64_t pause_us = 0;
    bool has_written = false;
    bool has_seen_base = false;
  };
  void CheckAccess(AccessCheck check);
  [[nodiscard]] Status TryAccess(AccessCheck* check);
  void AddRehearsalsTo(admin::Page* page) const;

  const Config& config_;
  FileSystem* const disk_;
  const Clock* const clock_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> is_unwritable_ = false;
  bool has_flush_failed_ = false;
  // Each of these outlives those below it.
  std::unique_ptr<backup::ObjectStore> place_;
  std::unique_ptr<backup::ObjectStore> store_;
  std::unique_ptr<NodeArchiveSource> source_;
  std::unique_ptr<Archiver> archiver_;
  std::unique_ptr<Rehearsal> rehearsal_;
  std::unique_ptr<ArchiveThreads> threads_;
};

}  // namespace keel::server
