// Common parts of all restores: they build the state and write the member record.
//
// The calls block; one thread at a time may make them.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "kv/engine/engine.h"
#include "kv/snapshot/snapshot_installer.h"
#include "raft/types.h"
#include "server/backup/restore/initial_cluster.h"
#include "server/backup/restore/restore.h"
#include "server/backup/snapshot_check.h"
#include "server/backup/snapshot_reader.h"
#include "server/node/storage/member_files.h"
#include "server/storage/encryption/key_ring.h"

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

// Builds the old cluster's state below `root`, with the file system of the options that it gets.
struct OldState {
  uint64_t cluster_id = 0;
  std::string sum;  // identifies the state
};
using Builder = std::function<Result<OldState>(const RestoreOptions&, const std::string& root)>;
[[nodiscard]] Builder BuilderOfSnapshot(backup::SnapshotFileReader* file);

// Returns FAILED_PRECONDITION if the restore would write the data of a cluster with encryption at
// rest in plain text, and was not told to. A builder calls it before it writes anything.
[[nodiscard]] Status CheckEncryptionAtRest(const RestoreOptions& options, bool was_encrypted);
// Returns INVALID_ARGUMENT unless --initial-cluster lets this member restore.
[[nodiscard]] Status CheckInitialCluster(const RestoreOptions& options);

struct NewMember {
  NewCluster cluster;
  NodeId id;
  raft::Position base = kRestoredBase;
  encryption::KeyRing ring = {};  // without keys if the directory is not encrypted
  MemberKeys backup_keys = {};
  Restored restored = {};
};
// Builds the initial state of the new cluster in `directory`/kv. The cluster keeps the version of
// the backup. With an encryption key, no plain byte reaches the disk.
[[nodiscard]] Result<NewMember> BuildMember(const RestoreOptions& options,
                                            const std::string& directory, const Builder& build);
// Writes the member's keys, term and record. `files` belong to `directory`, and are still new.
Status SaveMember(const RestoreOptions& options, const NewMember& member,
                  const std::string& directory, node::MemberFiles* files);
// The same for a directory that has no member files yet.
Status MakeMember(const RestoreOptions& options, const NewMember& member,
                  const std::string& directory);
// Does all of this in options.data_dir, in which keeld finds either a whole member or none.
[[nodiscard]] Result<Restored> CreateMember(const RestoreOptions& options, const Builder& build);

}  // namespace keel::restore
