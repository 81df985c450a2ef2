// Rehearses a restore: a member restores the archive into DATA-DIR/rehearsal, and compares the hash
// of the keys with its own at the same revision. It also replays the longest stretch between two
// bases, which measures the slowest restore, and reads all objects that are newer than the last
// rehearsal and about a seventh of the older ones.
//
// A follower does that, unless none has taken on a rehearsal that is due. The claim and the result
// are records in the replicated state, so all members share one schedule. After a failure the
// leader writes a new base. A rehearsal is skipped or abandoned when disk space or memory is short.
// If the data directory is encrypted, the scratch copy is too, with a key that is never stored.
//
// Everything runs on `executor`, a thread with low priority that it blocks for long. Any thread may
// call skipped().
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/executor.h"
#include "server/backup/keys.h"
#include "server/backup/restore/archive_restore.h"
#include "server/node/node.h"

namespace keel::server {

// The archive as the replicated state of a view describes it.
struct RecordedArchive {
  explicit RecordedArchive(const kv::ReadView& view);

  backup::Catalogue catalogue;  // empty if it is of another address
  backup::Rehearsals rehearsals;
  uint64_t rehearsals_serial = 0;
};

class Rehearsal {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    FileSystem* disk = nullptr;
    node::Node* node = nullptr;
    std::shared_ptr<backup::ObjectStore> folder;  // the cluster's
    backup::Keys keys;
    uint64_t interval_ms = 0;        // 0: no rehearsals
    std::function<bool()> can_read;  // whether this member sees the archive
    std::function<bool()> must_stop;
    std::string data_dir;
    bool is_encrypted = false;  // whether the member encrypts its own store
    uint32_t version_max = 0;
    kv::LevelOptions engine;  // of the scratch store
  };
  explicit Rehearsal(Environment environment)
      : environment_(std::move(environment)), scratch_(environment_.data_dir + "/rehearsal") {}

  void Start();
  [[nodiscard]] uint64_t skipped() const { return skipped_; }

 private:
  struct Sample {
    Revision revision;
    uint64_t hash = 0;

    friend bool operator==(const Sample&, const Sample&) = default;
  };

  void Poll();
  [[nodiscard]] bool IsDue(const RecordedArchive& recorded) const;
  [[nodiscard]] bool IsOwnTurn(bool is_due);
  void Run(const RecordedArchive& recorded);
  // Returns whether the record has become the cluster's.
  bool Commit(uint64_t serial, const backup::Rehearsals& rehearsals) const;
  // Returns DATA_LOSS if the archive does not restore the sample. Other errors prove nothing.
  // `number` counts the cluster's rehearsals.
  [[nodiscard]] Status Rehearse(uint64_t number, backup::Rehearsals* result);
  // `is_due` chooses the bases and runs by their last entry.
  [[nodiscard]] Status Verify(const backup::Archive& archive,
                              const std::function<bool(Index)>& is_due, backup::Rehearsals* result);
  [[nodiscard]] Status Replay(const backup::Archive& archive, const Sample& live,
                              backup::Rehearsals* result);
  [[nodiscard]] Result<Sample> Hash(const kv::ReadView& view);
  [[nodiscard]] Result<backup::Catalogue> AwaitArchived(Revision revision) const;
  [[nodiscard]] Result<Sample> RestoreAndHash(const restore::RestorePlan& plan,
                                              backup::Rehearsals* result);
  [[nodiscard]] Status CheckSpace(uint64_t needed_bytes) const;
  // Sleeps as long as the work since the last pause has taken. Returns CANCELLED at a stop.
  [[nodiscard]] Status Pause();

  const Environment environment_;
  const std::string scratch_;
  // These three are on the monotonic clock.
  uint64_t retry_ms_ = 0;
  uint64_t paused_ms_ = 0;
  std::optional<uint64_t> due_since_ms_;
  uint64_t slept_ms_ = 0;
  std::atomic<uint64_t> skipped_ = 0;
};

}  // namespace keel::server
