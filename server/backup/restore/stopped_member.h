// Reads the data directory of a member that does not run: where its log ends, and its newest state.
//
// The directory is never changed, because it may be the last copy of the data, and because files of
// another user would keep keeld from starting. Opening a store writes to it, so that happens in a
// temporary directory with links to the large files and copies of the small ones. If the member is
// encrypted, so is that directory. The calls block; one thread at a time may make them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/fs/file_owner.h"
#include "base/ids.h"
#include "base/result.h"
#include "raft/log.h"
#include "server/backup/keys.h"
#include "server/backup/restore/parts.h"
#include "server/backup/store/object_store.h"

namespace keel::restore {

struct StoppedMemberOptions {
  const Clock* clock = nullptr;
  std::string data_dir;
  std::string encryption_key;  // the member's master key; empty: none
  std::string scratch_parent;  // an existing directory, which gets the temporary one
  FileOwner owner = {};        // of the new member, which takes over the files
};

struct StoppedMember {
  uint64_t cluster_id = 0;         // 0: unknown
  NodeId id;                       // none: unknown
  bool is_running = false;         // then the other fields have only what the file `member` says
  raft::Position last;             // the last entry that the member has, committed or not
  raft::Log log;                   // has only the terms of the entries
  node::ConfigAndMembers cluster;  // its newest config
  std::string archive;             // the address; empty: none
  // These two are those of the store, which may be behind the log.
  Revision revision;
  backup::Catalogue catalogue;
  encryption::KeyRing ring;  // without keys if the directory is plain
  // Why no new cluster can start from this member; empty if one can.
  std::string problem;
};

// Damage is reported as a problem. Returns an error if the directory cannot be read, or if the key
// is missing or wrong.
[[nodiscard]] Result<StoppedMember> InspectStoppedMember(const StoppedMemberOptions& options);

struct StoppedSnapshotOptions {
  std::function<Result<std::unique_ptr<backup::ObjectWriter>>()> create_file;
  backup::Keys keys;
  // Saves as much as can be read, although the member has a problem.
  bool accepts_damage = false;
  // Called regularly. If it returns an error, no file is saved.
  std::function<Status()> on_progress;
};
// Saves the state after the last entry of the log. The member cannot know which of its last entries
// were acknowledged, so all of them are applied.
[[nodiscard]] Result<StoppedMember> SaveStoppedMember(const StoppedMemberOptions& options,
                                                      const StoppedSnapshotOptions& snapshot);

// For CreateMember, with the member's ring as `inherited_ring`. The caller must hold the
// directory's lock. The new store shares the large files with the old one, so it needs little
// space. It gets all entries of the log too, and is then read completely. If that finds damage, the
// builder returns the result of `on_damage`.
[[nodiscard]] Builder BuilderOfStoppedMember(const StoppedMemberOptions& options,
                                             std::function<Status(const Status&)> on_damage);

}  // namespace keel::restore
