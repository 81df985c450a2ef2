#include "server/backup/archiver/archiver.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/backup/archive/find.h"
#include "server/backup/archiver/leadership.h"
#include "server/backup/archiver/new_timeline.h"

namespace keel::server {

namespace {

// A member notices this soon that it has become the leader.
constexpr uint64_t kFollowerPollMsMax = 250;

}  // namespace

Archiver::Archiver(Options options, Environment environment)
    : options_(std::move(options)), environment_(std::move(environment)) {}

Archiver::~Archiver() = default;

void Archiver::Start() {
  environment_.executor->Post([this] { Step(); });
}

void Archiver::Flush(OnceCallback<> done) {
  environment_.executor->Post([this, done = std::move(done)]() mutable {
    if (leadership_ == nullptr) return std::move(done)();
    leadership_->Flush(environment_.source->Poll().applied, std::move(done));
    RunLater(0);
  });
}

// While the log is being read, its reply schedules the next step.
void Archiver::RunLater(uint64_t delay_ms) {
  Publish();
  if (is_reading_) return;
  environment_.executor->PostAfter(delay_ms * 1'000, [this, wakeup = ++wakeup_] {
    if (wakeup == wakeup_) Step();
  });
}

void Archiver::Step() {
  const uint64_t polled_ms = environment_.clock->MonotonicMs();
  const ArchiveSource::SourceStatus status = environment_.source->Poll();
  if (term_.has_value() && (!status.leads || status.term != term_)) End();
  if (status.leads && !term_.has_value()) {
    term_ = status.term;
    counts_.leader = {.is_active = true, .covered_as_of_ms = polled_ms};
  }
  if (!status.leads || !status.is_ready)
    return RunLater(std::min(options_.interval_ms, kFollowerPollMsMax));
  if (leadership_ != nullptr && !leadership_->Follow(status)) leadership_.reset();
  if (leadership_ == nullptr) {
    const Status begun = Begin(status);
    if (!begun.ok()) (void)CheckStep(begun, "resume");
    if (leadership_ == nullptr) return RunLater(options_.retry_ms);
  }
  const std::optional<ArchiveSource::Piece> piece = leadership_->EntriesToRead(status);
  if (!piece.has_value()) return Finish(status, polled_ms);
  is_reading_ = true;
  ++wakeup_;
  environment_.source->Read(*piece, [this, status, polled_ms](std::vector<raft::Entry> entries) {
    environment_.executor->Post([this, status, polled_ms, entries = std::move(entries)] {
      is_reading_ = false;
      leadership_->AddEntries(status, entries);
      Finish(status, polled_ms);
    });
  });
}

void Archiver::Finish(const ArchiveSource::SourceStatus& status, uint64_t polled_ms) {
  RunLater(leadership_->Work(status, polled_ms));
}

Status Archiver::Begin(const ArchiveSource::SourceStatus& status) {
  const auto folder = environment_.place == nullptr
                          ? nullptr
                          : backup::FolderOfCluster(*environment_.place, options_.cluster_id);
  KEEL_ASSIGN_OR_RETURN(backup::Catalogue first,
                        BeginTimeline({.id = prng_.Next() | 1,
                                       .cluster_id = options_.cluster_id,
                                       .address = options_.address,
                                       .place = environment_.place,
                                       .folder = folder.get(),
                                       .keys = options_.keys,
                                       .retention = options_.retention,
                                       .rehearsals = status.records->rehearsals().tail,
                                       .log_base = status.log_base},
                                      status.records->catalogue()));
  first.has_encryption_at_rest = options_.has_encryption_at_rest;
  // Without an archive, only a move that is not noted yet needs records.
  if (folder == nullptr && first.former_addresses.empty() && first.first_serial <= first.serial())
    return {};
  first.rejected = status.rejected;
  if (first.is_cut_off) {
    const backup::Base& base = first.bases.back();
    const std::span<const backup::Run> runs = first.RunsAfter(base.at.index);
    // An idle cluster's log holds little but the archive's own records, which nobody misses.
    if ((runs.empty() ? base.at.revision : runs.back().revision) != status.times.revision)
      ReportGap(first.EndAfter(base).index);
  }
  leadership_ = std::make_shared<Leadership>(this, std::move(first));
  return {};
}

void Archiver::End() {
  term_.reset();
  leadership_.reset();
  is_failing_ = false;
  is_gap_reported_ = false;
  counts_.leader = {};
}

// Reports a gap in the log and the metrics at once, even if the archive cannot be written.
void Archiver::ReportGap(Index behind) {
  if (std::exchange(is_gap_reported_, true)) return;
  ++counts_.gaps;
  environment_.log(true, LogEvent("archive_gap")
                             .Number("behind", behind)
                             .Text("reason",
                                   "the log no longer has the entries that follow the archive's "
                                   "last one: a new base is written, and the time in between "
                                   "cannot be restored"));
}

bool Archiver::CheckStep(const Status& status, std::string_view what) {
  if (status.code() == Code::kCancelled) return false;  // the member is stopping
  if (status.ok() == is_failing_) {
    is_failing_ = !status.ok();
    LogEvent event(is_failing_ ? "archive_failed" : "archive_recovered");
    event.Word("step", what);
    if (is_failing_) event.Text("reason", status.ToString());
    environment_.log(is_failing_, event);
  }
  if (!status.ok()) ++counts_.failures;
  return status.ok();
}

void Archiver::Publish() {
  const MutexLock lock(&mutex_);
  published_ = counts_;
  published_.leader.has_alarm = counts_.leader.has_alarm || is_failing_;
}

ArchiveCounts Archiver::counts() const {
  const ArchiveSource::SourceStatus status = environment_.source->Poll();
  const MutexLock lock(&mutex_);
  ArchiveCounts counts = published_;
  ArchiveCounts::Leader& leader = counts.leader;
  if (!status.leads || options_.address.empty()) return counts;
  // A new leader has not looked at the archive yet, so its state is unknown.
  if (!leader.is_active) {
    counts.exposure_ms = options_.interval_ms;
    return counts;
  }
  const bool waits = status.applied > leader.covered;
  if (KEEL_MUTANT(kArchiveHidesExposure) ? leader.has_alarm && waits : waits) {
    counts.exposure_ms =
        std::max<uint64_t>(environment_.clock->MonotonicMs() - leader.covered_as_of_ms, 1);
  }
  leader.has_alarm = leader.has_alarm || counts.exposure_ms >= options_.exposure_alarm_ms;
  return counts;
}

}  // namespace keel::server
