// Applies archived entries to a state up to a target, with the same code that members use.
//
// The archive's records in the log carry the hash of the leader's state, about once a second. The
// replay compares its own state with each of them.
//
// The calls block; one thread at a time may make them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/index/state.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/restore/target.h"
#include "server/node/members/cluster_version.h"

namespace keel::node {
class StateMachine;
}

namespace keel::restore {

// Returns nothing if the entry has no command.
[[nodiscard]] std::optional<kv::Command> DecodeArchived(const backup::ArchivedEntry& entry);
// Returns the hash of the leader's state if the entry is a record of the archive's catalogue.
[[nodiscard]] std::optional<kv::ChainHash> CheckpointIn(const backup::ArchivedEntry& entry);
// Applies at least one entry. The first must directly follow the machine's last one.
Status ApplyArchived(std::span<const backup::ArchivedEntry> entries, node::StateMachine* machine);

struct ReplayOptions {
  std::unique_ptr<kv::Engine> engine;
  uint32_t version_max = node::kClusterVersionMax;
  Target target;
  Index last = Index(UINT64_MAX);           // the replay also ends after this entry
  backup::ArchiveReader* reader = nullptr;  // starts after the last entry that the engine contains
  std::vector<kv::ChainHash> checkpoints = {};  // besides those in the log
  bool skips_hash_check = false;
  // Called after each batch of entries. If it returns an error, the replay ends.
  std::function<Status()> on_progress;
};
struct Replayed {
  kv::StoreState state;
  uint64_t time_ms = 0;  // the time of the last applied entry, or of the base
  uint64_t entries = 0;
  Index checked;  // the state had the leader's hash after this entry
  // True if the next entry lies after the target. False if the archive ended before the target.
  bool met_target = false;
};
// Syncs and closes the engine at the end.
[[nodiscard]] Result<Replayed> Replay(ReplayOptions options);

}  // namespace keel::restore
