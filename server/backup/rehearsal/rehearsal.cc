#include "server/backup/rehearsal/rehearsal.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <string>
#include <thread>

#include "base/checksum.h"
#include "kv/index/archive_records.h"
#include "kv/read/hash_keys.h"
#include "kv/store/store.h"
#include "server/backup/archive/verify.h"
#include "server/backup/restore/parts.h"
#include "server/backup/restore/staging_directory.h"
#include "server/log/log.h"
#include "server/storage/disk_space.h"
#include "server/storage/encryption/encrypted_files.h"

namespace keel::server {

namespace {

constexpr uint64_t kRehearsalPollMs = 250;
// A leader leaves a rehearsal to the others for this long.
constexpr uint64_t kLeaderWaitsMs = 300'000;
// After a rehearsal that has not passed or not ended, the next one comes this soon.
constexpr uint64_t kRehearsalRetryMs = 3'600'000;
constexpr uint64_t kArchivedWaitMsMax = 600'000;
constexpr uint64_t kRehearsalSliceMs = 20;
constexpr uint64_t kRehearsalPauseMsMax = 200;
constexpr uint64_t kCommitPauseMsMax = 1'000;
// So many rehearsals in a row read each old object once more.
constexpr uint64_t kRehearsalsPerCycle = 7;

void SleepMs(uint64_t ms) { std::this_thread::sleep_for(std::chrono::milliseconds(ms)); }

// A time in the future comes from a wrong clock, and must not end the rehearsals.
uint64_t DistanceMs(uint64_t one_ms, uint64_t other_ms) {
  return std::max(one_ms, other_ms) - std::min(one_ms, other_ms);
}

// An object keeps its turn while the catalogue changes, so the rehearsals need no saved position.
bool IsReadAgain(Index last_of_object, uint64_t rehearsal_number) {
  return Checksum(std::to_string(last_of_object.value())) % kRehearsalsPerCycle ==
         rehearsal_number % kRehearsalsPerCycle;
}

bool HasDroppedObjects(const backup::Catalogue& before, const backup::Catalogue& now) {
  const auto is_kept = [&now](const backup::Base& base) { return now.Promises(base.id()); };
  return now.start != before.start || !std::ranges::all_of(before.bases, is_kept);
}

}  // namespace

RecordedArchive::RecordedArchive(const kv::ReadView& view)
    : catalogue(backup::DecodeCatalogue(view.archive()->catalogue()).value_or(backup::Catalogue())),
      rehearsals_serial(view.archive()->rehearsals().serial) {
  if (catalogue.address != view.settings().TextOr(kv::Setting::kArchive, "")) catalogue = {};
  rehearsals = backup::DecodeRehearsals(view.archive()->rehearsals().tail, catalogue);
}

void Rehearsal::Start() {
  environment_.executor->Post([this] {
    restore::RemoveTree(environment_.disk, scratch_);
    if (environment_.interval_ms != 0) Poll();
  });
}

void Rehearsal::Poll() {
  const RecordedArchive recorded(*environment_.node->view());
  if (IsOwnTurn(IsDue(recorded))) Run(recorded);
  environment_.executor->PostAfter(kRehearsalPollMs * 1'000, [this] { Poll(); });
}

bool Rehearsal::IsDue(const RecordedArchive& recorded) const {
  const backup::Base* const base = recorded.catalogue.BaseOfEnd();
  if (base == nullptr || recorded.catalogue.cluster_id != environment_.node->cluster_id())
    return false;
  const backup::Rehearsals& last = recorded.rehearsals;
  const uint64_t now_ms = environment_.clock->WallMs();
  const uint64_t retry_ms = std::min(kRehearsalRetryMs, environment_.interval_ms);
  // A member may have died during its rehearsal. One that is merely slow takes about as long again.
  if (last.claimed_ms != 0 && DistanceMs(now_ms, last.claimed_ms) < retry_ms + 4 * last.took_ms)
    return false;
  if (!last.has_failed) return DistanceMs(now_ms, last.passed_ms) >= environment_.interval_ms;
  return base->at.index > last.through && DistanceMs(now_ms, last.failed_ms) >= retry_ms;
}

bool Rehearsal::IsOwnTurn(bool is_due) {
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  due_since_ms_ = is_due ? std::optional(due_since_ms_.value_or(now_ms)) : std::nullopt;
  const node::NodeStatus status = environment_.node->status();
  if (!is_due || now_ms < retry_ms_ || status.leader.IsNone() || status.config == nullptr ||
      !environment_.node->holds_state() || !environment_.can_read()) {
    return false;
  }
  const bool has_follower = status.leader == status.id && status.config->members().size() > 1;
  return !has_follower || now_ms >= *due_since_ms_ + kLeaderWaitsMs;
}

bool Rehearsal::Commit(uint64_t serial, const backup::Rehearsals& rehearsals) const {
  const kv::ArchiveRecord record{.slot = kv::ArchiveSlot::kRehearsals,
                                 .serial = serial,
                                 .tail = backup::EncodeRehearsals(rehearsals)};
  const auto current = [this] { return environment_.node->view()->archive()->rehearsals(); };
  for (uint64_t pause_ms = kRehearsalSliceMs;
       current().serial < serial && !environment_.must_stop();
       pause_ms = std::min(2 * pause_ms, kCommitPauseMsMax)) {
    const auto ended = std::make_shared<std::promise<void>>();
    environment_.node->Propose(
        {.command = Payload::Of(kv::EncodeClusterCommand(record)),
         .essential = true,
         .done = [ended](const node::ProposalOutcome&) { ended->set_value(); }});
    const std::future<void> future = ended->get_future();
    while (future.wait_for(std::chrono::milliseconds(kRehearsalPollMs)) !=
           std::future_status::ready) {
      if (environment_.must_stop()) return false;
    }
    SleepMs(pause_ms);
  }
  return current() == record;
}

void Rehearsal::Run(const RecordedArchive& recorded) {
  const uint64_t began_ms = paused_ms_ = environment_.clock->MonotonicMs();
  backup::Rehearsals result = recorded.rehearsals;
  result.claimed_ms = environment_.clock->WallMs();
  result.claimed_by = environment_.node->id();
  // LevelDB needs room for a second copy of a part while it compacts.
  Status status = CheckSpace(environment_.node->StateBytes() / 2 * 3);
  const bool has_claimed = status.ok();
  if (has_claimed && !Commit(recorded.rehearsals_serial + 1, result)) return;
  // Each rehearsal makes two records, its claim and its result.
  if (has_claimed) status = Rehearse(recorded.rehearsals_serial / 2, &result);
  restore::RemoveTree(environment_.disk, scratch_);
  if (status.code() == Code::kCancelled) return;
  if (status.code() == Code::kDataLoss &&
      HasDroppedObjects(recorded.catalogue,
                        RecordedArchive(*environment_.node->view()).catalogue)) {
    status = Aborted("the retention may have deleted what the rehearsal was reading: " +
                     std::string(status.message()));
  }
  const uint64_t ended_ms = environment_.clock->MonotonicMs();
  if (status.ok()) {
    result.passed_ms = result.claimed_ms;
    KEEL_LOG(kInfo, "rehearsal_passed")
        .Number("revision", result.revision)
        .Number("took_ms", ended_ms - began_ms);
  } else if (status.code() == Code::kDataLoss) {
    result.failed_ms = result.claimed_ms;
    result.damaged_through = result.through;
    KEEL_LOG(kError, "rehearsal_failed")
        .Number("revision", result.revision)
        .Text("reason", status.message());
  } else {
    KEEL_LOG(kWarning, "rehearsal_skipped").Text("reason", status.message());
    ++skipped_;
    retry_ms_ = ended_ms + std::min(kRehearsalRetryMs, environment_.interval_ms);
    result = recorded.rehearsals;  // another member may have better luck
  }
  if (status.ok() || status.code() == Code::kDataLoss) result.has_failed = !status.ok();
  result.claimed_ms = 0;
  if (!has_claimed) return;
  // Another member may have taken this one for dead, and its claim must not hide the result.
  for (RecordedArchive now(*environment_.node->view());
       !environment_.must_stop() && now.catalogue.first_serial == result.first_serial &&
       now.rehearsals.through <= result.through && !Commit(now.rehearsals_serial + 1, result);) {
    now = RecordedArchive(*environment_.node->view());
  }
}

// The live data is hashed first, because a compaction may remove the revision during the restore.
Status Rehearsal::Rehearse(uint64_t number, backup::Rehearsals* result) {
  KEEL_ASSIGN_OR_RETURN(const Sample live, Hash(*environment_.node->view()));
  result->revision = live.revision;
  KEEL_ASSIGN_OR_RETURN(backup::Catalogue awaited, AwaitArchived(live.revision));
  const backup::Archive archive{.folder = environment_.folder,
                                .keys = environment_.keys,
                                .manifest = {.catalogue = std::move(awaited)}};
  const Index read_before =
      std::exchange(result->through, archive.catalogue().runs.back().end.index);
  const auto is_due = [&](Index last) { return last > read_before || IsReadAgain(last, number); };
  KEEL_RETURN_IF_ERROR(Verify(archive, is_due, result));
  Status replayed = Replay(archive, live, result);
  // A replay does not say which object is damaged. After an earlier failure, it uses only new ones.
  if (replayed.code() == Code::kDataLoss && !result->has_failed)
    (void)Verify(archive, [](Index) { return true; }, result);
  return replayed;
}

Status Rehearsal::Replay(const backup::Archive& archive, const Sample& live,
                         backup::Rehearsals* result) {
  const restore::Target target{.kind = restore::Target::Kind::kRevision, .revision = live.revision};
  KEEL_ASSIGN_OR_RETURN(const restore::RestorePlan plan,
                        restore::PlanRestore(archive, target, *environment_.clock));
  KEEL_ASSIGN_OR_RETURN(const Sample restored, RestoreAndHash(plan, result));
  if (restored != live) {
    return DataLoss(
        "the restored keys differ from this member's: run keelctl archive verify and keelctl "
        "endpoint hashkv --cluster");
  }
  // An earlier failure may lie in any stretch before it.
  backup::Archive sound = archive;
  backup::Catalogue& rest = sound.manifest.catalogue;
  rest.start = std::max(rest.start, result->damaged_through.Next());
  const std::optional<backup::Stretch> longest = rest.LongestStretch();
  if (!longest.has_value() || longest->runs.empty() ||
      longest->base->id() == plan.bases.front()->id()) {
    return {};
  }
  // Without the runs that follow the stretch, the replay ends where it does.
  rest.runs = std::vector(longest->runs.begin(), longest->runs.end());
  return RestoreAndHash({.archive = &sound, .bases = {longest->base}}, result).status();
}

// Only new damage fails a rehearsal, and the new base then makes later moments independent of it.
// Known damage is read each time, so that it is forgotten once an operator has repaired it.
Status Rehearsal::Verify(const backup::Archive& archive, const std::function<bool(Index)>& is_due,
                         backup::Rehearsals* result) {
  const backup::Rehearsals before = *result;
  const auto includes = [&](const backup::ObjectId& id, Index last) {
    return is_due(last) || before.IsDamaged(id);
  };
  KEEL_ASSIGN_OR_RETURN(
      const backup::Verified verified,
      backup::VerifyArchive(archive, {.includes = includes,
                                      .skips_lost = true,
                                      .on_progress = [this](uint64_t) { return Pause(); }}));
  result->damaged = verified.damaged;
  for (size_t i = 0; i < verified.damaged.size(); ++i) {
    if (!before.IsDamaged(verified.damaged[i])) return DataLoss(verified.problems[i]);
  }
  return {};
}

Result<Rehearsal::Sample> Rehearsal::Hash(const kv::ReadView& view) {
  kv::KeysHasher hasher(view, Revision());
  while (!hasher.done()) {
    KEEL_RETURN_IF_ERROR(hasher.Step().status());
    KEEL_RETURN_IF_ERROR(Pause());
  }
  return Sample{view.revision(), hasher.result().hash};
}

Result<backup::Catalogue> Rehearsal::AwaitArchived(Revision revision) const {
  for (uint64_t waited_ms = 0; waited_ms < kArchivedWaitMsMax; waited_ms += kRehearsalPollMs) {
    if (environment_.must_stop()) return Cancelled("the member is stopping");
    backup::Catalogue catalogue = RecordedArchive(*environment_.node->view()).catalogue;
    if (catalogue.BaseOfEnd() == nullptr) return Aborted("the archive needs a new base first");
    if (catalogue.runs.back().revision >= revision) return catalogue;
    SleepMs(kRehearsalPollMs);
  }
  return Unavailable("the archive is behind");
}

Result<Rehearsal::Sample> Rehearsal::RestoreAndHash(const restore::RestorePlan& plan,
                                                    backup::Rehearsals* result) {
  restore::RemoveTree(environment_.disk, scratch_);
  encryption::EncryptedFiles files(environment_.disk);
  if (environment_.is_encrypted) KEEL_RETURN_IF_ERROR(files.EnableWithRandomKey(scratch_));
  const restore::RestoreOptions member{
      .files = &files,
      .clock = environment_.clock,
      .version_max = environment_.version_max,
      .engine = environment_.engine,
      .on_progress = [this](const restore::RestoreOptions::Progress& /*at*/) -> Status {
        KEEL_RETURN_IF_ERROR(CheckSpace(0));
        return Pause();
      }};
  const uint64_t began_ms = environment_.clock->MonotonicMs() - slept_ms_;
  KEEL_ASSIGN_OR_RETURN(const restore::RestoredPoint point,
                        restore::RebuildState(plan, member, scratch_));
  if (!point.damaged_bases.empty()) return DataLoss(point.damaged_bases.front());
  result->took_ms = std::max<uint64_t>(environment_.clock->MonotonicMs() - slept_ms_ - began_ms, 1);
  result->raw_bytes = plan.archive->catalogue().StretchOf(*plan.bases.front()).raw_bytes();
  KEEL_LOG(kInfo, "rehearsal_replayed")
      .Word("base", plan.bases.front()->id().Path())
      .Number("entries", point.entries)
      .Number("took_ms", result->took_ms);
  KEEL_ASSIGN_OR_RETURN(const auto engine, restore::OpenState(member, scratch_));
  KEEL_ASSIGN_OR_RETURN(const auto store, kv::Store::Open({.engine = engine.get()}));
  return Hash(*store->view());
}

// The member refuses writes below free_bytes_min, so a rehearsal stays well above that.
Status Rehearsal::CheckSpace(uint64_t needed_bytes) const {
  KEEL_ASSIGN_OR_RETURN(const DiskRoom room,
                        FindScarcestDisk(environment_.disk, {environment_.data_dir}));
  needed_bytes += 3 * room.free_bytes_min;
  if (room.available_bytes >= needed_bytes) return {};
  return ResourceExhausted("disk space is short: a rehearsal needs " +
                           std::to_string(needed_bytes) + " free bytes in " +
                           environment_.data_dir + ", which has " +
                           std::to_string(room.available_bytes) + "; enlarge the disk");
}

Status Rehearsal::Pause() {
  const uint64_t worked_ms = environment_.clock->MonotonicMs() - paused_ms_;
  if (worked_ms < kRehearsalSliceMs) return {};
  if (environment_.must_stop()) return Cancelled("the member is stopping");
  SleepMs(std::min(worked_ms, kRehearsalPauseMsMax));
  slept_ms_ += std::min(worked_ms, kRehearsalPauseMsMax);
  paused_ms_ = environment_.clock->MonotonicMs();
  return {};
}

}  // namespace keel::server
