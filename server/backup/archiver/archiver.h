// Writes the continuous archive of a cluster: the member that leads archives every committed entry.
// docs/design/archive.md explains the design.
//
// The archiver follows the applied index. It reads entries back from the log and stores them as
// segments, so neither the WAL role nor the apply role waits for it, and nor do clients. Each
// leadership is a timeline with a folder of its own. It continues where the committed catalogue
// ends, so it needs no listing, and whatever a deposed leader still uploads is garbage.
//
// Every member keeps its log from the catalogue's end on, up to a size limit. Beyond that the
// entries are lost to the archive, and a new timeline begins with a base.
//
// Threads: everything belongs to `executor`, a separate thread that may block on the archive. Bases
// and checks have one executor each. Any thread may call the public methods after Start().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/log_event.h"
#include "base/mutex.h"
#include "base/once_callback.h"
#include "base/prng.h"
#include "kv/index/archive_records.h"
#include "kv/read/read_view.h"
#include "raft/types.h"
#include "server/backup/archive/manifest.h"
#include "server/backup/archive/retention.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"
#include "server/node/members/membership.h"

namespace keel::server {

// The interface through which an archiver reads its member. NodeArchiveSource implements it for
// production.
class ArchiveSource {
 public:
  ArchiveSource() = default;
  ArchiveSource(const ArchiveSource&) = delete;
  ArchiveSource& operator=(const ArchiveSource&) = delete;
  virtual ~ArchiveSource() = default;

  struct SourceStatus {
    bool leads = false;
    Term term;
    Index applied;            // all entries up to here are committed
    uint64_t state_hash = 0;  // the store's chain hash at `applied`
    Index log_base;           // the log contains the entries after this one
    std::shared_ptr<const kv::ArchiveRecords> records;
    backup::TimeRecord times;  // at `applied`
    // False while the records or the archiver's options may not be the cluster's newest.
    bool is_ready = true;
    std::shared_ptr<const raft::Config> config = {};  // may be null, like the next field
    std::shared_ptr<const node::Membership> membership = {};
    std::set<uint64_t> rejected = {};  // see backup::Catalogue
  };
  [[nodiscard]] virtual SourceStatus Poll() = 0;
  // Reads entries from `first` on: at least one, and more up to the size limit. The callback may
  // run on any thread.
  struct Piece {
    Index first;
    size_t size_bytes_max = 0;
  };
  virtual void Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) = 0;
  [[nodiscard]] virtual std::shared_ptr<const kv::ReadView> View() = 0;
  virtual void Propose(const kv::ArchiveRecord& record) = 0;
};

// For metrics and alarms.
struct ArchiveCounts {
  // These begin again with each leadership.
  struct Leader {
    bool is_active = false;
    Index shipped;  // the end of the committed catalogue
    // All changes up to this entry can be restored. None until this leader knows that of any.
    Index covered;
    uint64_t covered_as_of_ms = 0;  // by the monotonic clock
    uint64_t restorable_ms = 0;     // the newest moment that can be restored; 0: unknown
    bool has_alarm = false;         // the archive fails, is behind, or has no base to start from
    bool has_base_failed = false;   // the last one, even if the segments succeed
    bool is_cleaning_failing = false;
    bool is_forked = false;
    bool has_rivals = false;  // see backup::CheckFindings
  } leader;
  // An upper bound on how long ago the oldest entry that is not archived yet was committed.
  uint64_t exposure_ms = 0;
  uint64_t segments = 0;
  uint64_t bytes = 0;
  uint64_t bases = 0;
  uint64_t checks = 0;
  uint64_t failures = 0;
  uint64_t gaps = 0;
};

class Archiver {
 public:
  struct Options {
    uint64_t cluster_id = 0;
    NodeId member;
    uint64_t seed = 0;    // for the ids of timelines, so no two archivers may share it
    std::string address;  // empty: the archiver only marks the addresses that were left
    backup::Keys keys;
    bool has_encryption_at_rest = false;
    uint64_t interval_ms = 250;  // between two uploads
    size_t upload_bytes_max = size_t{4} << 20;
    size_t segment_bytes = size_t{4} << 20;  // these two end a segment; see backup::SegmentWriter
    uint64_t segment_pieces = 256;
    // A base is due after this time, or when the log since the last one has so many bytes and more
    // than that base.
    uint64_t base_interval_ms = 86'400'000;
    uint64_t base_log_bytes = uint64_t{256} << 20;
    uint64_t base_bytes_per_s = uint64_t{64} << 20;
    backup::Retention retention = {.retention_ms = 7 * 86'400'000};
    uint64_t manifest_every_ms = 10'000;
    uint64_t check_every_ms = 10'000;
    uint64_t garbage_kept_ms = 600'000;  // but no longer than the retention
    uint64_t retry_ms = 1'000;
    // The alarm is raised when the archive is this far behind.
    uint64_t exposure_alarm_ms = 10'000;
  };
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    Executor* base_executor = nullptr;
    Executor* check_executor = nullptr;
    Executor* mark_executor = nullptr;     // for earlier addresses, which may hang for good
    backup::ObjectStore* place = nullptr;  // at the address; null if that is empty
    ArchiveSource* source = nullptr;
    // Opens an earlier address, on `mark_executor`.
    std::function<Result<std::unique_ptr<backup::ObjectStore>>(const std::string&)> open;
    std::function<void(bool is_error, const LogEvent& event)> log;
  };
  Archiver(Options options, Environment environment);
  // The executors must have stopped.
  ~Archiver();

  void Start();
  // If this member leads, stores all applied entries and a manifest without the usual pauses. Calls
  // `done` then, or when the leadership ends.
  void Flush(OnceCallback<> done);
  [[nodiscard]] ArchiveCounts counts() const;

 private:
  class Leadership;

  void RunLater(uint64_t delay_ms);
  void Step();
  void Finish(const ArchiveSource::SourceStatus& status, uint64_t polled_ms);
  [[nodiscard]] Status Begin(const ArchiveSource::SourceStatus& status);
  void End();
  // Returns true for OK. For an error, logs and counts it and returns false.
  bool CheckStep(const Status& status, std::string_view what);
  void ReportGap(Index behind);
  void Publish();

  const Options options_;
  const Environment environment_;
  Prng prng_{options_.seed};
  std::optional<Term> term_;  // in which this member leads
  std::shared_ptr<Leadership> leadership_;
  uint64_t wakeup_ = 0;  // only the newest timer counts
  bool is_reading_ = false;
  bool is_failing_ = false;
  bool is_gap_reported_ = false;
  ArchiveCounts counts_;

  mutable Mutex mutex_;
  ArchiveCounts published_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server
