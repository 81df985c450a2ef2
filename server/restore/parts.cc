#include "server/restore/parts.h"

#include <utility>

#include "kv/auth/auth_state.h"
#include "kv/engine/level_engine.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"
#include "kv/snapshot/store_directory.h"
#include "server/node/storage/member_files.h"

namespace keel::restore {

namespace {

// Only this restore writes to the store, and it syncs everything at the end.
constexpr size_t kWriteBufferBytes = size_t{32} << 20;
// The batches of several syncs can wait in memory, and a rehearsal runs beside a member.
constexpr size_t kSyncEveryBytes = size_t{4} << 20;

Status ReportOldCluster(const RestoreOptions& options, kv::Engine* engine) {
  using kv::layout::NameKey;
  RestoreOptions::OldCluster old;
  std::string entry;
  KEEL_RETURN_IF_ERROR(
      engine->Get(NameKey(kv::Family::kState, kv::kMembershipName), &entry).status());
  KEEL_RETURN_IF_ERROR(
      engine->Get(NameKey(kv::Family::kAuth, kv::SetupRecords::kSealedCasName), &old.sealed_cas)
          .status());
  const node::ConfigAndMembers decoded = node::DecodeConfigEntry(entry);
  if (decoded.membership.has_value()) old.members = decoded.membership->members();
  return options.on_verified(old);
}

}  // namespace

Result<std::unique_ptr<kv::Engine>> OpenState(const RestoreOptions& options,
                                              const std::string& root) {
  KEEL_ASSIGN_OR_RETURN(const auto directory, kv::StoreDirectory::Open(options.files, root));
  kv::LevelOptions level = options.engine;
  level.files = options.files;
  level.directory = directory.active();
  level.clock = options.clock;
  level.write_buffer_bytes = kWriteBufferBytes;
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

Status InitializeClusterState(const RestoreOptions& options, Membership* membership,
                              kv::Engine* engine) {
  KEEL_ASSIGN_OR_RETURN(membership->cluster.version,
                        node::CheckVersion(engine, options.version_max));
  if (options.on_verified) KEEL_RETURN_IF_ERROR(ReportOldCluster(options, engine));
  std::string record;
  KEEL_RETURN_IF_ERROR(
      engine->Get(kv::layout::NameKey(kv::Family::kState, kv::kStateName), &record).status());
  kv::StoreState old;
  if (!kv::DecodeState(record, &old)) old = {};  // it is empty, or MakeRestored reports the damage
  return kv::MakeRestored(engine, {.bump_revision = options.BumpAbove(old.revision),
                                   .mark_compacted = options.mark_compacted,
                                   .applied = kRestoredBase.index,
                                   .applied_term = kRestoredBase.term,
                                   .membership = membership->cluster.ConfigEntry()});
}

Status MakeMember(const RestoreOptions& options, const Membership& membership,
                  const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto files, node::MemberFiles::Open(
                                              options.files, {.directory = path,
                                                              .cluster_token = options.token,
                                                              .random = membership.self->id.value(),
                                                              .wall_ms = options.clock->WallMs()}));
  // No member has led in the term of the base, and none may do so later.
  KEEL_RETURN_IF_ERROR(files->SaveTerm(membership.base.term));
  node::MemberRecord record = files->record();
  record.phase = node::MemberPhase::kMember;
  record.cluster_id = membership.cluster.id;
  record.base = membership.base;
  record.config = membership.cluster.ConfigEntry();
  return files->Save(record);
}

Result<const node::MemberInfo*> FindSelf(const RestoreOptions& options, const NewCluster& cluster) {
  const node::MemberInfo* const self = cluster.Find(options.name);
  if (self != nullptr) return self;
  return InvalidArgument("--initial-cluster does not contain this member's name, \"" +
                         options.name + "\": correct --name or --initial-cluster");
}

}  // namespace keel::restore
