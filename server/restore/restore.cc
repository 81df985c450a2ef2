#include "server/restore/restore.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/fs/read_file.h"
#include "server/node/storage/member_files.h"
#include "server/restore/parts.h"
#include "server/restore/staging_directory.h"

namespace keel::restore {

Revision RevisionOfClock(const Clock& clock) {
  constexpr uint64_t kYear2026Ms = 1'767'225'600'000;
  return Revision((std::max(clock.WallMs(), kYear2026Ms) - kYear2026Ms) * 1'000);
}

Result<Restored> Restore(const RestoreOptions& options) {
  KEEL_ASSIGN_OR_RETURN(auto members, ParseInitialCluster(options.initial_cluster));
  KEEL_ASSIGN_OR_RETURN(
      auto source, backup::SnapshotFileReader::Open(
                       {.files = options.files, .path = options.snapshot, .key = options.key}));
  Membership membership{
      .cluster = GenerateCluster(std::move(members), {.token = options.token,
                                                      .snapshot_sum = source->summary().sum,
                                                      .bump_revision = options.bump_revision,
                                                      .mark_compacted = options.mark_compacted})};
  KEEL_ASSIGN_OR_RETURN(membership.self, FindSelf(options, membership.cluster));
  StagingDirectory site(options.files, options.data_dir);
  KEEL_RETURN_IF_ERROR(site.Begin());
  Restored restored{.cluster_id = membership.cluster.id, .member_id = membership.self->id.value()};
  {
    KEEL_ASSIGN_OR_RETURN(const BuiltState built,
                          BuildState(options, source.get(), site.path() + "/kv"));
    KEEL_RETURN_IF_ERROR(InitializeClusterState(options, &membership, built.engine.get()));
    restored.snapshot = built.findings;
  }
  KEEL_RETURN_IF_ERROR(MakeMember(options, membership, site.path()));
  const Revision old = restored.snapshot.state.revision;
  restored.revision = old + options.BumpAbove(old);
  KEEL_RETURN_IF_ERROR(site.Complete());
  return restored;
}

Status CreateEmpty(const RestoreOptions& options) {
  KEEL_ASSIGN_OR_RETURN(auto members, ParseInitialCluster(options.initial_cluster));
  Membership membership{.cluster = GenerateCluster(std::move(members), {.token = options.token}),
                        .base = {}};
  membership.cluster.version.number = options.version_max;
  KEEL_ASSIGN_OR_RETURN(membership.self, FindSelf(options, membership.cluster));
  StagingDirectory site(options.files, options.data_dir);
  KEEL_RETURN_IF_ERROR(site.Begin());
  KEEL_RETURN_IF_ERROR(MakeMember(options, membership, site.path()));
  return site.Complete();
}

uint64_t ReadClusterId(const std::string& data_dir) {
  const auto record = node::DecodeMemberRecord(ReadFile(data_dir + "/member").value_or(""));
  return record.has_value() ? record->cluster_id : 0;
}

}  // namespace keel::restore
