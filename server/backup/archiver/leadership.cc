#include "server/backup/archiver/leadership.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/mutant.h"
#include "server/backup/archive/find.h"
#include "server/backup/archiver/new_timeline.h"
#include "server/node/messages/envelope.h"

namespace keel::server {

namespace {

constexpr uint64_t kCommitPollMs = 10;
constexpr uint64_t kBasePauseMsMax = 60'000;
// A manifest also shows if the last segments get lost, so the first one in a pause comes early.
constexpr uint64_t kIdleManifestMs = 6'000;
constexpr uint64_t kUsPerS = 1'000'000;

// Returns whether a restore could show a difference because of this entry. A leader's first entry
// and the archive's own records change no data. If records counted, each would cause another one.
bool HasContent(const raft::Entry& entry, const std::optional<node::Envelope>& envelope) {
  if (entry.kind == raft::EntryKind::kNoop) return false;
  if (entry.kind == raft::EntryKind::kConfig || !envelope.has_value()) return true;
  const auto command = kv::DecodeCommand(envelope->command);
  return !command.has_value() || !std::holds_alternative<kv::ArchiveRecord>(command->operation);
}

// Writes a base piece by piece on its own executor, and keeps to the limit of the bandwidth.
struct BaseTask {
  void operator()() {
    if (timeline.expired()) return;
    const uint64_t before = writer->base().raw_bytes;
    const Result<bool> is_done = writer->Step();
    if (!is_done.ok() || *is_done) return done(writer->base(), is_done.status());
    const uint64_t pause_us = (writer->base().raw_bytes - before) * kUsPerS / bytes_per_s;
    Executor* const own = executor;
    own->PostAfter(pause_us, std::move(*this));
  }

  Executor* executor = nullptr;
  std::weak_ptr<void> timeline;
  std::shared_ptr<backup::BaseWriter> writer;
  uint64_t bytes_per_s = 0;
  std::function<void(const backup::Base&, const Status&)> done;
};

}  // namespace

Archiver::Leadership::Leadership(Archiver* archiver, backup::Catalogue first)
    : archiver_(archiver),
      recorder_(std::move(first)),
      uptime_origin_ms_(NowMs() - draft().uptime_ms),
      maintenance_(options_, environment_, &recorder_, &archiver_->counts_) {
  if (environment_.place == nullptr) return;
  cluster_folder_ = backup::FolderOfCluster(*environment_.place, options_.cluster_id);
  folder_ = cluster_folder_->Folder(backup::TimelineName(draft().timeline()));
  if (!draft().runs.empty() && draft().runs.back().timeline == draft().timeline())
    StartWriter(/*begins_chain=*/false);
}

Archiver::Leadership::~Leadership() {
  if (flushing_.done) std::move(flushing_.done)();
}

void Archiver::Leadership::StartWriter(bool begins_chain) {
  writer_.emplace(backup::SegmentWriter::Options{.folder = folder_.get(),
                                                 .cluster_id = options_.cluster_id,
                                                 .member_id = options_.member.value(),
                                                 .keys = options_.keys,
                                                 .whole_bytes = options_.segment_bytes,
                                                 .whole_pieces = options_.segment_pieces,
                                                 .begins_chain = begins_chain},
                  draft().runs.back());
}

void Archiver::Leadership::Flush(Index through, OnceCallback<> done) {
  if (flushing_.done) std::move(flushing_.done)();
  flushing_ = {.through = through, .done = std::move(done)};
  due_.upload_ms = 0;
}

// ---- reading the log ----

bool Archiver::Leadership::Follow(const SourceStatus& status) {
  if (!recorder_.Follow(status.records->catalogue())) return false;
  // A new timeline begins with a manifest, so a restore learns of the change at once.
  if (status.rejected != draft().rejected) return false;
  if (writer_.has_value() && status.log_base > writer_->at().index &&
      !KEEL_MUTANT(kArchiveGapSkipped)) {
    has_lost_log_ = true;
    archiver_->ReportGap(writer_->at().index);
    if (std::exchange(waiting_base_, nullptr) != nullptr) is_writing_base_ = false;
  }
  // The entries in memory and a base that has begun are still worth storing.
  return !has_lost_log_ || writer_->unstored_bytes() > 0 || writer_->must_repeat() ||
         is_writing_base_ || !recorder_.is_settled();
}

Index Archiver::Leadership::LastToRead(const SourceStatus& status) const {
  return waiting_base_ == nullptr ? status.applied
                                  : std::min(status.applied, waiting_base_->base().at.index);
}

std::optional<ArchiveSource::Piece> Archiver::Leadership::EntriesToRead(
    const SourceStatus& status) const {
  if (!writer_.has_value() || has_lost_log_ || writer_->must_repeat() ||
      writer_->at().index >= LastToRead(status) ||
      writer_->unstored_bytes() >= options_.upload_bytes_max) {
    return std::nullopt;
  }
  const Index skipped = KEEL_MUTANT(kArchiveGapSkipped) ? status.log_base : Index();
  return ArchiveSource::Piece{
      .first = std::max(writer_->at().index, skipped).Next(),
      .size_bytes_max = options_.upload_bytes_max - writer_->unstored_bytes()};
}

// Without entries, the log no longer has them, or cannot be read now. The next step finds out.
void Archiver::Leadership::AddEntries(const SourceStatus& status,
                                      const std::vector<raft::Entry>& entries) {
  const Index last = LastToRead(status);
  for (const raft::Entry& entry : entries) {
    if (entry.index > last) break;
    std::optional<node::Envelope> envelope;
    if (entry.kind == raft::EntryKind::kCommand)
      envelope = node::DecodeEnvelope(entry.payload.view());
    const uint64_t before_ms = writer_->at().time_ms;
    has_content_ = has_content_ || HasContent(entry, envelope);
    writer_->Add(
        {.kind = static_cast<uint8_t>(entry.kind),
         .term = entry.term,
         .time_ms = envelope ? kv::NextLogTime(before_ms, envelope->stamped_ms) : before_ms,
         .payload = std::string(entry.payload.view())});
  }
  is_behind_ = !entries.empty() && writer_->at().index < last;
}

// ---- one step ----

uint64_t Archiver::Leadership::Work(const SourceStatus& status, uint64_t polled_ms) {
  if (folder_ != nullptr && NowMs() >= due_.retry_ms && !Upload(status, polled_ms).ok()) {
    due_.retry_ms = NowMs() + options_.retry_ms;
    is_prepared_ = false;  // somebody may have removed the directory
    // Its view would keep deleted data on the disk for as long as the archive fails.
    if (std::exchange(waiting_base_, nullptr) != nullptr) is_writing_base_ = false;
  }
  maintenance_.Work(weak_from_this());
  Count();
  Record(status);
  const uint64_t now_ms = NowMs();
  if (std::exchange(is_behind_, false) && now_ms >= due_.retry_ms) return 0;
  if (recorder_.is_waiting() || waiting_base_ != nullptr)
    return std::min(kCommitPollMs, options_.interval_ms);
  if (now_ms < due_.retry_ms) return std::min(due_.retry_ms - now_ms, options_.interval_ms);
  return now_ms < due_.upload_ms ? due_.upload_ms - now_ms : options_.interval_ms;
}

// A reader must find the timeline before any of its objects counts, so its first manifest comes
// before all else.
Status Archiver::Leadership::Upload(const SourceStatus& status, uint64_t polled_ms) {
  const auto step = [this](const Status& result, std::string_view what) {
    (void)archiver_->CheckStep(result, what);
    return result;
  };
  if (recorder_.committed() == nullptr) return {};
  if (!is_prepared_) {
    if (const Status made = cluster_folder_->Prepare(); !made.ok()) return step(made, "prepare");
    if (recorder_.manifest() == nullptr)
      KEEL_RETURN_IF_ERROR(step(StoreManifest(status), "manifest"));
    if (const Status made = folder_->Prepare(); !made.ok()) return step(made, "prepare");
    is_prepared_ = true;
  }
  if (IsBaseDue(status)) BeginBase();
  const bool is_at_base =
      waiting_base_ != nullptr && writer_->at().index == waiting_base_->base().at.index;
  if (writer_.has_value()) {
    const bool is_due = (has_content_ && NowMs() >= due_.upload_ms) || is_behind_ ||
                        has_lost_log_ || writer_->unstored_bytes() >= options_.upload_bytes_max;
    if (writer_->must_repeat() || (is_due && writer_->unstored_bytes() > 0) ||
        (is_at_base && writer_->is_segment_open())) {
      KEEL_RETURN_IF_ERROR(step(StoreSegment(status), "ship"));
    }
    if (is_at_base && !writer_->is_segment_open()) ReleaseBase();
    if ((!has_content_ || KEEL_MUTANT(kArchiveTipAhead)) && writer_->at().index >= status.applied) {
      // Later entries may still get the millisecond of the last one.
      const uint64_t time_ms = status.times.clock.time_ms;
      recorder_.SetCoverage({.end = draft().runs.back().end.index,
                             .through = writer_->at().index,
                             .as_of_ms = polled_ms,
                             .until_ms = time_ms - std::min<uint64_t>(time_ms, 1)});
    }
  }
  return recorder_.is_manifest_due() ? step(StoreManifest(status), "manifest") : Status();
}

Status Archiver::Leadership::StoreSegment(const SourceStatus& status) {
  const Index last = writer_->at().index;
  const backup::Base* const base = waiting_base_ == nullptr ? nullptr : &waiting_base_->base();
  const bool is_at_base = base != nullptr && base->at.index == last;
  const uint64_t uploaded_bytes = writer_->uploaded_bytes();
  backup::Run run = draft().runs.back();
  KEEL_RETURN_IF_ERROR(writer_->Store({.ends_segment = is_at_base,
                                       .revision = is_at_base               ? base->at.revision
                                                   : last == status.applied ? status.times.revision
                                                                            : Revision(),
                                       .written_ms = environment_.clock->WallMs()},
                                      &run));
  recorder_.Change()->runs.back() = run;
  has_content_ = false;
  const bool is_urgent = last < status.applied || flushing_.done;
  due_.upload_ms = is_urgent ? 0 : NowMs() + options_.interval_ms;
  due_.idle_manifest_ms = NowMs() + kIdleManifestMs;
  ++archiver_->counts_.segments;
  archiver_->counts_.bytes += writer_->uploaded_bytes() - uploaded_bytes;
  return {};
}

Status Archiver::Leadership::StoreManifest(const SourceStatus& status) {
  const bool has_members = status.config != nullptr && status.membership != nullptr;
  KEEL_RETURN_IF_ERROR(recorder_.StoreManifest(
      {.rehearsals = backup::DecodeRehearsals(status.records->rehearsals().tail, draft()),
       .times = status.times,
       .config = has_members ? status.config->Encode(status.membership->Encode()) : ""},
      options_.keys, cluster_folder_.get()));
  due_.manifest_ms = NowMs() + options_.manifest_every_ms;
  return {};
}

void Archiver::Leadership::Record(const SourceStatus& status) {
  const uint64_t now_ms = NowMs();
  const bool is_flushed = flushing_.done && archiver_->counts_.leader.covered >= flushing_.through;
  const uint64_t rehearsals = status.records->rehearsals().serial;
  rehearsals_ = backup::DecodeRehearsals(status.records->rehearsals().tail, draft());
  if (recorder_.manifest() != nullptr && !recorder_.is_manifest_due() &&
      (now_ms >= std::min(due_.manifest_ms, due_.idle_manifest_ms) ||
       rehearsals != rehearsals_serial_ || (is_flushed && !flushing_.has_requested_manifest))) {
    recorder_.RequestManifest();
    flushing_.has_requested_manifest = is_flushed;
    due_.manifest_ms = now_ms + options_.manifest_every_ms;
    if (now_ms >= due_.idle_manifest_ms) due_.idle_manifest_ms = UINT64_MAX;
    if (!is_writing_base_) backup::Prune(options_.retention, recorder_.Change(), rehearsals_);
    rehearsals_serial_ = rehearsals;
  } else if (recorder_.committed() == nullptr) {
    rehearsals_serial_ = rehearsals;
  }
  if (flushing_.has_requested_manifest && recorder_.is_settled())
    std::move(std::exchange(flushing_, {}).done)();
  const auto record = recorder_.NextRecord({.now_ms = now_ms,
                                            .repeat_after_ms = options_.retry_ms,
                                            .uptime_ms = UptimeMs(),
                                            .checkpoint = {status.applied, status.state_hash}});
  if (record.has_value()) environment_.source->Propose(*record);
}

void Archiver::Leadership::Count() {
  ArchiveCounts::Leader& counts = archiver_->counts_.leader;
  const std::optional<Coverage> coverage = recorder_.CommittedCoverage();
  counts.has_alarm = folder_ != nullptr && draft().BaseOfEnd() == nullptr;
  if (!coverage.has_value()) return;
  const backup::ArchivePosition& end = recorder_.committed()->runs.back().end;
  counts.shipped = end.index;
  counts.covered = std::max({counts.covered, end.index, coverage->through});
  counts.covered_as_of_ms = std::max(counts.covered_as_of_ms, coverage->as_of_ms);
  counts.restorable_ms = std::max(end.time_ms, recorder_.manifest()->whole_until_ms);
}

// ---- bases ----

bool Archiver::Leadership::IsBaseDue(const SourceStatus& status) const {
  if (is_writing_base_ || has_lost_log_ || NowMs() < due_.base_ms) return false;
  const std::vector<backup::Base>& bases = draft().bases;
  if (!bases.empty() && bases.back().at.index >= status.applied) return false;
  const backup::Base* const base = draft().BaseOfEnd();
  // After a change of the key, the newest moment should not depend on the older keys.
  if (base == nullptr || !writer_.has_value() || base->key_id != draft().key.id) return true;
  const backup::Stretch since{base, draft().RunsAfter(base->at.index)};
  const backup::Rehearsals rehearsals =
      backup::DecodeRehearsals(status.records->rehearsals().tail, draft());
  return (since.log_bytes() > 0 && UptimeMs() - base->uptime_ms >= options_.base_interval_ms) ||
         since.log_bytes() >= std::max(options_.base_log_bytes, base->raw_bytes) ||
         since.runs.size() >= kRunsPerBase ||
         (rehearsals.has_failed && rehearsals.through >= base->at.index);
}

void Archiver::Leadership::BeginBase() {
  is_writing_base_ = true;
  waiting_base_ = std::make_shared<backup::BaseWriter>(
      backup::BaseWriter::Options{.folder = folder_,
                                  .view = environment_.source->View(),
                                  .base = {.timeline = draft().timeline(),
                                           .number = draft().bases_ended + 1,
                                           .written_ms = environment_.clock->WallMs(),
                                           .uptime_ms = UptimeMs(),
                                           .key_id = draft().key.id},
                                  .cluster_id = options_.cluster_id,
                                  .member_id = options_.member.value(),
                                  .keys = options_.keys});
  if (writer_.has_value()) return;
  // The segments after the first base are stored while it is written, however long that takes.
  const backup::BasePosition& at = waiting_base_->base().at;
  const backup::ArchivePosition begin = backup::BeginChain(
      options_.cluster_id, {.index = at.index, .term = at.term, .time_ms = at.time_ms});
  recorder_.Change()->runs.push_back(
      {.timeline = draft().timeline(), .begin = begin, .end = begin, .revision = at.revision});
  StartWriter(/*begins_chain=*/true);
}

void Archiver::Leadership::ReleaseBase() {
  if (draft().runs.back().objects() > 0) {
    const backup::Run next = draft().runs.back().Next(draft().timeline());
    recorder_.Change()->runs.push_back(next);
  }
  const auto done = [archiver = archiver_, timeline = weak_from_this()](const backup::Base& base,
                                                                        const Status& status) {
    archiver->environment_.executor->Post([archiver, timeline, base, status] {
      if (const auto self = timeline.lock()) self->OnBase(base, status);
      archiver->RunLater(0);
    });
  };
  environment_.base_executor->Post(BaseTask{environment_.base_executor, weak_from_this(),
                                            std::move(waiting_base_), options_.base_bytes_per_s,
                                            done});
}

void Archiver::Leadership::OnBase(const backup::Base& base, const Status& status) {
  is_writing_base_ = false;
  backup::Catalogue* const catalogue = recorder_.Change();
  catalogue->bases_ended = base.number;
  archiver_->counts_.leader.has_base_failed = !status.ok();
  if (archiver_->CheckStep(status, "base")) {
    catalogue->bases.push_back(base);
    catalogue->is_cut_off = false;
    base_pause_ms_ = 0;
    archiver_->is_gap_reported_ = has_lost_log_;
    ++archiver_->counts_.bases;
    environment_.log(false, LogEvent("archive_base")
                                .Number("index", base.at.index)
                                .Number("revision", base.at.revision));
  } else {
    base_pause_ms_ = std::clamp(2 * base_pause_ms_, options_.retry_ms, kBasePauseMsMax);
    due_.base_ms = NowMs() + base_pause_ms_;
    is_prepared_ = false;
    maintenance_.ExpectUnfinished();
  }
  backup::Prune(options_.retention, catalogue, rehearsals_);
}

}  // namespace keel::server
