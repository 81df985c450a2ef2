// Does the work of a timeline that may take long and that no write waits for: it checks the archive
// and deletes its garbage, and it marks the addresses that the cluster has left.
//
// It belongs to the archiver's executor, and does the work itself on two others. A
// failure here loses nothing, and a later pass tries again.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "server/backup/archive/check.h"
#include "server/backup/archiver/archiver.h"
#include "server/backup/archiver/catalogue_recorder.h"

namespace keel::server {

class ArchiveMaintenance {
 public:
  // The arguments must outlive the object. The first two must outlive the executors too.
  ArchiveMaintenance(const Archiver::Options& options, const Archiver::Environment& environment,
                     CatalogueRecorder* recorder, ArchiveCounts* counts);

  // Starts what is due. `owner` keeps this object alive.
  void Work(const std::weak_ptr<void>& owner);
  // A failed upload may have left parts in the store.
  void ExpectUnfinished() { unfinished_since_ms_ = environment_.clock->MonotonicMs(); }

 private:
  void Check(const std::weak_ptr<void>& owner);
  void OnChecked(const backup::CheckRequest& request, const Result<backup::CheckFindings>& found);
  void ReportLosses(const std::vector<backup::ObjectId>& lost);
  void ReportOthers(const backup::CheckFindings& findings);
  void MarkFormerAddress(const std::weak_ptr<void>& owner);
  void OnMarked(const backup::FormerAddress& former, const Status& status);
  [[nodiscard]] uint64_t GarbageKeptMs() const;

  const Archiver::Options& options_;
  const Archiver::Environment& environment_;
  CatalogueRecorder* const recorder_;
  ArchiveCounts* const counts_;
  bool is_checking_ = false;
  bool is_marking_ = false;
  // Times are on the monotonic clock.
  uint64_t check_due_ms_;
  uint64_t mark_due_ms_ = 0;
  uint64_t mark_pause_ms_ = 0;
  size_t marks_ = 0;
  std::optional<backup::Catalogue> settling_;  // its garbage is deleted next
  uint64_t settling_since_ms_ = 0;
  std::optional<uint64_t> unfinished_since_ms_ = 0;  // the last leader may have left some
};

}  // namespace keel::server
