#include "server/backup/restore/restore.h"

#include <memory>
#include <utility>

#include "base/fs/read_file.h"
#include "server/backup/restore/parts.h"
#include "server/backup/restore/staging_directory.h"
#include "server/node/storage/member_files.h"

namespace keel::restore {

namespace {

node::MemberRecord ReadRecordIn(const std::string& data_dir) {
  return node::DecodeMemberRecord(ReadFile(data_dir + "/member").value_or(""))
      .value_or(node::MemberRecord());
}

}  // namespace

Result<Restored> Restore(const RestoreOptions& options) {
  KEEL_RETURN_IF_ERROR(CheckInitialCluster(options));
  KEEL_ASSIGN_OR_RETURN(const auto file, backup::SnapshotFileReader::Open({.files = options.files,
                                                                           .path = options.snapshot,
                                                                           .keys = options.keys}));
  return CreateMember(options, BuilderOfSnapshot(file.get()));
}

Status CreateEmpty(const RestoreOptions& options) {
  KEEL_RETURN_IF_ERROR(CheckInitialCluster(options));
  KEEL_ASSIGN_OR_RETURN(auto members, ParseInitialCluster(options.initial_cluster));
  NewMember member{.cluster = GenerateCluster(std::move(members), {.token = options.token}),
                   .base = {}};
  member.cluster.version.number = options.version_max;
  member.id = member.cluster.Find(options.name)->id;
  StagingDirectory site(options.files, options.data_dir);
  KEEL_RETURN_IF_ERROR(site.Begin());
  KEEL_RETURN_IF_ERROR(MakeMember(options, member, site.path()));
  return site.Complete();
}

uint64_t ReadClusterId(const std::string& data_dir) { return ReadRecordIn(data_dir).cluster_id; }

std::string ReadClusterToken(const std::string& data_dir) {
  return ReadRecordIn(data_dir).cluster_token;
}

}  // namespace keel::restore
