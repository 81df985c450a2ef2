#include "server/process/start/founding_restore.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/crypto/crypt.h"
#include "base/log_throttle.h"
#include "base/numbers.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "server/backup/archive/find.h"
#include "server/backup/restore/archive_restore.h"
#include "server/backup/restore/staging_directory.h"
#include "server/backup/s3/address.h"
#include "server/log/log.h"
#include "server/storage/encryption/data_directory.h"

namespace keel::server {

namespace {

backup::StoreEnvironment StoreEnvironmentOf(const FoundingRestore::Environment& environment) {
  return {.files = environment.disk,
          .clock = environment.clock,
          .must_stop = [inbox = environment.inbox] { return inbox->HasEvents(); }};
}

// The manifest does not know the last segments.
Revision FindLastRevision(const backup::Head& head, const backup::Keys& keys) {
  const Result<backup::Archive> archive = backup::OpenHead(head, keys);
  const bool has_runs = archive.ok() && !archive->catalogue().runs.empty();
  return std::max(head.manifest->times.revision,
                  has_runs ? archive->catalogue().runs.back().revision : Revision());
}

// Returns null if the address names no file, so that it must be an archive.
Result<std::unique_ptr<backup::SnapshotFileReader>> OpenSnapshot(
    const std::string& address, const backup::Keys& keys,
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
  return backup::SnapshotFileReader::Open(place->store.get(), place->name, keys);
}

}  // namespace

FoundingRestore::FoundingRestore(const Config& config, const Environment& environment)
    : config_(config),
      environment_(environment),
      staging_(config.data_dir + "/" + node::kRestoringName) {}

void FoundingRestore::Discard() {
  (void)environment_.disk->Remove(encryption::KeyRingPath(config_.data_dir));
  restore::RemoveTree(environment_.disk, staging_);
}

Status FoundingRestore::Build(const std::vector<node::MemberInfo>& initial, NodeId own_id,
                              const std::string& encryption_key) {
  KEEL_LOG(kInfo, "restore_begins").Text("from", config_.restore_from);
  std::vector<std::string> members;
  for (const node::MemberInfo& member : initial) {
    for (const std::string& url : member.peer_urls) members.push_back(member.name + "=" + url);
  }
  options_ = {.files = environment_.disk,
              .clock = environment_.clock,
              .name = config_.name,
              .initial_cluster = Join(members, ","),
              .token = config_.token,
              .is_alone = true,
              .own_id = own_id,
              .is_read_only = config_.setting_flags.contains(kv::Setting::kReadOnly) &&
                              config_.setting_flags.at(kv::Setting::kReadOnly) == "true",
              .skipped_ids = config_.restore_choices.skipped_ids,
              .widens_skip = config_.restore_choices.skipped_ids == restore::kSkippedIdsDefault,
              .drops_encryption = config_.restore_choices.drops_encryption,
              .encryption_key = encryption_key,
              .version_max = config_.program_version.version_max,
              .engine = EngineLimitsOf(config_.limits)};
  KEEL_ASSIGN_OR_RETURN(options_.keys,
                        backup::Keys::ReadKeyFile(options_.files, config_.archive_key_file));
  options_.on_progress = [this, throttle = std::make_shared<LogThrottle>()](const auto& at) {
    if (at.total_bytes != 0 && throttle->Allow(environment_.clock->MonotonicUs()).has_value()) {
      KEEL_LOG(kInfo, "restoring")
          .Number("done_bytes", at.done_bytes)
          .Number("total_bytes", at.total_bytes);
    }
    return environment_.inbox->HasEvents() ? Cancelled("the process was asked to stop") : Status();
  };
  options_.on_verified = [this](const restore::RestoreOptions::OldCluster& old) {
    former_members_ = old.members;
    return Status();
  };
  const backup::StoreEnvironment access = StoreEnvironmentOf(environment_);
  // The flags may have stayed in a unit file since the last disaster, or since the archive moved.
  if (!config_.archive.empty() && !backup::IsSameAddress(config_.archive, config_.restore_from)) {
    KEEL_ASSIGN_OR_RETURN(const auto place, backup::OpenStore(config_.archive, access));
    const auto heads = backup::ListHeads(place.get(), options_.keys);
    if (heads.ok()) options_.heads = *heads;
    if (!heads.ok() && heads.status().code() != Code::kNotFound)
      return heads.status().WithContext("--archive cannot be searched for newer data");
  }
  KEEL_RETURN_IF_ERROR(options_.files->CreateDirectory(staging_));
  KEEL_ASSIGN_OR_RETURN(const auto file, OpenSnapshot(config_.restore_from, options_.keys, access));
  KEEL_RETURN_IF_ERROR(file == nullptr ? BuildFromArchive() : BuildFromSnapshot(file.get()));
  KEEL_LOG(kInfo, "ids_skipped")
      .Number("ids", member_->restored.skipped_ids)
      .Number("tables", member_->restored.raised_tables)
      .Text("msg", "plain counters are not raised; --read-only gives you the time for that");
  KEEL_RETURN_IF_ERROR(options_.files->SyncDirectory(staging_));
  return options_.files->SyncDirectory(config_.data_dir);
}

Status FoundingRestore::BuildFromArchive() {
  KEEL_ASSIGN_OR_RETURN(const auto place,
                        backup::OpenStore(config_.restore_from, StoreEnvironmentOf(environment_)));
  const auto heads = backup::ListHeads(place.get(), options_.keys);
  const auto head = heads.ok() ? backup::ChooseHead(*heads, *place, {}) : heads.status();
  if (head.status().code() == Code::kNotFound) {
    return NotFound(std::string(head.status().message()) +
                    "; to start a cluster without data, remove --restore-from");
  }
  KEEL_RETURN_IF_ERROR(head.status());
  options_.heads.insert(options_.heads.end(), heads->begin(), heads->end());
  KEEL_ASSIGN_OR_RETURN(const backup::Archive archive, backup::OpenHead(*head, options_.keys));
  KEEL_ASSIGN_OR_RETURN(const restore::RestorePlan plan,
                        restore::PlanRestore(archive, config_.restore_target, *options_.clock));
  KEEL_LOG(kInfo, "restore_planned")
      .Text("from", archive.folder->address())
      .Text("moment", plan.moment)
      .Number("estimate_ms", plan.cost.time_ms);
  for (const std::string& warning : plan.warnings)
    KEEL_LOG(kWarning, "restore_incomplete").Text("reason", warning);
  restore::RestoredPoint point;
  KEEL_ASSIGN_OR_RETURN(
      member_, restore::BuildMember(options_, staging_, restore::BuilderOfArchive(plan, &point)));
  KEEL_RETURN_IF_ERROR(CheckNotOutdated(archive.catalogue().cluster_id, archive.folder->address()));
  for (const std::string& damage : point.damaged_bases)
    KEEL_LOG(kWarning, "restore_used_older_base").Text("reason", damage);
  KEEL_LOG(kInfo, "restored")
      .Text("from", archive.folder->address())
      .Number("revision", point.at.revision)
      .Word("as_of", FormatTimestamp(point.at.time_ms));
  return {};
}

Status FoundingRestore::BuildFromSnapshot(backup::SnapshotFileReader* file) {
  if (config_.restore_target.kind != restore::Target::Kind::kLatest) {
    return InvalidArgument(
        "a snapshot file has only one moment: remove --restore-to-time and --restore-to-revision");
  }
  KEEL_ASSIGN_OR_RETURN(member_,
                        restore::BuildMember(options_, staging_, restore::BuilderOfSnapshot(file)));
  KEEL_RETURN_IF_ERROR(CheckNotOutdated(file->summary().cluster_id, ""));
  KEEL_LOG(kInfo, "restored")
      .Text("from", config_.restore_from)
      .Number("revision", member_->restored.old_revision)
      .Word("as_of", FormatTimestamp(file->summary().saved_ms));
  return {};
}

// Revisions only grow within a family, so any higher one shows later writes: of the cluster itself,
// or of a restored one. A chosen moment is a decision of the operator, but only for one disaster.
Status FoundingRestore::CheckNotOutdated(uint64_t cluster_id, const std::string& folder) const {
  const restore::Restored& restored = member_->restored;
  const auto is_this_moment = [&](const backup::Ancestor& one) {
    return one.cluster_id == cluster_id && one.revision == restored.old_revision;
  };
  const backup::Head* newest = nullptr;
  Revision highest = restored.old_revision;
  for (const backup::Head& head : options_.heads) {
    const backup::Catalogue& other = head.catalogue();
    if (other.family_id != restored.family_id || head.folder->address() == folder ||
        (config_.restore_target.kind != restore::Target::Kind::kLatest &&
         std::ranges::none_of(other.ancestors, is_this_moment))) {
      continue;
    }
    const Revision last = FindLastRevision(head, options_.keys);
    if (last <= highest) continue;
    if (other.bases.empty()) {
      KEEL_LOG(kWarning, "restore_incomplete")
          .Text("reason", "the restored cluster " + HexNumber(other.cluster_id) +
                              " ended before its first backup, so any writes to it are lost");
      continue;
    }
    newest = &head;
    highest = last;
  }
  if (newest == nullptr) return {};
  return FailedPrecondition(
      "this backup is outdated, because " + newest->folder->address() +
      " has later writes: set --restore-from to that address, without a moment. To give those "
      "writes up, use keelctl restore");
}

Status FoundingRestore::Save(node::MemberFiles* files) {
  return restore::SaveMember(options_, *member_, config_.data_dir, files);
}

Status FoundingRestore::Finish(const node::MemberRecord& record) {
  FileSystem* const disk = environment_.disk;
  const std::string root = staging_ + "/kv";
  KEEL_ASSIGN_OR_RETURN(const bool is_waiting, disk->Exists(root));
  if (!is_waiting || record.base != restore::kRestoredBase) return {};
  KEEL_RETURN_IF_ERROR(disk->Rename({.from = root, .to = config_.data_dir + "/kv"}));
  KEEL_RETURN_IF_ERROR(disk->SyncDirectory(config_.data_dir));
  KEEL_RETURN_IF_ERROR(disk->SyncDirectory(staging_));
  restore::RemoveTree(disk, staging_);
  return {};
}

}  // namespace keel::server
