// The work of an archiver in one timeline: segments, bases, records and manifests.
//
// It belongs to the archiver's executor. Tasks on the other executors hold it weakly, so their
// results are dropped when the timeline has ended.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "server/backup/archive/base_writer.h"
#include "server/backup/archive/segment_writer.h"
#include "server/backup/archiver/archive_maintenance.h"
#include "server/backup/archiver/archiver.h"
#include "server/backup/archiver/catalogue_recorder.h"

namespace keel::server {

class Archiver::Leadership : public std::enable_shared_from_this<Leadership> {
 public:
  using SourceStatus = ArchiveSource::SourceStatus;

  Leadership(Archiver* archiver, backup::Catalogue first);
  ~Leadership();

  // A step calls these in this order. Follow returns false if the timeline must end.
  [[nodiscard]] bool Follow(const SourceStatus& status);
  [[nodiscard]] std::optional<ArchiveSource::Piece> EntriesToRead(const SourceStatus& status) const;
  void AddEntries(const SourceStatus& status, const std::vector<raft::Entry>& entries);
  // Returns the time until the next step.
  [[nodiscard]] uint64_t Work(const SourceStatus& status, uint64_t polled_ms);

  void Flush(Index through, OnceCallback<> done);

 private:
  [[nodiscard]] uint64_t NowMs() const { return environment_.clock->MonotonicMs(); }
  [[nodiscard]] uint64_t UptimeMs() const { return NowMs() - uptime_origin_ms_; }
  [[nodiscard]] const backup::Catalogue& draft() const { return recorder_.draft(); }
  [[nodiscard]] Index LastToRead(const SourceStatus& status) const;
  void StartWriter(bool begins_chain);

  [[nodiscard]] Status Upload(const SourceStatus& status, uint64_t polled_ms);
  [[nodiscard]] Status StoreSegment(const SourceStatus& status);
  [[nodiscard]] Status StoreManifest(const SourceStatus& status);
  void Record(const SourceStatus& status);
  void Count();

  [[nodiscard]] bool IsBaseDue(const SourceStatus& status) const;
  void BeginBase();
  void ReleaseBase();
  void OnBase(const backup::Base& base, const Status& status);

  Archiver* const archiver_;
  const Options& options_ = archiver_->options_;
  const Environment& environment_ = archiver_->environment_;
  CatalogueRecorder recorder_;
  const uint64_t uptime_origin_ms_;
  // These two are null without an address.
  std::shared_ptr<backup::ObjectStore> cluster_folder_;
  std::shared_ptr<backup::ObjectStore> folder_;
  bool is_prepared_ = false;
  ArchiveMaintenance maintenance_;

  std::optional<backup::SegmentWriter> writer_;  // nothing until the timeline has a run
  bool has_content_ = false;                     // in the entries that are not stored yet
  bool is_behind_ = false;                       // the last read has stopped at its size limit
  bool has_lost_log_ = false;

  // A base waits here until the segments have reached it, so that a run begins there.
  std::shared_ptr<backup::BaseWriter> waiting_base_;
  bool is_writing_base_ = false;
  uint64_t base_pause_ms_ = 0;  // it grows with each failure

  // By the monotonic clock.
  struct Due {
    uint64_t upload_ms = 0;
    uint64_t retry_ms = 0;
    uint64_t base_ms = 0;
    uint64_t manifest_ms = 0;
    uint64_t idle_manifest_ms = UINT64_MAX;
  } due_;
  backup::Rehearsals rehearsals_;
  uint64_t rehearsals_serial_ = 0;
  struct Flushing {
    Index through;
    bool has_requested_manifest = false;
    OnceCallback<> done;
  } flushing_;
};

}  // namespace keel::server
