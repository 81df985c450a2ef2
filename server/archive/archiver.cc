#include "server/archive/archiver.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "backup/archive/position_record.h"
#include "base/mutant.h"
#include "base/numbers.h"
#include "kv/command/command.h"
#include "server/node/messages/envelope.h"

namespace keel::server {

namespace {

// Returns whether a restore could show a difference because of this entry. A leader's first entry
// and the archive's own marks change no data. If marks counted, each archived mark would cause
// another one.
bool HasContent(const raft::Entry& entry, const std::optional<node::Envelope>& envelope) {
  if (entry.kind == raft::EntryKind::kNoop) return false;
  if (entry.kind == raft::EntryKind::kConfig || !envelope.has_value()) return true;
  const auto command = kv::DecodeCommand(envelope->command);
  return !command.has_value() || !std::holds_alternative<kv::ArchiveMarkOp>(command->operation);
}

}  // namespace

Archiver::Archiver(Options options, const Environment& environment)
    : options_(std::move(options)), environment_(environment) {}

void Archiver::Start() { RunLater(0); }

void Archiver::RunLater(uint64_t delay_ms) {
  environment_.executor->PostAfter(delay_ms * 1000, [this] { Poll(); });
}

void Archiver::Poll() {
  ReleaseWaitingBase();
  const ArchiveSource::SourceStatus source_status = environment_.source->Poll();
  if (!source_status.leads) {
    if (leading_) Forget();
    return RunLater(options_.interval_ms);
  }
  if (!leading_) {
    leading_ = true;
    ++leadership_epoch_;
    failing_ = false;
    const MutexLock lock(&counts_mutex_);
    counts_.leads = true;
    covered_as_of_ms_ = environment_.clock->MonotonicMs();
  }
  RunAsLeader(source_status);
}

void Archiver::Forget() {
  leading_ = false;
  at_.reset();
  covered_ = Index();
  needs_base_ = false;
  const MutexLock lock(&counts_mutex_);
  counts_.leads = false;
  counts_.has_alarm = false;
}

// Each step does one thing, and its last line schedules the next step.
void Archiver::RunAsLeader(const ArchiveSource::SourceStatus& source_status) {
  if (!prepared_) {
    prepared_ = CheckStep(environment_.prepare(), "prepare");
    if (!prepared_) return RunLater(options_.retry_ms);
  }
  if (!at_.has_value() && !needs_base_) {
    if (!CheckStep(Resume(source_status), "resume")) return RunLater(options_.retry_ms);
  }
  if (needs_base_) {
    if (!writing_base_ && !source_status.applied.IsNone()) BeginBase(/*begins_chain=*/true);
    return RunLater(failing_ ? options_.retry_ms : options_.interval_ms);
  }
  // This member has not applied that entry yet.
  if (!at_.has_value()) return RunLater(options_.interval_ms);
  if (source_status.log_base > at_->index) {
    if (KEEL_MUTANT(kArchiveGapSkipped)) {
      at_->index = source_status.log_base;
      return RunLater(0);
    }
    ReportGap(at_->index, kLogIsGone);
    at_.reset();  // the next step finds the position in the archive
    return RunLater(0);
  }
  if (IsBaseDue()) BeginBase(/*begins_chain=*/false);
  if (source_status.applied > covered_ || IsBehindABase()) return Fetch(source_status);
  SetCovered(covered_, environment_.clock->MonotonicMs());
  MarkLater(source_status);
  PutTip(source_status);
  RunLater(options_.interval_ms);
}

void Archiver::Fetch(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t as_of_ms = environment_.clock->MonotonicMs();
  environment_.source->Read(
      {.first = at_->index.Next(), .size_bytes_max = options_.segment_bytes_max},
      [this, source_status, as_of_ms, epoch = leadership_epoch_](std::vector<raft::Entry> entries) {
        environment_.executor->Post(
            [this, source_status, as_of_ms, epoch, entries = std::move(entries)]() mutable {
              if (epoch != leadership_epoch_ || !leading_ || !at_.has_value())
                return RunLater(options_.interval_ms);
              const Index before = covered_;
              OnEntries(source_status, std::move(entries));
              if (covered_ >= source_status.applied) SetCovered(covered_, as_of_ms);
              const bool has_more = covered_ > before && covered_ < source_status.applied;
              RunLater(failing_ ? options_.retry_ms : has_more ? 0 : options_.interval_ms);
            });
      });
}

void Archiver::OnEntries(const ArchiveSource::SourceStatus& source_status,
                         std::vector<raft::Entry> entries) {
  bool has_content = false;
  std::vector<backup::ArchivedEntry> taken =
      SelectEntries(entries, source_status.applied, &has_content);
  // The log no longer has these entries, or cannot be read now. The next step finds out which.
  if (taken.empty()) return;
  if (taken.front().term < at_->term) {
    (void)CheckStep(
        DataLoss("the archive belongs to another history than this cluster, because it ends in a "
                 "later term than the log has at that index: set --archive to another directory"),
        "follow");
    return;
  }
  const Index last = at_->index + taken.size();
  // Up to the newest base everything is archived, even entries without content, because a missing
  // index would look like a gap.
  if (has_content || last < source_status.applied || IsBehindABase()) {
    if (!CheckStep(StoreSegment(source_status, std::move(taken)), "ship")) return;
    if (segments_since_maintenance_ >= options_.maintenance_every_segments)
      (void)CheckStep(PruneAndJoin(), "prune");
  }
  covered_ = std::max(covered_, last);
  MarkLater(source_status);
}

std::vector<backup::ArchivedEntry> Archiver::SelectEntries(const std::vector<raft::Entry>& entries,
                                                           Index through, bool* has_content) const {
  std::vector<backup::ArchivedEntry> taken;
  uint64_t time_ms = at_->time_ms;
  for (const raft::Entry& entry : entries) {
    if (entry.index != at_->index + (taken.size() + 1) || entry.index > through) break;
    std::optional<node::Envelope> envelope;
    if (entry.kind == raft::EntryKind::kCommand) {
      envelope = node::DecodeEnvelope(entry.payload.view());
    }
    if (envelope.has_value()) time_ms = std::max(time_ms, envelope->stamped_ms);
    *has_content = *has_content || HasContent(entry, envelope);
    taken.push_back({.kind = static_cast<uint8_t>(entry.kind),
                     .term = entry.term,
                     .time_ms = time_ms,
                     .payload = std::string(entry.payload.view())});
  }
  return taken;
}

Status Archiver::StoreSegment(const ArchiveSource::SourceStatus& source_status,
                              std::vector<backup::ArchivedEntry> entries) {
  const Index last = at_->index + entries.size();
  KEEL_ASSIGN_OR_RETURN(
      const backup::SealedSegment sealed,
      backup::SealSegment(
          {.cluster_id = options_.cluster_id,
           .member_id = options_.member.value(),
           .written_ms = environment_.clock->WallMs(),
           .previous = *at_,
           .begins_chain = begins_chain_,
           .revision = last == source_status.applied ? source_status.revision : Revision(),
           .entries = std::move(entries)},
          options_.key));
  const std::string name = backup::SegmentName({at_->index.Next(), last});
  KEEL_RETURN_IF_ERROR(environment_.store->Put(name, sealed.bytes));
  at_ = sealed.last;
  begins_chain_ = false;
  tip_ms_ = environment_.clock->MonotonicMs();
  ++segments_since_maintenance_;
  const MutexLock lock(&counts_mutex_);
  ++counts_.segments;
  counts_.bytes += sealed.bytes.size();
  counts_.shipped = at_->index;
  return {};
}

void Archiver::MarkLater(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (KEEL_MUTANT(kArchiveMarkedEarly) && source_status.applied > source_status.marked) {
    return environment_.source->Mark(source_status.applied);
  }
  if (at_->index <= source_status.marked || now_ms < marked_ms_ + options_.mark_every_ms) return;
  marked_ms_ = now_ms;
  environment_.source->Mark(at_->index);
}

// Records that nothing has changed up to a moment shortly before now. The margin covers writes with
// an earlier timestamp that may still arrive.
void Archiver::PutTip(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  const bool is_idle = source_status.is_idle || KEEL_MUTANT(kArchiveTipAhead);
  if (!is_idle || now_ms < tip_ms_ + options_.tip_every_ms) return;
  tip_ms_ = now_ms;
  const uint64_t time_ms = source_status.time_ms;
  const backup::Tip tip{.cluster_id = options_.cluster_id,
                        .at = *at_,
                        .whole_until_ms = time_ms - std::min(time_ms, options_.tip_margin_ms)};
  (void)CheckStep(environment_.store->Put(std::string(backup::kTipName), backup::EncodeTip(tip)),
                  "tip");
}

void Archiver::SetCovered(Index through, uint64_t as_of_ms) {
  const MutexLock lock(&counts_mutex_);
  reported_covered_ = through;
  covered_as_of_ms_ = as_of_ms;
}

bool Archiver::CheckStep(const Status& status, std::string_view what) {
  if (status.ok() == failing_) {
    failing_ = !status.ok();
    LogEvent event(failing_ ? "archive_failed" : "archive_recovered");
    event.Word("step", what);
    if (failing_) event.Text("reason", status.ToString());
    environment_.log(failing_, event);
  }
  const MutexLock lock(&counts_mutex_);
  if (!status.ok()) ++counts_.failures;
  counts_.has_alarm = failing_ || needs_base_;
  return status.ok();
}

ArchiveCounts Archiver::counts() const {
  const ArchiveSource::SourceStatus source_status = environment_.source->Poll();
  const MutexLock lock(&counts_mutex_);
  ArchiveCounts counts = counts_;
  if (!source_status.leads) return counts;
  // A new leader has not looked at the archive yet, so its state is unknown.
  if (!counts.leads) {
    counts.exposure_ms = options_.interval_ms;
    return counts;
  }
  const bool waits = source_status.applied > reported_covered_;
  if (KEEL_MUTANT(kArchiveHidesExposure) ? failing_ && waits : waits) {
    counts.exposure_ms = environment_.clock->MonotonicMs() - covered_as_of_ms_;
  }
  counts.has_alarm = counts.has_alarm || counts.exposure_ms >= options_.exposure_alarm_ms;
  return counts;
}

}  // namespace keel::server
