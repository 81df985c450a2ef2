// Finds the position at which to continue an archive, writes bases, and removes old files.
#include <algorithm>
#include <utility>

#include "backup/archive/ownership.h"
#include "backup/archive/position_record.h"
#include "backup/crypt.h"
#include "backup/snapshot_reader.h"
#include "base/mutant.h"
#include "server/archive/archiver.h"

namespace keel::server {

namespace {

using backup::ArchivePosition;
using backup::Catalogue;

constexpr uint64_t kUsPerS = 1'000'000;
constexpr uint64_t kBaseRetryMs = 60'000;
constexpr std::string_view kOtherKey =
    "the archive was created with another key: use the --archive-key-file that it was created "
    "with, or choose another address with keelctl settings set archive";
constexpr std::string_view kArchiveIsEmpty =
    "the archive is empty, but the cluster has archived data before: check that all members see "
    "the same place, and that a directory is mounted. A new base is written, and nothing "
    "before it can be "
    "restored from this archive";
// A listing takes a request for each 1,000 objects, so a large archive is cleaned less often.
constexpr uint64_t kListedPerNewObjectMax = 16;

}  // namespace

// Finds where to continue: after the last segment if the log still has the next entry, otherwise
// after the newest base. If neither is possible, there is a gap, and a new base is written. Makes
// existing files durable first, and stores the note about a gap before anything that follows it.
Status Archiver::Resume(const ArchiveSource::SourceStatus& source_status) {
  KEEL_ASSIGN_OR_RETURN(
      const Catalogue catalogue,
      backup::ListOwnArchive(environment_.store, source_status.owner, NewStamp()));
  if (!ownership_.is_only_writer && HasOtherWriter(catalogue)) return CheckNewerLeaderIsPossible();
  ownership_.is_only_writer = true;
  {
    const MutexLock lock(&counts_mutex_);
    counts_.own_term = term_;
  }
  ownership_.note = catalogue.owner_name;
  ownership_.check_due_ms = environment_.clock->MonotonicMs() + options_.owner_check_ms;
  const backup::BaseObject* base = catalogue.Newest();
  KEEL_ASSIGN_OR_RETURN(const std::optional<ArchivePosition> end, FindEnd(catalogue));
  if (base == nullptr) {
    // This also happens if the directory is not mounted, or is not the same on all members.
    if (!source_status.marked.IsNone()) ReportGap(Index(), kArchiveIsEmpty);
    needs_base_ = true;
    return {};
  }
  const Index newest = std::max(base->index, end.value_or(ArchivePosition()).index);
  if (newest > source_status.applied && source_status.is_idle) return CheckNewerLeaderIsPossible();
  KEEL_RETURN_IF_ERROR(CheckNewestBase(*base));
  const bool continues = end.has_value() && !catalogue.HasGapNote(end->index) &&
                         (end->index >= base->index || source_status.log_base <= end->index);
  begins_chain_ = !continues && (!end.has_value() || end->index < base->index);
  if (!begins_chain_) return ResumeAt(source_status, catalogue, *end);
  // The base contains entries that were committed before this member led. It will have applied them
  // soon.
  if (base->index > source_status.applied) return {};
  if (end.has_value()) KEEL_RETURN_IF_ERROR(NoteGap(catalogue, *end));
  unchecked_end_.reset();
  return ResumeAt(
      source_status, catalogue,
      backup::BeginChain(options_.cluster_id,
                         {.index = base->index, .term = base->term, .time_ms = base->time_ms}));
}

// A term has one leader, and this one has not written anything yet.
bool Archiver::HasOtherWriter(const Catalogue& catalogue) const {
  const auto is_not_older = [this](const auto& object) { return object.stamp.term >= term_; };
  return std::ranges::any_of(catalogue.bases, is_not_older) ||
         std::ranges::any_of(catalogue.segments, is_not_older);
}

// Called when the archive is ahead of this leader. A deposed leader soon learns of its successor.
Status Archiver::CheckNewerLeaderIsPossible() const {
  const uint64_t led_ms = environment_.clock->MonotonicMs() - ownership_.leads_since_ms;
  return led_ms <= options_.tip_margin_ms ? Status() : DataLoss(std::string(kOtherHistory));
}

// Without its note the archive was emptied or removed, and another cluster may have claimed it.
void Archiver::CheckOwnerNote() {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (now_ms < ownership_.check_due_ms) return;
  ownership_.check_due_ms = now_ms + options_.owner_check_ms;
  if (environment_.store->Get(ownership_.note).status().code() != Code::kNotFound) return;
  prepared_ = false;
  at_.reset();
  merger_.Clear();
  reported_gap_.reset();
}

// Checks that the base was written with this archive's key, and computes when the next base is due.
// After that only the monotonic clock is used: a wrong wall clock can make only this next base come
// too early, or one interval late.
Status Archiver::CheckNewestBase(const backup::BaseObject& base) {
  const auto header = backup::ReadFileHeader(environment_.store, base.name);
  // A damaged base is replaced by a newer one, but an archive of another format is left alone.
  const Code code = header.status().code();
  if (!header.ok() && code != Code::kDataLoss && code != Code::kInvalidArgument) {
    return header.status().WithContext(base.name);
  }
  if (header.ok()) {
    const auto cipher = backup::OpenCipher({.file = base.name,
                                            .key = options_.key,
                                            .is_encrypted = header->is_encrypted,
                                            .salt = header->salt,
                                            .key_check = header->key_check});
    if (!cipher.ok()) return cipher.status().WithContext(kOtherKey);
  }
  if (newest_base_ != base.index) {
    const uint64_t wall_ms = environment_.clock->WallMs();
    const uint64_t age_ms = wall_ms - std::min(wall_ms, header.ok() ? header->saved_ms : 0);
    base_due_ms_ = environment_.clock->MonotonicMs() + options_.base_interval_ms -
                   std::min(age_ms, options_.base_interval_ms);
  }
  newest_base_ = base.index;
  return {};
}

// Returns the position of the last archived entry and makes it durable; nothing if there are no
// entries.
Result<std::optional<ArchivePosition>> Archiver::FindEnd(const Catalogue& catalogue) {
  unchecked_end_.reset();
  std::vector<std::string> ends;
  if (catalogue.Newest() != nullptr) ends.push_back(catalogue.Newest()->name);
  const auto last = std::ranges::max_element(catalogue.segments, {}, &backup::SegmentObject::last);
  const bool has_last = last != catalogue.segments.end();
  if (has_last) ends.push_back(last->name);
  KEEL_RETURN_IF_ERROR(environment_.store->Settle(ends));
  if (!has_last) return std::optional<ArchivePosition>();
  const auto segment = backup::ReadAgainIfDamaged([&]() -> Result<backup::Segment> {
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, environment_.store->Get(last->name));
    const Status header = backup::DecodeSegmentHeader(bytes).status();
    if (header.code() == Code::kFailedPrecondition) return header.WithContext(last->name);
    auto opened = backup::OpenSegment({.name = last->name, .bytes = bytes, .key = options_.key});
    if (opened.status().code() != Code::kFailedPrecondition) return opened;
    return opened.status().WithContext(kOtherKey);
  });
  // After a gap note readers ignore the damaged segment, and the next step writes a new base.
  if (segment.status().code() == Code::kDataLoss) {
    ReportGap(last->first.Prev(), segment.status().message());
    KEEL_RETURN_IF_ERROR(NoteGap(catalogue, {.index = last->first.Prev()}));
  }
  KEEL_RETURN_IF_ERROR(segment.status());
  unchecked_end_ = segment->entries.back();
  return std::optional(segment->trailer.last);
}

Status Archiver::ResumeAt(const ArchiveSource::SourceStatus& source_status,
                          const Catalogue& catalogue, const ArchivePosition& end) {
  const bool is_noted = catalogue.HasGapNote(end.index);
  // Wait until this member has applied the archive's last entry. After a noted gap, wait for one
  // more entry, because the new base must come after the gap.
  if (end.index > source_status.applied || (is_noted && end.index == source_status.applied))
    return {};
  if (end.index < source_status.log_base || is_noted) {
    KEEL_RETURN_IF_ERROR(NoteGap(catalogue, end));
    needs_base_ = true;
    return {};
  }
  if (NeedsNewBase(catalogue, end.index)) OnMissingSegments();
  at_ = end;
  covered_ = end.index;
  const MutexLock lock(&counts_mutex_);
  counts_.shipped = counts_.covered = end.index;
  counts_.restorable_ms = end.time_ms;
  const auto time_of = [](const std::optional<backup::RehearsalObject>& note) {
    return note.has_value() ? note->stamp.written_ms : 0;
  };
  counts_.rehearsal_passed_ms = time_of(catalogue.passed_rehearsal);
  counts_.rehearsal_failed_ms = time_of(catalogue.failed_rehearsal);
  counts_.base_time_ms = catalogue.Newest()->time_ms;
  return {};
}

// Reports a gap in the log and the metrics at once, even if the archive cannot be written.
void Archiver::ReportGap(Index behind, std::string_view reason) {
  if (reported_gap_ == behind) return;
  reported_gap_ = behind;
  environment_.log(true, LogEvent("archive_gap").Number("behind", behind).Text("reason", reason));
  const MutexLock lock(&counts_mutex_);
  ++counts_.gaps;
  counts_.has_alarm = true;
}

void Archiver::OnMissingSegments() {
  ReportGap(newest_base_, "segments after the newest base are missing: a new base is written");
  base_due_ms_ = 0;
}

Status Archiver::NoteGap(const Catalogue& catalogue, const ArchivePosition& behind) {
  if (catalogue.HasGapNote(behind.index)) return {};
  ReportGap(behind.index, kLogIsGone);
  const Status noted =
      environment_.store->Put(backup::GapName(behind.index, NewStamp()),
                              backup::EncodeGapNote({.cluster_id = options_.cluster_id,
                                                     .behind = behind,
                                                     .noted_ms = environment_.clock->WallMs()}));
  return KEEL_MUTANT(kArchiveGapNotRecorded) ? Status() : noted;
}

void Archiver::BeginBase(bool begins_chain) {
  writing_base_ = true;
  base_began_ms_ = environment_.clock->MonotonicMs();
  environment_.source->ReadState(
      [this, begins_chain, stamp = NewStamp()](ArchiveSource::State state) {
        auto writer = std::make_shared<backup::BaseWriter>(
            backup::BaseWriter::Options{.store = environment_.store,
                                        .view = std::move(state.view),
                                        .place = state.place,
                                        .cluster_id = options_.cluster_id,
                                        .member_id = options_.member.value(),
                                        .stamp = stamp,
                                        .key = options_.key});
        if (begins_chain) {
          environment_.base_executor->Post(
              [this, writer] { WriteBase(writer, /*begins_chain=*/true); });
        } else {
          environment_.executor->Post([this, writer] { waiting_base_ = writer; });
        }
      });
}

// Drops the base if archiving has stopped, because its read view keeps deleted data on the disk.
void Archiver::ReleaseWaitingBase() {
  if (waiting_base_ == nullptr) return;
  if (at_.has_value() && at_->index >= waiting_base_->place().index) {
    environment_.base_executor->Post(
        [this, writer = std::move(waiting_base_)] { WriteBase(writer, /*begins_chain=*/false); });
  } else if (!at_.has_value() || failing_) {
    waiting_base_.reset();
    writing_base_ = false;
  }
}

bool Archiver::IsBehindABase() const {
  return at_->index < newest_base_ ||
         (waiting_base_ != nullptr && at_->index < waiting_base_->place().index);
}

// Runs on the base's executor. Writes one piece, then waits long enough to keep to the bandwidth
// limit.
void Archiver::WriteBase(std::shared_ptr<backup::BaseWriter> writer, bool begins_chain) {
  const uint64_t before = writer->bytes_written();
  const Result<bool> done = writer->Step();
  if (done.ok() && !*done) {
    const uint64_t pause_us =
        (writer->bytes_written() - before) * kUsPerS / options_.base_bytes_per_s;
    environment_.base_executor->PostAfter(
        pause_us,
        [this, writer = std::move(writer), begins_chain] { WriteBase(writer, begins_chain); });
    return;
  }
  environment_.executor->Post([this, place = writer->place(), name = writer->name(),
                               status = done.status(),
                               begins_chain] { OnBase(place, name, status, begins_chain); });
}

void Archiver::OnBase(const backup::BasePosition& place, const std::string& name,
                      const Status& status, bool begins_chain) {
  writing_base_ = false;
  if (!leading_) return;
  cleaning_.next.removes_unfinished = true;
  {
    const MutexLock lock(&counts_mutex_);
    counts_.has_base_failed = !status.ok();
  }
  if (!CheckStep(status, "base")) {
    cleaning_.next.failed_base = name;
    if (!begins_chain) base_due_ms_ = environment_.clock->MonotonicMs() + kBaseRetryMs;
    // The base may have been stored in spite of the error. Then look at the archive again to decide
    // how to continue.
    if (begins_chain && !IsSurelyAbsent(place)) {
      needs_base_ = false;
      at_.reset();
    }
    return;
  }
  environment_.log(
      false,
      LogEvent("archive_base").Number("index", place.index).Number("revision", place.revision));
  newest_base_ = place.index;
  base_due_ms_ = base_began_ms_ + options_.base_interval_ms;
  is_base_requested_ = false;
  if (begins_chain && needs_base_ && place.term == term_) {
    at_ = backup::BeginChain(options_.cluster_id,
                             {.index = place.index, .term = place.term, .time_ms = place.time_ms});
    begins_chain_ = true;
    unchecked_end_.reset();
    needs_base_ = false;
    covered_ = place.index;
  }
  {
    const MutexLock lock(&counts_mutex_);
    ++counts_.bases;
    counts_.base_time_ms = place.time_ms;
    counts_.covered = std::max(counts_.covered, place.index);
    counts_.restorable_ms = std::max(counts_.restorable_ms, place.time_ms);
    counts_.has_alarm = failing_ || needs_base_;
  }
  Clean();
}

bool Archiver::IsSurelyAbsent(const backup::BasePosition& place) const {
  const auto catalogue = backup::ListCatalogue(environment_.store);
  return catalogue.ok() && catalogue->BaseAt(place.index) == nullptr;
}

bool Archiver::IsBaseDue() const {
  return !writing_base_ && (at_->index > newest_base_ || is_base_requested_) &&
         environment_.clock->MonotonicMs() >= base_due_ms_;
}

void Archiver::CountObject() {
  const uint64_t due = std::max(options_.maintenance_every_segments,
                                cleaning_.listed_objects / kListedPerNewObjectMax);
  // A new leader removes the unfinished uploads of the old one soon.
  if (++cleaning_.new_objects >= due ||
      (cleaning_.next.removes_unfinished && cleaning_.new_objects > 1))
    Clean();
}

void Archiver::Clean() {
  if (std::exchange(cleaning_.is_running, true)) return;
  cleaning_.new_objects = 0;
  ArchiveCleaner::Pass pass = std::exchange(cleaning_.next, {});
  pass.term = term_;
  if (at_.has_value()) pass.shipped = at_->index;
  environment_.base_executor->Post([this, pass] {
    environment_.executor->Post([this, base = pass.shipped, findings = cleaner_.Clean(pass)] {
      cleaning_.is_running = false;
      cleaning_.listed_objects = findings.objects;
      if (findings.needs_base && !writing_base_ && newest_base_ < base) OnMissingSegments();
      OnCleaned(findings.status);
    });
  });
}

// The archiver logs a failed cleanup but raises no alarm, because extra objects harm no restore.
// A bucket with object lock refuses deletes all the time.
void Archiver::OnCleaned(const Status& status) {
  if (status.code() == Code::kCancelled) return;
  MutexLock lock(&counts_mutex_);
  const bool was_failing = std::exchange(counts_.is_cleaning_failing, !status.ok());
  lock.Unlock();
  if (status.ok() || was_failing) return;
  environment_.log(false, LogEvent("archive_cleaning_postponed").Text("reason", status.ToString()));
}

}  // namespace keel::server
