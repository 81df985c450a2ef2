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

// A member notices this soon that it has become the leader.
constexpr uint64_t kFollowerPollMsMax = 250;
// Beyond this, segments stay as they are, so that a slow store takes no more memory.
constexpr size_t kWaitingMergesMax = 4;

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
    : options_(std::move(options)),
      environment_(environment),
      cleaner_({.clock = environment.clock,
                .store = environment.store,
                .key = options_.key,
                .base_interval_ms = options_.base_interval_ms,
                .retention_ms = options_.retention_ms,
                .daily_bases = options_.daily_bases,
                .merged_kept_ms = options_.merged_kept_ms}),
      merger_(options_.maintenance_every_segments) {}

void Archiver::Start() { RunLater(0); }

void Archiver::RequestBase() {
  environment_.executor->Post([this] {
    base_due_ms_ = 0;
    is_base_requested_ = true;
  });
}

void Archiver::RequestTip(OnceCallback<> done) {
  environment_.executor->Post([this, done = std::move(done)]() mutable {
    const ArchiveSource::SourceStatus source_status = environment_.source->Poll();
    if (source_status.leads && source_status.term == term_ && at_.has_value() &&
        !unchecked_end_.has_value()) {
      tip_due_ms_ = 0;
      PutTip(source_status);
    }
    std::move(done)();
  });
}

void Archiver::RunLater(uint64_t delay_ms) {
  environment_.executor->PostAfter(delay_ms * 1000, [this] { Poll(); });
}

void Archiver::Poll() {
  ReleaseWaitingBase();
  const ArchiveSource::SourceStatus source_status = environment_.source->Poll();
  if (leading_ && (!source_status.leads || source_status.term != term_)) Forget();
  if (!source_status.leads) return RunLater(std::min(options_.interval_ms, kFollowerPollMsMax));
  if (!leading_) {
    leading_ = true;
    term_ = source_status.term;
    ownership_ = {.is_only_writer = term_ == options_.own_term,
                  .leads_since_ms = environment_.clock->MonotonicMs()};
    cleaning_.next.removes_unfinished = true;
    failing_ = false;
    const MutexLock lock(&counts_mutex_);
    counts_.leads = true;
    covered_as_of_ms_ = environment_.clock->MonotonicMs();
  }
  if (!source_status.has_current_settings) {
    return RunLater(std::min(options_.interval_ms, kFollowerPollMsMax));
  }
  RunAsLeader(source_status);
}

void Archiver::Forget() {
  leading_ = false;
  at_.reset();
  covered_ = Index();
  needs_base_ = false;
  merger_.Clear();
  const MutexLock lock(&counts_mutex_);
  counts_.leads = false;
  counts_.covered = Index();
  counts_.restorable_ms = 0;
  counts_.is_cleaning_failing = false;
  counts_.has_base_failed = false;
  counts_.has_alarm = false;
}

// Each step does one thing, and its last line schedules the next step.
void Archiver::RunAsLeader(const ArchiveSource::SourceStatus& source_status) {
  if (at_.has_value()) CheckOwnerNote();
  if (!prepared_) {
    prepared_ = CheckStep(environment_.store->Prepare(), "prepare");
    if (!prepared_) return RunLater(options_.retry_ms);
  }
  if (source_status.owner == 0) {
    environment_.source->Mark({.owner = options_.new_owner});
    return RunLater(std::min(options_.interval_ms, kFollowerPollMsMax));
  }
  if (!at_.has_value() && !needs_base_) {
    if (!CheckStep(Resume(source_status), "resume")) return RunLater(options_.retry_ms);
  }
  if (needs_base_) {
    // A deposed leader may still be uploading entries of earlier terms in a chain of its own. A
    // restore cannot follow two chains that overlap, so the new one begins in this term.
    if (!writing_base_ && source_status.applied_term == term_) BeginBase(/*begins_chain=*/true);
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
  if (source_status.log_base == at_->index) unchecked_end_.reset();
  if (unchecked_end_.has_value()) return Fetch(source_status);
  if (IsBaseDue()) BeginBase(/*begins_chain=*/false);
  if (source_status.applied > covered_ || IsBehindABase()) {
    if (!failing_) PutTip(source_status);
    return Fetch(source_status);
  }
  SetCovered(covered_, environment_.clock->MonotonicMs());
  MarkLater(source_status);
  PutTip(source_status);
  RunLater(options_.interval_ms);
}

void Archiver::Fetch(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t as_of_ms = environment_.clock->MonotonicMs();
  environment_.source->Read(
      {.first = unchecked_end_.has_value() ? at_->index : at_->index.Next(),
       .size_bytes_max = options_.segment_bytes_max},
      [this, source_status, as_of_ms](std::vector<raft::Entry> entries) {
        environment_.executor->Post(
            [this, source_status, as_of_ms, entries = std::move(entries)]() mutable {
              if (!at_.has_value()) return RunLater(options_.interval_ms);
              if (unchecked_end_.has_value() && !CheckHistory(&entries))
                return RunLater(options_.retry_ms);
              const Index before = covered_;
              OnEntries(source_status, std::move(entries));
              if (covered_ >= source_status.applied) SetCovered(covered_, as_of_ms);
              const bool has_more = covered_ > before && covered_ < source_status.applied;
              RunLater(failing_ ? options_.retry_ms : has_more ? 0 : options_.interval_ms);
            });
      });
}

// Takes the first entry. A cluster on copied disks has the same owner number, but another log.
bool Archiver::CheckHistory(std::vector<raft::Entry>* entries) {
  if (entries->empty()) return false;
  const raft::Entry& own = entries->front();
  if (own.term != unchecked_end_->term || own.payload.view() != unchecked_end_->payload) {
    return CheckStep(DataLoss(std::string(kOtherHistory)), "follow");
  }
  entries->erase(entries->begin());
  unchecked_end_.reset();
  return true;
}

void Archiver::OnEntries(const ArchiveSource::SourceStatus& source_status,
                         std::vector<raft::Entry> entries) {
  bool has_content = false;
  std::vector<backup::ArchivedEntry> taken =
      SelectEntries(entries, source_status.applied, &has_content);
  // The log no longer has these entries, or cannot be read now. The next step finds out which.
  if (taken.empty()) return;
  if (taken.front().term < at_->term) {
    (void)CheckStep(DataLoss(std::string(kOtherHistory)), "follow");
    return;
  }
  const Index last = at_->index + taken.size();
  // Up to the newest base everything is archived, even entries without content, because a missing
  // index would look like a gap.
  if (has_content || last < source_status.applied || IsBehindABase()) {
    if (!CheckStep(StoreSegment(source_status, std::move(taken)), "ship")) return;
    CountObject();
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
    if (envelope.has_value()) time_ms = kv::NextLogTime(time_ms, envelope->stamped_ms);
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
  const backup::Stamp stamp = NewStamp();
  backup::SegmentDraft draft{
      .cluster_id = options_.cluster_id,
      .member_id = options_.member.value(),
      .written_ms = stamp.written_ms,
      .previous = *at_,
      .begins_chain = begins_chain_,
      .revision = last == source_status.applied ? source_status.revision : Revision(),
      .entries = std::move(entries)};
  KEEL_ASSIGN_OR_RETURN(const backup::SealedSegment sealed,
                        backup::SealSegment(draft, options_.key));
  KEEL_RETURN_IF_ERROR(
      environment_.store->Put(backup::SegmentName({at_->index.Next(), last}, stamp), sealed.bytes));
  at_ = sealed.last;
  begins_chain_ = false;
  // A tip also shows if the last segments get lost, so the first one in a pause comes early.
  idle_tip_due_ms_ = environment_.clock->MonotonicMs() + options_.tip_margin_ms + 1'000;
  for (backup::SegmentDraft& merged : merger_.Add(std::move(draft), sealed.last)) {
    if (cleaning_.waiting_merges == kWaitingMergesMax) break;
    ++cleaning_.waiting_merges;
    environment_.base_executor->Post([this, term = term_, merged = std::move(merged)]() mutable {
      const Status stored = cleaner_.StoreMerged(std::move(merged), term);
      environment_.executor->Post([this, stored] {
        --cleaning_.waiting_merges;
        if (!stored.ok()) OnCleaned(stored);
      });
    });
  }
  const MutexLock lock(&counts_mutex_);
  ++counts_.segments;
  counts_.bytes += sealed.bytes.size();
  counts_.shipped = counts_.covered = at_->index;
  counts_.restorable_ms = kv::NextLogTime(counts_.restorable_ms, at_->time_ms);
  return {};
}

void Archiver::MarkLater(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (KEEL_MUTANT(kArchiveMarkedEarly) && source_status.applied > source_status.marked) {
    return environment_.source->Mark({.through = source_status.applied});
  }
  if (at_->index <= source_status.marked || now_ms < marked_ms_ + options_.mark_every_ms) return;
  marked_ms_ = now_ms;
  environment_.source->Mark({.through = at_->index});
}

// Records how far the archive reaches. In a pause it also records that nothing has changed up to a
// moment shortly before now. The margin covers writes with an earlier timestamp that may still
// arrive.
void Archiver::PutTip(const ArchiveSource::SourceStatus& source_status) {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  const bool is_idle =
      (source_status.is_idle || KEEL_MUTANT(kArchiveTipAhead)) && covered_ >= source_status.applied;
  if (now_ms < (is_idle ? std::min(tip_due_ms_, idle_tip_due_ms_) : tip_due_ms_)) return;
  tip_due_ms_ = now_ms + options_.tip_every_ms;
  if (now_ms >= idle_tip_due_ms_ && is_idle) idle_tip_due_ms_ = UINT64_MAX;
  const uint64_t time_ms = is_idle ? source_status.time_ms : 0;
  const backup::Tip tip{.cluster_id = options_.cluster_id,
                        .at = *at_,
                        .whole_until_ms = time_ms - std::min(time_ms, options_.tip_margin_ms),
                        .times = source_status.times};
  // Readers take the tip with the newest stamp, so this member's clock must not decide it.
  const std::string name = backup::TipName(at_->index, {term_, source_status.time_ms});
  if (!CheckStep(environment_.store->Put(name, backup::EncodeTip(tip)), "tip")) return;
  CountObject();
  const MutexLock lock(&counts_mutex_);
  counts_.restorable_ms = std::max(counts_.restorable_ms, tip.whole_until_ms);
}

void Archiver::SetCovered(Index through, uint64_t as_of_ms) {
  const MutexLock lock(&counts_mutex_);
  reported_covered_ = counts_.covered = through;
  covered_as_of_ms_ = as_of_ms;
}

bool Archiver::CheckStep(const Status& status, std::string_view what) {
  if (status.code() == Code::kCancelled) return false;  // the member is stopping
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
