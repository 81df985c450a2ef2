#include "server/backup/archiver/archive_maintenance.h"

#include <algorithm>
#include <utility>

#include "server/backup/archive/find.h"

namespace keel::server {

namespace {

// A copy of the cluster should learn soon that it is one.
constexpr uint64_t kFirstCheckMsMax = 10'000;
// A listing takes a request for each 1,000 objects, so a large archive is checked less often.
constexpr uint64_t kCheckPauseMsPerObject = 20;
constexpr uint64_t kMarkPauseMsMax = 600'000;
// An address that cannot be written for so long is probably gone.
constexpr uint64_t kMarkTriedMsMax = 30 * uint64_t{86'400'000};

}  // namespace

ArchiveMaintenance::ArchiveMaintenance(const Archiver::Options& options,
                                       const Archiver::Environment& environment,
                                       CatalogueRecorder* recorder, ArchiveCounts* counts)
    : options_(options),
      environment_(environment),
      recorder_(recorder),
      counts_(counts),
      check_due_ms_(environment.clock->MonotonicMs() +
                    std::min({kFirstCheckMsMax, options.check_every_ms, GarbageKeptMs()})) {}

uint64_t ArchiveMaintenance::GarbageKeptMs() const {
  const uint64_t retention_ms = options_.retention.retention_ms;
  return retention_ms == 0 ? options_.garbage_kept_ms
                           : std::min(options_.garbage_kept_ms, retention_ms);
}

void ArchiveMaintenance::Work(const std::weak_ptr<void>& owner) {
  if (recorder_->committed() == nullptr) return;
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (!is_marking_ && now_ms >= mark_due_ms_ && !recorder_->draft().former_addresses.empty())
    MarkFormerAddress(owner);
  if (!is_checking_ && now_ms >= check_due_ms_ && recorder_->manifest() != nullptr) Check(owner);
}

// ---- checks ----

void ArchiveMaintenance::Check(const std::weak_ptr<void>& owner) {
  is_checking_ = true;
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  backup::CheckRequest request{.place = environment_.place,
                               .keys = options_.keys,
                               .newest = *recorder_->manifest(),
                               .committed = recorder_->committed()->timelines.back()};
  if (settling_.has_value() && now_ms >= settling_since_ms_ + GarbageKeptMs()) {
    request.settled = std::exchange(settling_, std::nullopt);
    request.removes_unfinished = unfinished_since_ms_.has_value();
    if (unfinished_since_ms_ < settling_since_ms_) unfinished_since_ms_.reset();
  }
  if (!settling_.has_value()) {
    settling_ = request.newest.catalogue;
    settling_since_ms_ = now_ms;
  }
  environment_.check_executor->Post([this, owner, executor = environment_.executor, request] {
    if (owner.expired()) return;
    executor->Post([this, owner, request, found = backup::CheckArchive(request)] {
      if (!owner.expired()) OnChecked(request, found);
    });
  });
}

// Failed deletes raise no alarm, because extra objects harm no restore.
void ArchiveMaintenance::OnChecked(const backup::CheckRequest& request,
                                   const Result<backup::CheckFindings>& found) {
  is_checking_ = false;
  check_due_ms_ = environment_.clock->MonotonicMs() +
                  std::max(std::min(options_.check_every_ms, GarbageKeptMs()),
                           found.ok() ? found->listed_objects * kCheckPauseMsPerObject : 0);
  if (found.status().code() == Code::kCancelled) return;
  const Status& cleaned = found.ok() ? found->cleaned : found.status();
  if (!cleaned.ok() && request.removes_unfinished)
    unfinished_since_ms_ = unfinished_since_ms_.value_or(0);
  if (!cleaned.ok() || request.settled.has_value()) {
    const bool was_failing = std::exchange(counts_->leader.is_cleaning_failing, !cleaned.ok());
    if (!cleaned.ok() && !was_failing) {
      environment_.log(false,
                       LogEvent("archive_cleaning_postponed").Text("reason", cleaned.ToString()));
    }
  }
  if (!found.ok()) return;
  ++counts_->checks;
  ReportLosses(found->lost);
  ReportOthers(*found);
}

// A lost object stays in the catalogue, because it may come back, as with a mount or from a
// bucket's older versions.
void ArchiveMaintenance::ReportLosses(const std::vector<backup::ObjectId>& lost) {
  backup::Catalogue marked = recorder_->draft();
  const uint64_t before = marked.CountLost();
  backup::MarkLost(lost, &marked);
  if (backup::EncodeCatalogue(marked) == backup::EncodeCatalogue(recorder_->draft())) return;
  backup::MarkLost(lost, recorder_->Change());
  recorder_->RequestManifest();
  if (marked.CountLost() == 0) return environment_.log(false, LogEvent("archive_objects_back"));
  if (marked.CountLost() < before) return;
  environment_.log(true, LogEvent("archive_objects_lost")
                             .Number("count", lost.size())
                             .Text("first", lost.front().Path())
                             .Text("reason",
                                   "objects of the archive are missing, so some moments cannot be "
                                   "restored: run keelctl archive verify, and check that all "
                                   "members see the same place and that nothing deletes there"));
}

void ArchiveMaintenance::ReportOthers(const backup::CheckFindings& findings) {
  ArchiveCounts::Leader& counts = counts_->leader;
  if (!std::exchange(counts.is_forked, !findings.forks.empty()) && counts.is_forked) {
    environment_.log(
        true,
        LogEvent("archive_forked")
            .Word("timeline", backup::TimelineName(recorder_->draft().timeline()))
            .Word("other", backup::TimelineName(findings.forks.front()))
            .Text("reason",
                  "another history of this cluster has written to its archive, because a copy "
                  "of its disks has run; see docs/reference/recovery.md, A fork"));
  }
  if (!std::exchange(counts.has_rivals, findings.has_rivals) && counts.has_rivals) {
    const auto own = backup::FolderOfCluster(*environment_.place, options_.cluster_id);
    environment_.log(
        true, LogEvent("archive_ambiguous")
                  .Text("reason",
                        "the address also has the archives of other clusters, so a restore of this "
                        "one needs the address " +
                            own->address() +
                            "; see docs/reference/recovery.md, Several clusters at one address"));
  }
}

// ---- addresses that the cluster has left ----

// A forgotten --restore-from must not bring back the state from before a move as the newest one.
void ArchiveMaintenance::MarkFormerAddress(const std::weak_ptr<void>& owner) {
  is_marking_ = true;
  const backup::Catalogue& catalogue = *recorder_->committed();
  const std::vector<backup::FormerAddress>& all = recorder_->draft().former_addresses;
  const backup::FormerAddress former = all[marks_++ % all.size()];
  const backup::ManifestId id{.record = {catalogue.timeline(), former.serial}, .has_left = true};
  const std::string note = backup::EncodeManifest({.catalogue = {.cluster_id = catalogue.cluster_id,
                                                                 .address = catalogue.address,
                                                                 .timelines = catalogue.timelines}},
                                                  {});
  environment_.mark_executor->Post([this, owner, environment = &environment_, former, id, note,
                                    cluster_id = catalogue.cluster_id] {
    const auto place = environment->open(former.address);
    const Status stored = place.ok()
                              ? backup::FolderOfCluster(**place, cluster_id)->Put(id.Name(), note)
                              : place.status();
    environment->executor->Post([this, owner, former, stored] {
      if (!owner.expired()) OnMarked(former, stored);
    });
  });
}

void ArchiveMaintenance::OnMarked(const backup::FormerAddress& former, const Status& status) {
  is_marking_ = false;
  if (status.code() == Code::kCancelled) return;
  if (status.ok() || recorder_->draft().uptime_ms - former.uptime_ms >= kMarkTriedMsMax) {
    std::erase_if(recorder_->Change()->former_addresses,
                  [&former](const auto& one) { return one.serial == former.serial; });
  }
  if (status.ok()) {
    return environment_.log(false, LogEvent("archive_move_noted").Text("left", former.address));
  }
  if (mark_pause_ms_ == 0)
    environment_.log(true, LogEvent("archive_move_not_noted").Text("reason", status.message()));
  mark_pause_ms_ = std::clamp(2 * mark_pause_ms_, options_.retry_ms, kMarkPauseMsMax);
  mark_due_ms_ = environment_.clock->MonotonicMs() + mark_pause_ms_;
}

}  // namespace keel::server
