#include "kv/snapshot/snapshot_installer.h"

#include <utility>

#include "base/mutant.h"
#include "kv/auth/auth_state.h"
#include "kv/index/archive_records.h"
#include "kv/index/settings.h"
#include "kv/index/state.h"
#include "kv/store/standby.h"
#include "kv/store/switchover.h"

namespace keel::kv {

SnapshotInstaller::SnapshotInstaller(Options options)
    : options_(std::move(options)), values_(options_.engine.get()) {}

Status SnapshotInstaller::Add(std::string_view chunk) {
  KEEL_RETURN_IF_ERROR(failure_);
  ChunkBody body;
  failure_ = OpenChunk(chunk, &chain_, &body);
  if (failure_.ok()) failure_ = AddBody(body);
  if (failure_.ok()) ++chunk_count_;
  return failure_;
}

Status SnapshotInstaller::AddBody(const ChunkBody& body) {
  if ((body.kind == ChunkBody::Kind::kHeader) != (chunk_count_ == 0) || ended_) {
    return DataLoss("a snapshot chunk is out of order: the header must be first and the end last");
  }
  if (body.kind == ChunkBody::Kind::kHeader) {
    header_ = body.header;
    if (header_.applied <= options_.applied && !KEEL_MUTANT(kOlderSnapshot37)) {
      return FailedPrecondition("a snapshot at index " + std::to_string(header_.applied.value()) +
                                " is no newer than the store, which is at " +
                                std::to_string(options_.applied.value()));
    }
    return Status::Ok();
  }
  if (body.kind == ChunkBody::Kind::kEnd) {
    if (body.record_count != record_count_) return DataLoss("records of a snapshot are missing");
    ended_ = true;
    return Status::Ok();
  }
  WriteBatch batch;
  for (const SnapshotRecord& record : body.records) {
    if (record_count_ > 0 && record.key <= last_key_) {
      return DataLoss("the records of a snapshot are out of order");
    }
    KEEL_RETURN_IF_ERROR(AddRecord(record, &batch));
    last_key_ = record.key;
    ++record_count_;
  }
  return values_.Write(batch, Index());
}

Status SnapshotInstaller::AddRecord(const SnapshotRecord& record, WriteBatch* batch) {
  if (IsEngineKey(record.key) || record.key == layout::NameKey(Family::kState, kUnfinishedName)) {
    return DataLoss("a snapshot has a record that belongs to no store");
  }
  DataRecord data;
  const bool is_data = record.key.starts_with(static_cast<char>(Family::kData));
  if (is_data && (!DecodeData(record.value, &data) || data.has_pointer())) {
    return DataLoss("a version in a snapshot cannot be decoded");
  }
  if (is_data) KEEL_RETURN_IF_ERROR(key_map_.AddRecord(record.key, data));
  if (!values_.Takes(data.value)) {
    batch->Put(record.key, record.value);
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(const ValuePointer pointer, values_.Add(data.value));
  batch->Put(record.key, EncodeData(data.With(pointer)));
  return {};
}

Status SnapshotInstaller::CheckState() {
  std::string bytes;
  StoreState state;
  KEEL_ASSIGN_OR_RETURN(const bool found,
                        options_.engine->Get(layout::NameKey(Family::kState, kStateName), &bytes));
  const SnapshotHeader fresh{.applied = {}, .applied_term = {}, .revision = Revision(1)};
  // A store that has applied no entry has no records.
  if (!found && record_count_ == 0 && header_ == fresh) return Status::Ok();
  if (!found || !DecodeState(bytes, &state) || state.applied != header_.applied ||
      state.applied_term != header_.applied_term || state.revision != header_.revision) {
    return DataLoss("the snapshot's records do not match its header");
  }
  return Status::Ok();
}

Result<std::unique_ptr<Engine>> SnapshotInstaller::Finish() {
  KEEL_RETURN_IF_ERROR(failure_);
  if (!ended_) return FailedPrecondition("the snapshot is incomplete");
  KEEL_RETURN_IF_ERROR(CheckState());
  values_.CloseFiles();
  key_map_.EndRecords();
  KEEL_RETURN_IF_ERROR(key_map_.Save(header_.revision));
  if (!KEEL_MUTANT(kSnapshotUnsynced39)) {
    // An empty batch makes the snapshot's index the one that the engine reports as durable.
    KEEL_RETURN_IF_ERROR(options_.engine->Write(WriteBatch(), header_.applied));
    KEEL_RETURN_IF_ERROR(options_.engine->Sync());
  }
  if (options_.activate) KEEL_RETURN_IF_ERROR(options_.activate());
  return std::move(options_.engine);
}

Status MakeRestored(Engine* engine, const RestoreOptions& options) {
  const std::string key = layout::NameKey(Family::kState, kStateName);
  StoreState state;
  std::string bytes;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(key, &bytes));
  if (found && !DecodeState(bytes, &state)) return DataLoss("the backup's state cannot be decoded");
  Standby standby({.engine = engine});
  KEEL_RETURN_IF_ERROR(standby.Load());
  if (standby.state().has_value() && standby.state()->is_loading) {
    return FailedPrecondition(
        "at that moment the cluster was a standby with only a part of its first copy: restore a "
        "later moment");
  }
  WriteBatch batch;
  const auto iterator = engine->Iterate({});
  for (const std::string& prefix :
       {layout::Prefix(Family::kSessions), layout::Prefix(Family::kOutcomes),
        layout::Prefix(Family::kChain), layout::NameKey(Family::kState, kStandbyName)}) {
    for (iterator->Seek(prefix); iterator->Valid() && iterator->key().starts_with(prefix);
         iterator->Next()) {
      batch.Delete(iterator->key());
    }
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  batch.Delete(layout::NameKey(Family::kState, kMembershipName));
  batch.Delete(layout::NameKey(Family::kState, kAlarmsName));
  for (const ArchiveSlot slot : {ArchiveSlot::kCatalogue, ArchiveSlot::kRehearsals})
    ArchiveRecords::Erase(slot, &batch);
  if (!options.catalogue.body.empty()) ArchiveRecords().Set(options.catalogue, &batch);
  batch.Delete(layout::NameKey(Family::kState, kFencedName));
  batch.Delete(layout::NameKey(Family::kState, kLeasesHeldName));
  batch.Delete(layout::NameKey(Family::kState, kPredecessorName));
  batch.Delete(layout::NameKey(Family::kAuth, TokenKeys::kRecordName));
  batch.Delete(layout::NameKey(Family::kAuth, SetupRecords::kJoinTokensName));
  if (!options.membership.empty()) {
    batch.Put(layout::NameKey(Family::kState, kMembershipName), options.membership);
  }
  state.applied = options.applied;
  state.applied_term = options.applied_term;
  state.clock.term = Term();
  KEEL_ASSIGN_OR_RETURN(TimeJumps jumps, TimeJumps::Load(engine));
  jumps.ClearIndexes();
  jumps.Save(&batch);
  state.chain_hash = 0;
  KEEL_ASSIGN_OR_RETURN(Settings settings, Settings::Load(engine));
  if (!options.keeps_archive) settings.ForgetArchiveAddress();
  if (options.is_read_only)
    (void)settings.Apply({{{Setting::kReadOnly, SettingAction::kSet, "true"}}});
  const auto action = options.has_encryption_at_rest ? SettingAction::kSet : SettingAction::kErase;
  (void)settings.Apply({{{Setting::kEncryptionAtRest, action, "true"}}});
  settings.Save(&batch);
  if (!KEEL_MUTANT(kRestoreRevision51)) {
    state.revision = state.revision + options.bump_revision;
    if (options.mark_compacted) {
      state.compacted = state.restored = state.revision;
      state.has_compacted = true;
    }
  }
  // A new password ends the tokens of lower auth revisions. That must include those that an outside
  // issuer has signed for the old cluster after the backup.
  if (state.auth_enabled) state.auth_revision = state.auth_revision + options.bump_revision;
  batch.Put(key, EncodeState(state));
  KEEL_RETURN_IF_ERROR(engine->Write(batch, options.applied));
  return engine->Sync();
}

}  // namespace keel::kv
