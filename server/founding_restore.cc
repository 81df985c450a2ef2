#include "server/founding_restore.h"

#include <algorithm>
#include <utility>

#include "backup/archive/find.h"
#include "backup/crypt.h"
#include "backup/s3/address.h"
#include "base/bytes.h"
#include "base/log_throttle.h"
#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"
#include "server/observe/log.h"
#include "server/restore/archive_restore.h"
#include "server/restore/initial_cluster.h"
#include "server/restore/parts.h"
#include "server/restore/staging_directory.h"

namespace keel::server {

namespace {

constexpr size_t kShownSumBytes = 16;

backup::StoreEnvironment StoreEnvironmentOf(const FoundingRestore::Environment& environment) {
  return {.files = environment.disk,
          .clock = environment.clock,
          .must_stop = [inbox = environment.inbox] { return inbox->HasEvents(); }};
}

std::string DescribeState(uint64_t cluster_id, Revision revision, const std::string& sum) {
  return "revision " + std::to_string(revision.value()) + " of the cluster " +
         HexNumber(cluster_id) + " (hash " + Hex(sum.substr(0, kShownSumBytes)) + ")";
}

// Returns null if the address names no file, so that it must be an archive.
Result<std::unique_ptr<backup::SnapshotFileReader>> OpenSnapshot(
    const std::string& address, const std::string& key,
    const backup::StoreEnvironment& environment) {
  const Result<backup::ObjectPlace> place = backup::OpenPlaceOf(address, environment);
  if (!place.ok()) return nullptr;
  if (place->store->is_remote()) {
    // Some servers answer the request for a folder with an empty object, or refuse it.
    const auto object = place->store->Open(place->name);
    const Code code = object.status().code();
    if (code == Code::kUnavailable || code == Code::kCancelled) return object.status();
    if (!object.ok() || (*object)->SizeBytes().value_or(0) == 0) return nullptr;
  } else if (environment.files->List(address).ok()) {
    return nullptr;
  }
  return backup::SnapshotFileReader::Open(place->store.get(), place->name, key);
}

}  // namespace

FoundingRestore::FoundingRestore(const Config& config, const Environment& environment)
    : config_(config),
      environment_(environment),
      staging_(config.data_dir + "/" + node::kRestoringName),
      root_(staging_ + "/kv") {}

void FoundingRestore::Discard() { restore::RemoveTree(environment_.disk, staging_); }

Status FoundingRestore::Build(node::Bootstrap::Options* options) {
  KEEL_LOG(kInfo, "restore_begins").Text("from", config_.restore_from);
  restore::RestoreOptions member{.files = environment_.disk,
                                 .clock = environment_.clock,
                                 .version_max = config_.release.version_max,
                                 .engine = EngineLimitsOf(config_.limits)};
  if (!config_.archive_key_file.empty()) {
    KEEL_ASSIGN_OR_RETURN(member.key, backup::ReadKeyFile(member.files, config_.archive_key_file));
  }
  parent_.founders = restore::HashFounders(options->initial, config_.token);
  LogThrottle throttle;
  member.on_progress = [&](const restore::RestoreOptions::Progress& at) {
    if (throttle.Allow(environment_.clock->MonotonicUs()).has_value()) {
      LogEvent event("restoring");
      event.Word("step", at.total_bytes == 0 ? "segments" : "base");
      if (at.total_bytes != 0)
        event.Number("done_bytes", at.done_bytes).Number("total_bytes", at.total_bytes);
      KEEL_LOG(kInfo, event);
    }
    return environment_.inbox->HasEvents() ? Cancelled("the process was asked to stop") : Status();
  };
  KEEL_RETURN_IF_ERROR(member.files->CreateDirectory(staging_));
  KEEL_ASSIGN_OR_RETURN(const auto snapshot, OpenSnapshot(config_.restore_from, member.key,
                                                          StoreEnvironmentOf(environment_)));
  KEEL_ASSIGN_OR_RETURN(options->restore_point, snapshot == nullptr
                                                    ? BuildFromArchive(member)
                                                    : BuildFromSnapshot(member, snapshot.get()));
  member.on_progress = nullptr;
  KEEL_RETURN_IF_ERROR(ReadMembership(member, options));
  parent_.first_revision = parent_.revision + member.bump_revision;
  KEEL_RETURN_IF_ERROR(
      CheckEarlierRestores(/*is_chosen_moment=*/snapshot != nullptr ||
                           config_.restore_target.kind != restore::Target::Kind::kLatest));
  member.bump_revision = parent_.first_revision - parent_.revision;
  options->restore_point +=
      ", continued at revision " + std::to_string(parent_.first_revision.value());
  KEEL_RETURN_IF_ERROR(member.files->SyncDirectory(staging_));
  KEEL_RETURN_IF_ERROR(member.files->SyncDirectory(config_.data_dir));
  options->on_prepare = [member, root = root_,
                         files = options->files](node::MemberRecord* record) -> Status {
    record->base = restore::kRestoredBase;
    KEEL_ASSIGN_OR_RETURN(const auto engine, restore::OpenState(member, root));
    KEEL_RETURN_IF_ERROR(kv::MakeRestored(engine.get(), {.bump_revision = member.bump_revision,
                                                         .applied = record->base.index,
                                                         .applied_term = record->base.term,
                                                         .membership = record->config}));
    return files->SaveTerm(record->base.term);
  };
  KEEL_LOG(kInfo, "restore_waits_for_members").Text("state", options->restore_point);
  return {};
}

Status FoundingRestore::ReadMembership(const restore::RestoreOptions& member,
                                       node::Bootstrap::Options* options) {
  KEEL_ASSIGN_OR_RETURN(const auto engine, restore::OpenState(member, root_));
  std::string entry;
  KEEL_RETURN_IF_ERROR(
      engine->Get(kv::layout::NameKey(kv::Family::kState, kv::kMembershipName), &entry).status());
  KEEL_ASSIGN_OR_RETURN(options->restored_version, node::CheckVersion(entry, member.version_max));
  const node::ConfigAndMembers old = node::DecodeConfigEntry(entry);
  if (old.membership.has_value()) former_members_ = old.membership->members();
  return {};
}

// The flag may have stayed in a unit file since the last disaster.
Status FoundingRestore::CheckEarlierRestores(bool is_chosen_moment) {
  if (config_.archive.empty()) return {};
  KEEL_ASSIGN_OR_RETURN(const auto place,
                        backup::OpenStore(config_.archive, StoreEnvironmentOf(environment_)));
  const auto earlier = backup::FindEarlierRestores(place.get(), parent_.cluster_id);
  if (earlier.status().code() == Code::kNotFound) return {};
  if (!earlier.ok())
    return earlier.status().WithContext("--archive cannot be searched for newer data");
  const uint64_t bump = parent_.first_revision - parent_.revision;
  // Another restore may have undone this cluster, and clients may have seen its revisions. It may
  // still run, so only its first revision is the same for all members.
  parent_.first_revision = std::max(parent_.first_revision, earlier->first_revision_max + bump);
  for (const backup::Descendant& cluster : earlier->descendants) {
    if (cluster.has_changed && (cluster.restored == parent_.revision || !is_chosen_moment)) {
      const std::string address = place->Folder(cluster.id)->address();
      if (cluster.founders == parent_.founders) {
        const std::string& newest = earlier->descendants.front().id;
        return FailedPrecondition(
            "the cluster " + cluster.id + " goes back to revision " +
            std::to_string(cluster.restored.value()) +
            " of this backup's cluster, and has archived newer data: set --restore-from=" +
            address + " to get it, or set --archive to another address to give it up" +
            (newest == cluster.id
                 ? ""
                 : "; the newest restored cluster is in " + place->Folder(newest)->address()));
      }
      KEEL_LOG(kWarning, "restore_incomplete")
          .Text("reason", address +
                              " has newer data of a cluster that was restored from this backup on "
                              "other machines: unless that was a drill, restore it instead");
    }
    if (!cluster.has_base) {
      KEEL_LOG(kWarning, "restore_incomplete")
          .Text("reason", "the restored cluster " + cluster.id +
                              " ended before its first backup, so any writes to it are lost");
    }
    // Clients may have seen the revisions of that cluster.
    parent_.first_revision = std::max(parent_.first_revision, cluster.newest + bump);
  }
  return {};
}

Result<std::string> FoundingRestore::BuildFromArchive(restore::RestoreOptions member) {
  KEEL_ASSIGN_OR_RETURN(const auto place,
                        backup::OpenStore(config_.restore_from, StoreEnvironmentOf(environment_)));
  const auto archive = backup::FindArchive(place.get(), {.founders = parent_.founders});
  if (archive.status().code() == Code::kNotFound) {
    return NotFound(std::string(archive.status().message()) +
                    "; to start a cluster without data, remove --restore-from");
  }
  KEEL_RETURN_IF_ERROR(archive.status());
  KEEL_ASSIGN_OR_RETURN(const restore::RestoredPoint point,
                        restore::RebuildState({.member = std::move(member),
                                               .archive = archive->get(),
                                               .target = config_.restore_target},
                                              root_));
  for (const std::string& damage : point.damaged_bases) {
    KEEL_LOG(kWarning, "restore_used_older_base").Text("reason", damage);
  }
  if (!point.warning.empty())
    KEEL_LOG(kWarning, "restore_incomplete").Text("reason", point.warning);
  KEEL_LOG(kInfo, "restored")
      .Text("from", (*archive)->address())
      .Number("revision", point.old_revision)
      .Word("as_of", FormatTimestamp(point.time_ms));
  parent_.cluster_id = point.old_cluster_id;
  parent_.revision = point.old_revision;
  return DescribeState(point.old_cluster_id, point.old_revision, point.sum);
}

Result<std::string> FoundingRestore::BuildFromSnapshot(const restore::RestoreOptions& member,
                                                       backup::SnapshotFileReader* file) {
  if (config_.restore_target.kind != restore::Target::Kind::kLatest) {
    return InvalidArgument(
        "a snapshot file has only one moment: remove --restore-to-time and --restore-to-revision");
  }
  KEEL_ASSIGN_OR_RETURN(const restore::BuiltState built, restore::BuildState(member, file, root_));
  const Revision revision = built.findings.state.revision;
  KEEL_LOG(kInfo, "restored")
      .Text("from", config_.restore_from)
      .Number("revision", revision)
      .Word("as_of", FormatTimestamp(file->summary().saved_ms));
  parent_.cluster_id = file->summary().cluster_id;
  parent_.revision = revision;
  return DescribeState(parent_.cluster_id, revision, file->summary().sum);
}

Status FoundingRestore::Finish(const node::MemberRecord& record) {
  FileSystem* const disk = environment_.disk;
  KEEL_ASSIGN_OR_RETURN(const bool is_waiting, disk->Exists(root_));
  if (!is_waiting || record.base != restore::kRestoredBase) return {};
  KEEL_RETURN_IF_ERROR(disk->Rename({.from = root_, .to = config_.data_dir + "/kv"}));
  KEEL_RETURN_IF_ERROR(disk->SyncDirectory(config_.data_dir));
  KEEL_RETURN_IF_ERROR(disk->SyncDirectory(staging_));
  Discard();
  if (parent_.cluster_id == 0 || config_.archive.empty()) return {};
  // Without the note, a later restore needs the id of this cluster.
  if (const Status noted = NoteParent(record.cluster_id); !noted.ok()) {
    KEEL_LOG(kError, "archive_failed").Word("step", "parent").Text("reason", noted.ToString());
  }
  return {};
}

Status FoundingRestore::NoteParent(uint64_t cluster_id) {
  KEEL_ASSIGN_OR_RETURN(const auto place,
                        backup::OpenStore(config_.archive, StoreEnvironmentOf(environment_)));
  const auto archive = backup::ArchiveOfCluster(*place, cluster_id);
  KEEL_RETURN_IF_ERROR(archive->Prepare());
  parent_.stamp.written_ms = environment_.clock->WallMs();
  return archive->Put(backup::ParentName(parent_), "");
}

}  // namespace keel::server
