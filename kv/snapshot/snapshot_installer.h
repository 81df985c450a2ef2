// Builds a new store from a snapshot's chunks while the old store stays in use.
//
// Every chunk is verified before any of it is written. Finish returns only after the new store is
// durable, because a member must not acknowledge a snapshot that a crash could undo. Only one
// installation runs at a time. A snapshot that is not newer than the member's applied index is
// refused (camunda 6092). One thread at a time uses the installer.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/engine/value_files.h"
#include "kv/index/layout.h"
#include "kv/snapshot/snapshot_format.h"
#include "kv/store/key_map.h"

namespace keel::kv {

class SnapshotInstaller {
 public:
  struct Options {
    std::unique_ptr<Engine> engine;  // must be empty
    Index applied;                   // the current store's applied index
    // Finish calls this when the engine's files are durable. It makes the new store the active one.
    std::function<Status()> activate;
  };
  explicit SnapshotInstaller(Options options);

  // Adds the next chunk. A failure is final.
  Status Add(std::string_view chunk);
  // Returns the number of chunks added, from which a sender can resume.
  [[nodiscard]] uint64_t chunk_count() const { return chunk_count_; }
  [[nodiscard]] const SnapshotHeader& header() const { return header_; }
  [[nodiscard]] bool complete() const { return ended_; }

  // Returns the engine of the new store, which is durable and active.
  [[nodiscard]] Result<std::unique_ptr<Engine>> Finish();

 private:
  Status AddBody(const ChunkBody& body);
  Status AddRecord(const SnapshotRecord& record, WriteBatch* batch);
  [[nodiscard]] Status CheckState();

  Options options_;
  ValueWriter values_;
  KeyMap key_map_{{.engine = options_.engine.get()}};
  SnapshotHeader header_;
  uint64_t chain_ = 0;
  uint64_t chunk_count_ = 0;
  uint64_t record_count_ = 0;
  std::string last_key_;
  bool ended_ = false;
  Status failure_;
};

// Turns the state of a backup into the initial state of a new cluster. Clients may have seen later
// revisions of the old cluster, so the new one must not use those numbers for other data (etcd
// 16028).
struct RestoreOptions {
  uint64_t bump_revision = 1'000'000'000;
  bool mark_compacted = true;
  // The position after which the new cluster's log begins. If it is above 0, the log does not reach
  // back to an empty state, so a member that joins later gets a snapshot.
  Index applied;
  Term applied_term;
  // The new membership in the format of server/; empty if there is none yet.
  std::string membership;
  ArchiveRecord catalogue = {};  // replaces that of the old cluster's archive
  bool is_read_only = false;     // false: the setting stays as it is
  bool keeps_archive = false;
  // False erases the setting, until a member starts with a key. Members that each restore for
  // themselves need that, because they must get the same state with or without one.
  bool has_encryption_at_rest = false;
};
// Deletes sessions, outcomes, alarms, the old membership and a standby's state.
Status MakeRestored(Engine* engine, const RestoreOptions& options);

}  // namespace keel::kv
