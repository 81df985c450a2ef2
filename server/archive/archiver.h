// Writes the continuous archive of a cluster: the member that leads archives every committed entry.
//
// The archiver follows the applied index. It reads entries back from the log and stores them as
// sealed segments, so neither the WAL role nor the apply role waits for it. A new leader continues
// where the archive ends, whichever member wrote it; the chain of hashes shows whether the archive
// and the log match. The archiver records its progress in the log, so that every member keeps its
// log from there on, up to a size limit. Beyond the limit the entries are lost to the archive. The
// archiver then stores a note about the gap, writes a new base and starts a new chain after it.
// Restores refuse to cross the gap. The note is always stored before anything that follows the gap.
// Clients' writes never wait for the archive.
//
// A new leader first makes durable what it finds in the archive: the old leader may have failed
// during a write, so files that are visible now could still be lost.
//
// Threads: everything belongs to `executor`, a separate thread that may block on the archive.
// `base_executor` writes the bases, and runs the ArchiveCleaner. Any thread may call counts().
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/archive/base_writer.h"
#include "backup/archive/merger.h"
#include "backup/archive/position_record.h"
#include "backup/archive/segment.h"
#include "backup/store/object_store.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/log_event.h"
#include "base/mutex.h"
#include "base/once_callback.h"
#include "kv/command/command.h"
#include "raft/types.h"
#include "server/archive/archive_cleaner.h"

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
    Index applied;         // all entries up to here are committed
    Term applied_term;     // the term of the entry at `applied`
    Revision revision;     // the revision of the state at `applied`
    Index log_base;        // the log contains the entries after this one
    Index marked;          // how far the archive has come, according to the log
    uint64_t owner = 0;    // see backup/archive/ownership.h; 0: the log has none yet
    bool is_idle = false;  // no proposals are running
    uint64_t time_ms = 0;  // the timestamp that a new entry would get now
    backup::TimeRecord times = {};
    // False while the archiver's options may differ from the settings of the cluster.
    bool has_current_settings = true;
  };
  [[nodiscard]] virtual SourceStatus Poll() = 0;
  // Reads entries from `first` on: at least one, and more up to the size limit. The callback may
  // run on any thread.
  struct Piece {
    Index first;
    size_t size_bytes_max = 0;
  };
  virtual void Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) = 0;
  // Passes a view of the complete state and its position to `done`, which may run on any thread.
  struct State {
    std::shared_ptr<const kv::ReadView> view;
    backup::BasePosition place;
  };
  virtual void ReadState(OnceCallback<State> done) = 0;
  virtual void Mark(const kv::ArchiveMarkOp& mark) = 0;
};

// For metrics and alarms.
struct ArchiveCounts {
  bool leads = false;
  // An upper bound on how long ago the oldest entry that is not archived yet was committed.
  uint64_t exposure_ms = 0;
  Index shipped;
  // All changes up to this entry are archived. None until this leader has found the archive's end.
  Index covered;
  uint64_t restorable_ms = 0;  // the newest moment that can be restored; 0: unknown
  // The newest rehearsals that the archive had notes of when this member began to lead; 0: none.
  uint64_t rehearsal_passed_ms = 0;
  uint64_t rehearsal_failed_ms = 0;
  bool is_cleaning_failing = false;
  bool has_base_failed = false;  // the last base of this leader, even if its segments succeed
  Term own_term;                 // the last term in which this archiver has found no other writer
  uint64_t segments = 0;
  uint64_t bytes = 0;
  uint64_t bases = 0;
  uint64_t failures = 0;
  uint64_t gaps = 0;
  uint64_t base_time_ms = 0;  // the time of the newest base; 0: none
  bool has_alarm = false;     // the archive fails, is behind, or has no base to start from
};

class Archiver {
 public:
  struct Options {
    uint64_t cluster_id = 0;
    NodeId member;
    uint64_t new_owner = 1;      // a random number, for a cluster that has no owner number yet
    std::string key;             // the key from the key file; empty: no encryption
    uint64_t interval_ms = 250;  // between two steps
    size_t segment_bytes_max = size_t{4} << 20;
    uint64_t base_interval_ms = 86'400'000;
    uint64_t retention_ms = 7 * 86'400'000;  // 0: keep everything
    size_t daily_bases = 0;                  // kept beyond the retention
    uint64_t merged_kept_ms = 600'000;       // the parts of a merged segment stay this long
    uint64_t base_bytes_per_s = uint64_t{64} << 20;
    uint64_t mark_every_ms = 1'000;
    uint64_t tip_every_ms = 10'000;
    // A leader looks this often whether somebody has emptied the archive.
    uint64_t owner_check_ms = 10'000;
    // For this long, an old leader may not know that it has lost the leadership.
    uint64_t tip_margin_ms = 5'000;
    uint64_t retry_ms = 1'000;
    // The alarm is raised when the archive is this far behind.
    uint64_t exposure_alarm_ms = 10'000;
    // So many segments are merged into one, and the archive is cleaned after so many new objects.
    uint64_t maintenance_every_segments = 64;
    Term own_term = {};  // of the archiver that this one replaces within a process
  };
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    Executor* base_executor = nullptr;
    backup::ObjectStore* store = nullptr;
    ArchiveSource* source = nullptr;
    std::function<void(bool is_error, const LogEvent& event)> log;
  };
  Archiver(Options options, const Environment& environment);

  void Start();
  // Writes a base soon, because the newest one may be useless. Any thread may call this.
  void RequestBase();
  // Writes a tip now if this member leads, and then calls `done`. Any thread may call this.
  void RequestTip(OnceCallback<> done);
  // Any thread may call this.
  [[nodiscard]] ArchiveCounts counts() const;

 private:
  // ---- archiver.cc: the next step ----
  void RunLater(uint64_t delay_ms);
  void Poll();
  void RunAsLeader(const ArchiveSource::SourceStatus& source_status);
  void Forget();
  void Fetch(const ArchiveSource::SourceStatus& source_status);
  void OnEntries(const ArchiveSource::SourceStatus& source_status,
                 std::vector<raft::Entry> entries);
  [[nodiscard]] std::vector<backup::ArchivedEntry> SelectEntries(
      const std::vector<raft::Entry>& entries, Index through, bool* has_content) const;
  Status StoreSegment(const ArchiveSource::SourceStatus& source_status,
                      std::vector<backup::ArchivedEntry> entries);
  [[nodiscard]] bool CheckHistory(std::vector<raft::Entry>* entries);
  [[nodiscard]] backup::Stamp NewStamp() const { return {term_, environment_.clock->WallMs()}; }
  void MarkLater(const ArchiveSource::SourceStatus& source_status);
  void PutTip(const ArchiveSource::SourceStatus& source_status);
  void SetCovered(Index through, uint64_t as_of_ms);
  // Returns true for OK. For an error, logs and counts it and returns false.
  bool CheckStep(const Status& status, std::string_view what);

  // ---- archiver_bases.cc: bases, gaps, and removal of old files ----
  Status Resume(const ArchiveSource::SourceStatus& source_status);
  [[nodiscard]] bool HasOtherWriter(const backup::Catalogue& catalogue) const;
  [[nodiscard]] Status CheckNewerLeaderIsPossible() const;
  void CheckOwnerNote();
  Status CheckNewestBase(const backup::BaseObject& base);
  [[nodiscard]] Result<std::optional<backup::ArchivePosition>> FindEnd(
      const backup::Catalogue& catalogue);
  Status ResumeAt(const ArchiveSource::SourceStatus& source_status,
                  const backup::Catalogue& catalogue, const backup::ArchivePosition& end);
  void ReportGap(Index behind, std::string_view reason);
  void OnMissingSegments();
  Status NoteGap(const backup::Catalogue& catalogue, const backup::ArchivePosition& behind);
  void BeginBase(bool begins_chain);
  void ReleaseWaitingBase();
  [[nodiscard]] bool IsBehindABase() const;
  void WriteBase(std::shared_ptr<backup::BaseWriter> writer, bool begins_chain);
  void OnBase(const backup::BasePosition& place, const std::string& name, const Status& status,
              bool begins_chain);
  [[nodiscard]] bool IsSurelyAbsent(const backup::BasePosition& place) const;
  [[nodiscard]] bool IsBaseDue() const;
  void CountObject();
  void Clean();
  void OnCleaned(const Status& status);

  static constexpr std::string_view kLogIsGone =
      "the log no longer has the entries that follow the archive's last one: a new base is "
      "written, and the time in between cannot be restored";
  static constexpr std::string_view kOtherHistory =
      "the archive belongs to another history of this cluster, which probably runs on older copies "
      "of its disks: choose another address with keelctl settings set archive";

  const Options options_;
  const Environment environment_;
  const ArchiveCleaner cleaner_;
  backup::SegmentMerger merger_;

  bool prepared_ = false;
  struct Ownership {
    bool is_only_writer = false;  // the archive had no objects of this term when it began
    uint64_t leads_since_ms = 0;
    std::string note;  // the name of the owner note
    uint64_t check_due_ms = 0;
  } ownership_;
  bool leading_ = false;
  Term term_;  // in which this member leads, or last led
  bool writing_base_ = false;
  // A periodic base waits here until the segments have reached it, so that it leaves no gap.
  std::shared_ptr<backup::BaseWriter> waiting_base_;
  // The position at which the archive ends. None until it has been found, or while a base is being
  // written.
  std::optional<backup::ArchivePosition> at_;
  // The archive's last entry, until it has been compared with the log.
  std::optional<backup::ArchivedEntry> unchecked_end_;
  bool begins_chain_ = false;
  bool needs_base_ = false;
  std::optional<Index> reported_gap_;  // the newest gap that was reported
  uint64_t base_began_ms_ = 0;         // by the monotonic clock, like the next member
  uint64_t base_due_ms_ = 0;
  bool is_base_requested_ = false;  // then it is written even if nothing has changed
  Index newest_base_;
  Index covered_;  // everything up to here is archived or needs no archiving
  uint64_t marked_ms_ = 0;
  uint64_t tip_due_ms_ = 0;
  uint64_t idle_tip_due_ms_ = UINT64_MAX;
  struct Cleaning {
    bool is_running = false;
    uint64_t new_objects = 0;     // since the last pass
    uint64_t listed_objects = 0;  // in the last pass
    size_t waiting_merges = 0;
    ArchiveCleaner::Pass next;
  } cleaning_;
  bool failing_ = false;

  mutable Mutex counts_mutex_;
  ArchiveCounts counts_ KEEL_GUARDED_BY(counts_mutex_);  // without exposure_ms
  uint64_t covered_as_of_ms_ KEEL_GUARDED_BY(counts_mutex_) = 0;
  Index reported_covered_ KEEL_GUARDED_BY(counts_mutex_);
};

}  // namespace keel::server
