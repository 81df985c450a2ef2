// Common parts of all restores: they build the state and write the member record.
//
// The calls block; one thread at a time may make them.
#pragma once

#include <memory>
#include <string>

#include "backup/snapshot_check.h"
#include "backup/snapshot_reader.h"
#include "kv/engine/engine.h"
#include "kv/snapshot/snapshot_installer.h"
#include "raft/types.h"
#include "server/restore/initial_cluster.h"
#include "server/restore/restore.h"

namespace keel::restore {

// The new cluster's log begins after this entry, which exists nowhere (see kv::RestoreOptions).
inline constexpr raft::Position kRestoredBase{Index(1), Term(1)};

// Unpacks and verifies the state into a new store below `root`. The store is created after the
// first chunk has been verified.
struct BuiltState {
  std::unique_ptr<kv::Engine> engine;
  backup::SnapshotFindings findings;
};
[[nodiscard]] Result<BuiltState> BuildState(const RestoreOptions& options,
                                            backup::SnapshotFileReader* source,
                                            const std::string& root);
// Opens that store again, after all previous users have closed it.
[[nodiscard]] Result<std::unique_ptr<kv::Engine>> OpenState(const RestoreOptions& options,
                                                            const std::string& root);

// InitializeClusterState() turns the restored state into the initial state of the new cluster,
// which keeps the cluster version of that state.
// MakeMember() turns the directory at `path` into the member's data directory. It writes VERSION
// last, so that an incomplete directory is not accepted as a data directory.
struct Membership {
  NewCluster cluster;
  const node::MemberInfo* self = nullptr;  // points into cluster.members
  raft::Position base = kRestoredBase;
};
Status InitializeClusterState(const RestoreOptions& options, Membership* membership,
                              kv::Engine* engine);
Status MakeMember(const RestoreOptions& options, const Membership& membership,
                  const std::string& path);

// Returns INVALID_ARGUMENT if --initial-cluster does not contain the member.
[[nodiscard]] Result<const node::MemberInfo*> FindSelf(const RestoreOptions& options,
                                                       const NewCluster& cluster);

}  // namespace keel::restore
