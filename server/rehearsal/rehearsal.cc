#include "server/rehearsal/rehearsal.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "backup/archive/archive_reader.h"
#include "backup/archive/find.h"
#include "backup/archive/verify.h"
#include "encryption/encrypted_files.h"
#include "kv/read/hash_keys.h"
#include "kv/store/store.h"
#include "server/observe/log.h"
#include "server/restore/archive_restore.h"
#include "server/restore/parts.h"
#include "server/restore/staging_directory.h"
#include "server/space/disk_space.h"

namespace keel::server {

namespace {

constexpr uint64_t kRehearsalPollMs = 250;
// After a rehearsal that has not passed, the next one comes this soon.
constexpr uint64_t kRehearsalRetryMs = 3'600'000;
constexpr uint64_t kArchivedWaitMsMax = 600'000;
constexpr uint64_t kRehearsalSliceMs = 20;
constexpr uint64_t kRehearsalPauseMsMax = 200;

void SleepMs(uint64_t ms) { std::this_thread::sleep_for(std::chrono::milliseconds(ms)); }

}  // namespace

void Rehearsal::Start() {
  environment_.executor->Post([this] {
    restore::RemoveTree(environment_.disk, scratch_);
    Poll();
  });
}

RehearsalCounts Rehearsal::counts() const {
  const ArchiveCounts archive = environment_.archiver->counts();
  const MutexLock lock(&mutex_);
  return {.passed_ms = std::max(counts_.passed_ms, archive.rehearsal_passed_ms),
          .failed_ms = std::max(counts_.failed_ms, archive.rehearsal_failed_ms),
          .skipped = counts_.skipped,
          .is_address_ambiguous = counts_.is_address_ambiguous};
}

void Rehearsal::Poll() {
  const ArchiveCounts archive = environment_.archiver->counts();
  if (archive.covered.IsNone()) {
    has_checked_address_ = false;
  } else if (!archive.has_alarm) {
    if (!std::exchange(has_checked_address_, true)) CheckAddress();
    if (IsDue()) Run();
  }
  environment_.executor->PostAfter(kRehearsalPollMs * 1'000, [this] { Poll(); });
}

bool Rehearsal::IsDue() const {
  if (environment_.interval_ms == 0 || environment_.clock->MonotonicMs() < retry_ms_) return false;
  const RehearsalCounts last = counts();
  // A time in the future comes from a wrong clock, and must not end the rehearsals.
  const uint64_t now_ms = environment_.clock->WallMs();
  const uint64_t distance_ms = std::max(now_ms, last.passed_ms) - std::min(now_ms, last.passed_ms);
  return last.has_failed() || distance_ms >= environment_.interval_ms;
}

void Rehearsal::Run() {
  const uint64_t began_ms = paused_ms_ = environment_.clock->MonotonicMs();
  // The next rehearsal reads the segments from this time on.
  const backup::Stamp stamp{.written_ms = environment_.clock->WallMs()};
  Sample sample;
  const Status result = Rehearse(&sample);
  restore::RemoveTree(environment_.disk, scratch_);
  if (result.code() == Code::kCancelled) return;
  const uint64_t ended_ms = environment_.clock->MonotonicMs();
  retry_ms_ = ended_ms + std::min(kRehearsalRetryMs, environment_.interval_ms);
  if (!result.ok() && result.code() != Code::kDataLoss) {
    KEEL_LOG(kWarning, "rehearsal_skipped").Text("reason", result.message());
    const MutexLock lock(&mutex_);
    ++counts_.skipped;
    return;
  }
  // Without the note, the next leader only rehearses earlier.
  (void)environment_.archive->Put(backup::RehearsalName(sample.revision, result.ok(), stamp), "");
  if (result.ok()) {
    CheckAddress();
    KEEL_LOG(kInfo, "rehearsal_passed")
        .Number("revision", sample.revision)
        .Number("took_ms", ended_ms - began_ms);
  } else {
    KEEL_LOG(kError, "rehearsal_failed")
        .Number("revision", sample.revision)
        .Text("reason", result.message());
    environment_.archiver->RequestBase();
  }
  const MutexLock lock(&mutex_);
  (result.ok() ? counts_.passed_ms : counts_.failed_ms) = stamp.written_ms;
}

// The live data is hashed first, because a compaction may remove the revision during the restore.
Status Rehearsal::Rehearse(Sample* sample) {
  // LevelDB needs room for a second copy of a part while it compacts.
  KEEL_RETURN_IF_ERROR(CheckSpace(environment_.node->StateBytes() / 2 * 3));
  const uint64_t gaps = environment_.archiver->counts().gaps;
  KEEL_ASSIGN_OR_RETURN(*sample, Hash(*environment_.node->view()));
  KEEL_RETURN_IF_ERROR(AwaitArchived(sample->index));
  const Status checked = CheckSegments();
  const Result<Sample> restored = checked.ok() ? RestoreAndHash(sample->revision) : checked;
  if (environment_.archiver->counts().gaps != gaps)
    return Aborted("the archive got a gap meanwhile");
  const Code code = restored.status().code();
  if (code == Code::kOutOfRange || code == Code::kNotFound || code == Code::kInvalidArgument ||
      code == Code::kPermissionDenied || code == Code::kFailedPrecondition) {
    return DataLoss(std::string(restored.status().message()));
  }
  KEEL_RETURN_IF_ERROR(restored.status());
  if (restored->revision == sample->revision && restored->hash == sample->hash) return {};
  return DataLoss(
      "the restored keys differ from this member's: run keelctl archive verify and keelctl "
      "endpoint hashkv --cluster");
}

Result<Rehearsal::Sample> Rehearsal::Hash(const kv::ReadView& view) {
  kv::KeysHasher hasher(view, Revision());
  while (!hasher.done()) {
    KEEL_RETURN_IF_ERROR(hasher.Step().status());
    KEEL_RETURN_IF_ERROR(Pause());
  }
  return Sample{view.applied(), view.revision(), hasher.result().hash};
}

Status Rehearsal::AwaitArchived(Index index) const {
  for (uint64_t waited_ms = 0; waited_ms < kArchivedWaitMsMax; waited_ms += kRehearsalPollMs) {
    const ArchiveCounts archive = environment_.archiver->counts();
    if (!archive.leads || environment_.must_stop()) return Cancelled("this member no longer leads");
    if (archive.covered >= index) return {};
    SleepMs(kRehearsalPollMs);
  }
  return Unavailable("the archive is behind");
}

Result<Rehearsal::Sample> Rehearsal::RestoreAndHash(Revision revision) {
  encryption::EncryptedFiles files(environment_.disk);
  if (!config_.encryption_key.file.empty() || !config_.encryption_key.command.empty()) {
    encryption::KeyRing ring;
    KEEL_RETURN_IF_ERROR(ring.AddRandomKey());
    files.Enable(std::move(ring), {scratch_});
  }
  const restore::RestoreOptions member{
      .files = &files,
      .clock = environment_.clock,
      .key = environment_.key,
      .version_max = config_.release.version_max,
      .engine = EngineLimitsOf(config_.limits),
      .on_progress = [this](const restore::RestoreOptions::Progress& /*at*/) -> Status {
        KEEL_RETURN_IF_ERROR(CheckSpace(0));
        return Pause();
      }};
  KEEL_ASSIGN_OR_RETURN(const restore::RestoredPoint point,
                        restore::RebuildState({.member = member,
                                               .archive = environment_.archive,
                                               .target = {.kind = restore::Target::Kind::kRevision,
                                                          .revision = revision}},
                                              scratch_));
  if (!point.damaged_bases.empty()) return DataLoss(point.damaged_bases.front());
  KEEL_ASSIGN_OR_RETURN(const auto engine, restore::OpenState(member, scratch_));
  KEEL_ASSIGN_OR_RETURN(const auto store, kv::Store::Open({.engine = engine.get()}));
  return Hash(*store->view());
}

// Damage is reported once. The new base then makes later moments independent of it.
Status Rehearsal::CheckSegments() {
  const RehearsalCounts last = counts();
  const uint64_t since_ms = std::max(last.passed_ms, last.failed_ms);
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue,
                        backup::ListCatalogue(environment_.archive));
  KEEL_RETURN_IF_ERROR(backup::CheckNoSegmentsAreLost(
      {.store = environment_.archive, .key = environment_.key}, catalogue, since_ms));
  for (const backup::IndexRange& range : catalogue.CoveredRanges()) {
    std::vector<backup::SegmentObject> chain = catalogue.ChainBehind(range.first.Prev());
    std::erase_if(chain, [since_ms](const backup::SegmentObject& segment) {
      return segment.stamp.written_ms < since_ms;
    });
    backup::SegmentQueue segments({.store = environment_.archive, .key = environment_.key}, chain);
    for (backup::SegmentObject object; !segments.empty();) {
      KEEL_RETURN_IF_ERROR(segments.Take(&object).status());
      KEEL_RETURN_IF_ERROR(Pause());
    }
  }
  return {};
}

void Rehearsal::CheckAddress() {
  const auto found = backup::FindArchive(environment_.place);
  if (!found.ok() && found.status().code() != Code::kInvalidArgument) return;  // proves nothing
  const std::string own = environment_.archive->address();
  const bool is_ambiguous = !found.ok() || (*found)->address() != own;
  {
    const MutexLock lock(&mutex_);
    const bool was_ambiguous = std::exchange(counts_.is_address_ambiguous, is_ambiguous);
    if (was_ambiguous || !is_ambiguous) return;
  }
  KEEL_LOG(kWarning, "archive_ambiguous")
      .Text("reason",
            "--archive also has the archives of other clusters, so a restore of this one needs "
            "--restore-from=" +
                own + "; see docs/reference/recovery.md, Several clusters at one address");
}

// The member refuses writes below free_bytes_min, so a rehearsal stays well above that.
Status Rehearsal::CheckSpace(uint64_t needed_bytes) const {
  KEEL_ASSIGN_OR_RETURN(const DiskRoom room,
                        FindScarcestDisk(environment_.disk, {config_.data_dir}));
  needed_bytes += 3 * room.free_bytes_min;
  if (room.available_bytes >= needed_bytes) return {};
  return ResourceExhausted("disk space is short: a rehearsal needs " +
                           std::to_string(needed_bytes) + " free bytes in " + config_.data_dir +
                           ", which has " + std::to_string(room.available_bytes) +
                           "; enlarge the disk");
}

Status Rehearsal::Pause() {
  const uint64_t worked_ms = environment_.clock->MonotonicMs() - paused_ms_;
  if (worked_ms < kRehearsalSliceMs) return {};
  if (environment_.must_stop()) return Cancelled("the member is stopping");
  SleepMs(std::min(worked_ms, kRehearsalPauseMsMax));
  paused_ms_ = environment_.clock->MonotonicMs();
  return {};
}

}  // namespace keel::server
