// Restores a member from its data directory: the log, the vote, the state, and what the Raft core
// starts with.
//
// Recovery also makes the files agree with each other: it marks a log that has lost entries as
// damaged, resets a log that is behind the state, has a store that no peer can replace rebuilt from
// the archive, and carries out --force-new-cluster. All of that is durable before the member sends
// a message. It blocks the calling thread, before any role runs.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "base/file_system.h"
#include "base/result.h"
#include "raft/initial_state.h"
#include "raft/options.h"
#include "server/node/apply/apply_marker.h"
#include "server/node/apply/state_machine.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/options.h"
#include "server/node/storage/engine_storage.h"
#include "server/node/storage/log_sizes.h"
#include "server/node/storage/member_files.h"
#include "server/node/storage/wal_writer.h"
#include "wal/recovery.h"

namespace keel::node {

struct RecoveredMember {
  NodeOptions options;  // with the member's id, boot and seed
  uint64_t cluster_id = 0;
  std::unique_ptr<MemberFiles> files;
  std::unique_ptr<StateMachine> machine;
  WalWriter::Files log;
  LogSizes log_sizes{LogSizes::Start()};
  uint64_t log_time_ms = 0;  // of the last command
  raft::InitialState core = raft::InitialState();
  std::map<Index, raft::Entry> configs;  // the config entries in the log
  VoidedEntries voided;
  // True if the state has everything that the member has shown to clients before it stopped.
  bool has_kept_state = false;
  // These two are those of ArchiveFallback::Options.
  bool can_rebuild = false;
  Status rebuild_failure = {};
};

// With this state, wal::Recover skips all damage that it can, and raises the base above it.
inline constexpr wal::Position kStateWithAllEntries{Index(UINT64_MAX), Term()};

// A member whose store must be rebuilt from the archive (server/backup/restore/store_rebuild.h).
struct StoreRebuild {
  const MemberRecord& record;
  FileSystem* files = nullptr;
  wal::LogOptions log;
  EngineStorage* states = nullptr;
  uint32_t version_max = 0;
};

struct RecoverySources {
  FileSystem* files = nullptr;
  EngineStorage* states = nullptr;
  const ApplyMarker* apply_marker = nullptr;  // may be null
  // Called before the log is changed. May be null.
  std::function<void(const wal::RecoveryReport&)> on_log_read;
  // Called with the newest config before a new cluster is forced. May be null.
  std::function<Status(const ConfigAndMembers&)> check_cluster_is_lost;
  // Makes a store active that the log continues, or changes nothing. May be null.
  std::function<Status(const StoreRebuild&)> rebuild_store;
};

// The member's phase must be kMember or kForced.
[[nodiscard]] Result<RecoveredMember> RecoverMember(NodeOptions options,
                                                    const RecoverySources& sources,
                                                    std::unique_ptr<MemberFiles> files);

}  // namespace keel::node
