// Rehearses a restore: the leader restores its archive into DATA-DIR/rehearsal, and compares the
// hash of the keys with its own at the same revision. That needs only the segments after the newest
// base, so it also reads all others that are newer than the last rehearsal.
//
// The result is a note in the archive, so the next leader continues the schedule. After a failure
// the archiver writes a new base. A rehearsal is skipped or abandoned when disk space is short. If
// the data directory is encrypted, the scratch copy is too, with a key that is never stored.
//
// A new leader, and each rehearsal that passes, also checks that a restore from the address of
// --archive would choose this cluster.
//
// Everything runs on `executor`, a thread with low priority that it blocks for long. Any thread may
// call counts().
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "base/executor.h"
#include "base/mutex.h"
#include "server/archive/archiver.h"
#include "server/config/config.h"
#include "server/node/node.h"

namespace keel::server {

// The times count from 1970; 0: never.
struct RehearsalCounts {
  uint64_t passed_ms = 0;
  uint64_t failed_ms = 0;
  uint64_t skipped = 0;
  bool is_address_ambiguous = false;

  [[nodiscard]] bool has_failed() const { return failed_ms > passed_ms; }
};

class Rehearsal {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    FileSystem* disk = nullptr;
    node::Node* node = nullptr;
    Archiver* archiver = nullptr;
    backup::ObjectStore* place = nullptr;  // at the address of --archive
    backup::ObjectStore* archive = nullptr;
    std::string key;           // of the archive
    uint64_t interval_ms = 0;  // 0: no rehearsals
    std::function<bool()> must_stop;
  };
  Rehearsal(const Config& config, Environment environment)
      : config_(config),
        environment_(std::move(environment)),
        scratch_(config.data_dir + "/rehearsal") {}

  void Start();
  [[nodiscard]] RehearsalCounts counts() const;

 private:
  struct Sample {
    Index index;
    Revision revision;
    uint64_t hash = 0;
  };

  void Poll();
  [[nodiscard]] bool IsDue() const;
  void Run();
  // Returns DATA_LOSS if the archive does not restore the sample. Other errors prove nothing.
  [[nodiscard]] Status Rehearse(Sample* sample);
  [[nodiscard]] Result<Sample> Hash(const kv::ReadView& view);
  [[nodiscard]] Status AwaitArchived(Index index) const;
  [[nodiscard]] Result<Sample> RestoreAndHash(Revision revision);
  [[nodiscard]] Status CheckSegments();
  void CheckAddress();
  [[nodiscard]] Status CheckSpace(uint64_t needed_bytes) const;
  // Sleeps as long as the work since the last pause has taken. Returns CANCELLED at a stop.
  [[nodiscard]] Status Pause();

  const Config& config_;
  const Environment environment_;
  const std::string scratch_;
  uint64_t retry_ms_ = 0;  // on the monotonic clock, like the next field
  uint64_t paused_ms_ = 0;
  bool has_checked_address_ = false;  // since this member began to lead
  mutable Mutex mutex_;
  RehearsalCounts counts_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server
