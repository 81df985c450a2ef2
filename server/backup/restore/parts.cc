#include "server/backup/restore/parts.h"

#include <algorithm>
#include <utility>

#include "api/releases/records.h"
#include "base/crypto/crypt.h"
#include "kv/auth/auth_state.h"
#include "kv/engine/level_engine.h"
#include "kv/index/archive_records.h"
#include "kv/index/layout.h"
#include "kv/index/settings.h"
#include "kv/index/state.h"
#include "kv/snapshot/store_directory.h"
#include "kv/store/standby.h"
#include "kv/store/switchover.h"
#include "kv/table/skip_ids.h"
#include "server/backup/restore/staging_directory.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/envelope.h"
#include "server/storage/encryption/data_directory.h"
#include "server/storage/encryption/encrypted_files.h"

namespace keel::restore {

namespace {

// The batches of several syncs can wait in memory, and a rehearsal runs beside a member.
constexpr size_t kSyncEveryBytes = size_t{4} << 20;

// A builder may not have known the last change of the setting.
Status CheckStateMayBePlain(const RestoreOptions& options, kv::Engine* engine) {
  KEEL_ASSIGN_OR_RETURN(const kv::Settings settings, kv::Settings::Load(engine));
  return CheckEncryptionAtRest(options, settings.has_encryption_at_rest());
}

Result<RestoreOptions::OldCluster> ReadOldCluster(kv::Engine* engine) {
  using kv::layout::NameKey;
  RestoreOptions::OldCluster old;
  KEEL_RETURN_IF_ERROR(
      engine->Get(NameKey(kv::Family::kState, kv::kMembershipName), &old.config).status());
  KEEL_RETURN_IF_ERROR(
      engine->Get(NameKey(kv::Family::kAuth, kv::SetupRecords::kSealedCaName), &old.sealed_ca)
          .status());
  KEEL_ASSIGN_OR_RETURN(const kv::Settings settings, kv::Settings::Load(engine));
  old.archive = settings.TextOr(kv::Setting::kArchive, "");
  kv::Switchover switchover;
  KEEL_RETURN_IF_ERROR(switchover.Load(engine));
  if (switchover.fence() != kv::Fence::kNone) old.fenced_by = switchover.target_id();
  kv::Standby standby({.engine = engine});
  KEEL_RETURN_IF_ERROR(standby.Load());
  old.is_standby = standby.state().has_value();
  const node::ConfigAndMembers decoded = node::DecodeConfigEntry(old.config);
  if (!decoded.membership.has_value()) return old;
  old.members = decoded.membership->members();
  old.replaced = decoded.membership->replaced();
  old.ancestors = decoded.membership->ancestors();
  return old;
}

Status ReplaceSealedCa(const std::string& sealed_ca, kv::Engine* engine) {
  const std::string name = kv::layout::NameKey(kv::Family::kAuth, kv::SetupRecords::kSealedCaName);
  kv::WriteBatch batch;
  sealed_ca.empty() ? batch.Delete(name) : batch.Put(name, sealed_ca);
  KEEL_ASSIGN_OR_RETURN(const kv::StoreState state, kv::ReadStoreState(engine));
  KEEL_RETURN_IF_ERROR(engine->Write(batch, state.applied));
  return engine->Sync();
}

// Returns a first revision that no earlier restore has reached, even an unknown one, unless that
// cluster has averaged 100,000 revisions a second ever since. It counts units of 10 microseconds
// and has 14 digits from 2026 to 2054: keelctl takes 13 for a time, and Lua's cjson rounds 15.
Revision RevisionOfClock(const Clock& clock) {
  constexpr uint64_t kYear2026Ms = 1'767'225'600'000;
  return Revision(10'000'000'000'000 + (std::max(clock.WallMs(), kYear2026Ms) - kYear2026Ms) * 100);
}

// `known` is the highest revision that clients are known to have seen.
Revision FirstRevision(const RestoreOptions& options, Revision known) {
  if (!options.is_alone) return known + options.bump_revision;
  const Revision now = RevisionOfClock(*options.clock);
  // Otherwise a clock is wrong, or the cluster has outrun it. The sum leaves room for the writes
  // that the backup lacks, and still grows from one restore to the next.
  return now > known ? now : known + now.value();
}

uint64_t CountSkippedIds(const RestoreOptions& options, const backup::Catalogue& successor) {
  std::set<uint64_t> others;
  for (const backup::Head& head : options.heads) {
    if (options.widens_skip && head.catalogue().family_id == successor.family_id)
      others.insert(head.catalogue().cluster_id);
  }
  for (const backup::Ancestor& ancestor : successor.ancestors) others.erase(ancestor.cluster_id);
  return options.skipped_ids * (others.size() + 1);
}

// Returns the new cluster's first catalogue, and sets its revision above those of its family.
Result<backup::Catalogue> Succeed(const RestoreOptions& options, uint64_t old_id,
                                  kv::Engine* engine, Restored* restored) {
  KEEL_ASSIGN_OR_RETURN(const kv::ArchiveRecords records, kv::ArchiveRecords::Load(engine));
  KEEL_ASSIGN_OR_RETURN(backup::Catalogue old, backup::DecodeCatalogue(records.catalogue()));
  old.cluster_id = old_id;
  if (old.family_id == 0) old.family_id = old_id;
  backup::Catalogue successor = old.OfSuccessor();
  successor.ancestors.back().revision = restored->old_revision;
  // Members that each restore for themselves must get the same state.
  if (options.is_alone) successor.ancestors.back().restored_ms = options.clock->WallMs();
  restored->family_id = successor.family_id;
  restored->skipped_ids = CountSkippedIds(options, successor);
  const Revision newest = backup::ReplaceFamily(options.heads, &successor);
  restored->revision =
      FirstRevision(options, std::max({newest, restored->old_revision, options.known_revision}));
  return successor;
}

// Allows for the writes that the backup lacks. They may have taken numbers, or aborted a candidate
// that instances would now take at once. Only a store without a fence and of no standby takes the
// corrections.
Status CorrectKeys(const RestoreOptions& options, std::unique_ptr<kv::Engine> engine,
                   Restored* restored) {
  KEEL_ASSIGN_OR_RETURN(const kv::StoreState state, kv::ReadStoreState(engine.get()));
  KEEL_RETURN_IF_ERROR(kv::MakeRestored(engine.get(), {.bump_revision = 0,
                                                       .mark_compacted = false,
                                                       .applied = state.applied,
                                                       .applied_term = state.applied_term,
                                                       .keeps_archive = true}));
  KEEL_ASSIGN_OR_RETURN(
      const auto machine,
      node::StateMachine::Open({.version_max = options.version_max}, std::move(engine)));
  const auto apply = [&](kv::Operation operation, const std::string& reason) {
    kv::Command command{.origin = kv::Origin::OfCluster(), .operation = std::move(operation)};
    command.origin.note = "recovery: " + reason;
    const std::string encoded = kv::EncodeCommand(command);
    const node::Envelope envelope{.id = {}, .stamped_ms = state.clock.time_ms, .command = encoded};
    const raft::Entry entry{.term = state.applied_term,
                            .index = machine->store().state().applied.Next(),
                            .kind = raft::EntryKind::kCommand,
                            .payload = node::EncodeEnvelopes({&envelope, 1}).front()};
    return machine->Apply({&entry, 1}).status();
  };
  for (const char* prefix : {releases::kReleasesPrefix, releases::kCandidatesPrefix}) {
    KEEL_RETURN_IF_ERROR(
        apply(kv::DeleteRangeOp{.keys = kv::PrefixRange(prefix)}, "a restore ends all releases"));
  }
  if (const auto& archive = options.archive) {
    constexpr auto kSet = kv::SettingAction::kSet;
    const kv::SettingsOp op{
        {{kv::Setting::kArchive, kSet, archive->address},
         {kv::Setting::kArchiveEncrypted, kSet, archive->is_encrypted ? "yes" : ""}}};
    KEEL_RETURN_IF_ERROR(apply(op, "a restore keeps the newest archive"));
  }
  KEEL_ASSIGN_OR_RETURN(const std::vector<kv::PutOp> counters,
                        kv::PlanSkippedIds(*machine->view(), restored->skipped_ids));
  const Revision before = machine->store().state().revision;
  for (const kv::PutOp& put : counters)
    KEEL_RETURN_IF_ERROR(apply(put, "a restore skips the numbers of lost writes"));
  restored->raised_tables = machine->store().state().revision - before;
  return machine->Sync();
}

Result<NewCluster> FoundCluster(const RestoreOptions& options, const OldState& old) {
  KEEL_ASSIGN_OR_RETURN(auto members, ParseInitialCluster(options.initial_cluster));
  Origin origin{options.token, old.sum, options.bump_revision, options.mark_compacted};
  if (options.is_alone) {
    KEEL_ASSIGN_OR_RETURN(origin.snapshot_sum, RandomBytes(kSumBytes));
  }
  NewCluster cluster = GenerateCluster(std::move(members), origin);
  for (node::MemberInfo& member : cluster.members) {
    if (!options.is_alone || member.name != options.name) continue;
    if (!options.own_id.IsNone()) member.id = options.own_id;
    cluster.only_voter = member.id;
  }
  return cluster;
}

}  // namespace

Result<std::unique_ptr<kv::Engine>> OpenState(const RestoreOptions& options,
                                              const std::string& root) {
  KEEL_ASSIGN_OR_RETURN(const auto directory, kv::StoreDirectory::Open(options.files, root));
  kv::LevelOptions level = options.engine;
  level.files = options.files;
  level.directory = directory.active();
  level.clock = options.clock;
  level.sync_every_bytes = kSyncEveryBytes;
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, kv::LevelEngine::Open(level));
  return engine;
}

Result<BuiltState> BuildState(const RestoreOptions& options, backup::SnapshotFileReader* source,
                              const std::string& root) {
  std::unique_ptr<kv::SnapshotInstaller> installer;
  const auto add = [&](const std::string& chunk) -> Status {
    if (installer == nullptr) {
      KEEL_RETURN_IF_ERROR(options.files->CreateDirectory(root));
      KEEL_ASSIGN_OR_RETURN(auto empty, OpenState(options, root));
      installer = std::make_unique<kv::SnapshotInstaller>(
          kv::SnapshotInstaller::Options{.engine = std::move(empty)});
    }
    if (options.on_progress) {
      KEEL_RETURN_IF_ERROR(options.on_progress(
          {.done_bytes = source->offset(), .total_bytes = source->summary().file_bytes}));
    }
    return installer->Add(chunk);
  };
  BuiltState built;
  KEEL_ASSIGN_OR_RETURN(built.findings, backup::CheckSnapshot(source, add));
  KEEL_ASSIGN_OR_RETURN(built.engine, installer->Finish());
  return built;
}

Builder BuilderOfSnapshot(backup::SnapshotFileReader* file) {
  return [file](const RestoreOptions& options, const std::string& root) -> Result<OldState> {
    KEEL_RETURN_IF_ERROR(CheckEncryptionAtRest(options, file->header().has_encryption_at_rest));
    KEEL_RETURN_IF_ERROR(BuildState(options, file, root).status());
    return OldState{file->summary().cluster_id, file->summary().sum};
  };
}

Status CheckEncryptionAtRest(const RestoreOptions& options, bool was_encrypted) {
  if (!was_encrypted || !options.encryption_key.empty() || options.drops_encryption) return {};
  return FailedPrecondition(
      "the cluster has encryption at rest, and this member would store its data in plain text: "
      "give it any key with --encryption-key-file or --encryption-key-command, or add "
      "--drop-encryption");
}

Status CheckInitialCluster(const RestoreOptions& options) {
  KEEL_ASSIGN_OR_RETURN(const auto members, ParseInitialCluster(options.initial_cluster));
  if (std::ranges::count(members, options.name, &node::MemberInfo::name) == 0) {
    return InvalidArgument("--initial-cluster does not contain this member's name, \"" +
                           options.name + "\": correct --name or --initial-cluster");
  }
  const std::string first = std::ranges::min(members, {}, &node::MemberInfo::name).name;
  if (!options.is_alone || options.is_survivor || first == options.name) return {};
  return InvalidArgument("only one member restores, and that is the first by name, " + first +
                         ": restore there, and then start " + options.name +
                         " with an empty data directory and its usual flags");
}

Result<NewMember> BuildMember(const RestoreOptions& options, const std::string& directory,
                              const Builder& build) {
  const std::string root = directory + "/kv";
  NewMember member;
  encryption::EncryptedFiles files(options.files);
  member.ring = options.inherited_ring.value_or(encryption::KeyRing());
  // If the inherited files are plain, keeld encrypts them at its start.
  const bool inherits_plain_files = options.inherited_ring.has_value() && member.ring.keys.empty();
  if (!options.encryption_key.empty() && !inherits_plain_files) {
    KEEL_RETURN_IF_ERROR(member.ring.AddRandomKey());
    member.ring.is_complete = true;
    files.Enable(member.ring, {root});
  }
  RestoreOptions inner = options;
  inner.files = &files;
  KEEL_ASSIGN_OR_RETURN(const OldState old, build(inner, root));
  KEEL_ASSIGN_OR_RETURN(member.cluster, FoundCluster(options, old));
  member.id = member.cluster.Find(options.name)->id;
  KEEL_ASSIGN_OR_RETURN(auto engine, OpenState(inner, root));
  KEEL_ASSIGN_OR_RETURN(member.cluster.version,
                        node::CheckVersion(engine.get(), options.version_max));
  KEEL_RETURN_IF_ERROR(CheckStateMayBePlain(options, engine.get()));
  KEEL_ASSIGN_OR_RETURN(const RestoreOptions::OldCluster former, ReadOldCluster(engine.get()));
  if (options.on_verified) KEEL_RETURN_IF_ERROR(options.on_verified(former));
  if (options.choose_keys) {
    KEEL_ASSIGN_OR_RETURN(member.backup_keys, options.choose_keys(former));
    KEEL_RETURN_IF_ERROR(ReplaceSealedCa(member.backup_keys.sealed_ca, engine.get()));
  }
  KEEL_ASSIGN_OR_RETURN(const kv::StoreState state, kv::ReadStoreState(engine.get()));
  Restored& restored = member.restored;
  restored = {.cluster_id = member.cluster.id,
              .member_id = member.id.value(),
              .revision = {},
              .old_revision = state.revision};
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue,
                        Succeed(options, old.cluster_id, engine.get(), &restored));
  if (options.replaces) {
    member.cluster.replaced = former.replaced;
    member.cluster.replaced.insert(options.also_replaced.begin(), options.also_replaced.end());
    member.cluster.ancestors = former.ancestors;
    if (old.cluster_id != 0) {
      member.cluster.replaced.insert(old.cluster_id);
      member.cluster.ancestors.insert(old.cluster_id);
    }
    // The backup may be older than the last recovery or restore.
    for (const backup::Head& head : options.heads) {
      if (head.catalogue().family_id == catalogue.family_id)
        member.cluster.replaced.insert(head.catalogue().cluster_id);
    }
  }
  KEEL_RETURN_IF_ERROR(CorrectKeys(options, std::move(engine), &restored));
  KEEL_ASSIGN_OR_RETURN(engine, OpenState(inner, root));
  KEEL_ASSIGN_OR_RETURN(const kv::StoreState ended, kv::ReadStoreState(engine.get()));
  restored.revision = std::max(restored.revision, ended.revision);
  KEEL_RETURN_IF_ERROR(kv::MakeRestored(
      engine.get(),
      {.bump_revision = restored.revision - ended.revision,
       .mark_compacted = options.mark_compacted,
       .applied = kRestoredBase.index,
       .applied_term = kRestoredBase.term,
       .membership = member.cluster.ConfigEntry(),
       .catalogue = backup::EncodeCatalogue(catalogue),
       .is_read_only = options.is_read_only,
       .keeps_archive = options.replaces,
       .has_encryption_at_rest = options.is_alone && !options.encryption_key.empty()}));
  return member;
}

Status SaveMember(const RestoreOptions& options, const NewMember& member,
                  const std::string& directory, node::MemberFiles* files) {
  if (!member.ring.keys.empty()) {
    KEEL_RETURN_IF_ERROR(encryption::WriteKeyRing(
        options.files, {encryption::KeyRingPath(directory), options.encryption_key}, member.ring));
  }
  if (!member.backup_keys.sealed_ca.empty()) {
    KEEL_ASSIGN_OR_RETURN(const MemberKeysFile file,
                          MemberKeysFile::Open({options.files, directory, options.encryption_key}));
    KEEL_RETURN_IF_ERROR(file.Write(member.backup_keys));
  }
  // No member has led in the term of the base, and none may do so later.
  KEEL_RETURN_IF_ERROR(files->SaveTerm(member.base.term));
  node::MemberRecord record = files->record();
  record.phase = node::MemberPhase::kMember;
  record.cluster_id = member.cluster.id;
  record.base = member.base;
  record.config = member.cluster.ConfigEntry();
  return files->Save(record);
}

Status MakeMember(const RestoreOptions& options, const NewMember& member,
                  const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const auto files, node::MemberFiles::Open(
                                              options.files, {.directory = directory,
                                                              .cluster_token = options.token,
                                                              .random = member.id.value(),
                                                              .wall_ms = options.clock->WallMs()}));
  return SaveMember(options, member, directory, files.get());
}

Result<Restored> CreateMember(const RestoreOptions& options, const Builder& build) {
  KEEL_RETURN_IF_ERROR(CheckInitialCluster(options));
  StagingDirectory site(options.files, options.data_dir);
  KEEL_RETURN_IF_ERROR(site.Begin());
  KEEL_ASSIGN_OR_RETURN(const NewMember member, BuildMember(options, site.path(), build));
  KEEL_RETURN_IF_ERROR(MakeMember(options, member, site.path()));
  KEEL_RETURN_IF_ERROR(site.Complete());
  return member.restored;
}

}  // namespace keel::restore
