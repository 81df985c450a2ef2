// The log of one member on disk. Appended entries are durable when Append returns.
//
// A batch is everything that the owner has queued. One call writes it, and one sync makes it
// durable. The owner collects entries while the previous batch is being written, so batches grow
// with the load. A batch may replace a conflicting tail: an entry at an index that the log already
// has removes the old entry and all later ones, on disk and in memory.
//
// Owner and thread: Log belongs to the WAL role, which calls everything except ReadPlan::Run; every
// call blocks. The class has no clock and no thread: the owner calls Seal when 10 ms have passed
// without a batch, and Prepare when it is idle. The log borrows the file system.
//
// Failures. RESOURCE_EXHAUSTED means that the disk is full: the log is unchanged and usable, and
// the same call may succeed later. Until the next Append succeeds, a recovery may still find the
// entries of the failed one. Any other failure of a write or a sync is final: the content of the
// disk is unknown, every later call fails with the same Status, and the node stops (cockroach
// 37102).
//
// Invariants: the next Recover finds every entry for which Append returned OK, unless it was
// replaced or compacted since; nothing is written after an offset where a write failed or a
// recovery cut the log, which the encryption needs; a file is written to only after its earlier
// name is durably removed; the entries in a segment that has a second name are never changed,
// because the store reads values from it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "base/status.h"
#include "base/thread_checker.h"
#include "wal/extent.h"
#include "wal/format.h"
#include "wal/options.h"
#include "wal/read_plan.h"
#include "wal/recovery.h"
#include "wal/segment_pool.h"
#include "wal/sparse_index.h"
#include "wal/types.h"

namespace keel::wal {

class Log {
 public:
  // Continues a recovered log in a new segment, which is durable on return. `salt` must be new for
  // every Begin of this log and impossible to guess from outside, such as the boot count mixed with
  // random bits. The caller must have durably noted any damage in the report before.
  struct Start {
    Recovered recovered;
    uint64_t salt = 0;
    // Set if the state is kLogBehind: the log is reset to this position, durably on return.
    std::optional<Position> reset_to = {};
  };
  static Result<std::unique_ptr<Log>> Begin(FileSystem* files, const LogOptions& options,
                                            Start start);

  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;
  // Closes the log without a mark, as a crash would.
  ~Log();

  // Appends entries. The index of each must be above the base and at most one greater than that of
  // its predecessor, which is the log's last entry at first. Terms never decrease.
  Status Append(std::span<const EntryView> entries, Appended* appended = nullptr);

  // Durably records that the last batch was durable, so that a recovery can distinguish damage to
  // it from a torn write. Does nothing if nothing was appended since the last Seal.
  Status Seal();
  // Seals and closes the log. Afterwards no other function may be called.
  Status Close();

  // Drops entries up to `base`, which must be in the log. This frees whole segments.
  Status Compact(const Position& base);
  // Starts the log again after `base`, the end of an installed snapshot. Returns
  // FAILED_PRECONDITION if the log has that very entry: the entries after it are still valid, so
  // the caller must use Compact (camunda 6092). Returns INVALID_ARGUMENT if `base` is before the
  // log's own.
  Status Reset(const Position& base);

  // Continues the log in a new file, and deletes the spares. The earlier segments are *stale* from
  // then on: once the base has reached the present last(), they are deleted and never reused, so
  // no file has any byte that was written before this call. A new start forgets which are stale.
  Status BeginFreshSegment();
  [[nodiscard]] bool has_stale_segments() const {
    return segments_.front().header.sequence < fresh_sequence_;
  }

  // Writes zeros after the last record if few are left there. This is optional, but a sync in space
  // that was never written takes twice as long. The zeros reach only a little way, because a start
  // after a crash must read them. Large batches get none: that would cost more than it saves.
  Status Prepare();
  // Returns whether Prepare would write anything.
  [[nodiscard]] bool NeedsPreparing() const;

  // Returns a plan for reading entries first..last, which must be in the log. Any thread may run
  // the plan while the log is in use.
  Result<ReadPlan> PlanRead(Index first, Index last);
  // Returns about half a MiB of the log that has the first entry after `after`, if there is one.
  // This does no I/O.
  [[nodiscard]] std::optional<Extent> FindExtent(Index after) const;

  [[nodiscard]] const Position& base() const { return map_.base(); }
  // Returns whether a write or sync has failed permanently. Nothing is written after that.
  [[nodiscard]] bool has_failed() const { return !failure_.ok(); }
  [[nodiscard]] const Position& last() const { return map_.last(); }
  // Returns the term of an entry in the log, or of its base.
  [[nodiscard]] std::optional<Term> TermAt(Index index) const { return map_.TermAt(index); }

  // Counted since Begin.
  [[nodiscard]] uint64_t seals() const { return seals_; }
  [[nodiscard]] size_t segments() const { return segments_.size(); }
  // Allows another thread to take over; the old one must call this.
  void DetachThread() { thread_.Detach(); }
  // Returns the size of the log on disk, without spare segments.
  [[nodiscard]] uint64_t SizeBytes() const;

  // Aborts if the fields contradict each other. It reads no file, and only tests call it.
  void CheckInvariants() const;

 private:
  struct Segment {
    SegmentHeader header;
    std::string path;
    uint64_t size_bytes = 0;
    // For ReadPlans; the first one opens it.
    std::shared_ptr<const SegmentReader> reader;
  };
  // The position of the next record.
  struct Tail {
    std::unique_ptr<WritableFile> file;
    uint64_t sequence = 0;
    uint64_t offset = 0;
    // All bytes below this offset are synced; 0 before the header is.
    uint64_t durable_offset = 0;
    // The disk has been written up to this offset, by Prepare or in an earlier use of the file.
    uint64_t prepared_offset = 0;
    Chain chain;
  };

  Log(FileSystem* files, const LogOptions& options, Start start);

  // Begins the segment that continues the recovered log, and only then removes files that are not
  // part of the log. Until the new header is durable, the old files are the only evidence of what
  // the log contained.
  Status ContinueRecovered(Recovered recovered);
  Status ShrinkAbandoned(bool has_known_end);
  Status BeginAnew(const Position& base);

  // Appends records to `out` and moves the tail behind them.
  using RecordWriter = std::function<void(std::string* out, Tail* tail)>;
  struct NewSegment {
    Link previous;
    Position last;
    Position base;
    size_t record_bytes = 0;
    bool frees_space = false;  // as in Records
  };
  // Begins a segment with the records that `write` appends. The segment becomes part of this object
  // once all of it is durable.
  Status BeginSegment(const NewSegment& wanted, const RecordWriter& write);
  struct Records {
    size_t size_bytes = 0;
    size_t reserve_bytes = 0;  // bytes that must stay free after the records
    bool frees_space = false;  // on a full disk, such records may get a short segment
  };
  // Appends records to the tail, or to a new segment if they do not fit. They are durable on
  // return.
  Status WriteRecords(const Records& records, const RecordWriter& write);
  // Makes sure that nothing more is written to the newest segment.
  void EndSegment();
  struct Place {
    WritableFile* file = nullptr;
    uint64_t offset = 0;
    uint64_t file_bytes = 0;
  };
  // Writes and syncs `bytes`, padded with zeros to the end of a page if the file is long enough.
  Status WriteAndSync(const Place& place, std::string* bytes);
  Status WriteMark(MarkKind kind);
  void AppendBatchMark(std::string* out, Tail* tail, size_t batch_bytes) const;

  // Drops the segments whose entries are all at or below the base.
  Status DropObsoleteSegments();
  // Drops the `count` oldest segments, which have no entries of the log any more.
  Status DropSegments(size_t count);
  Result<std::shared_ptr<const SegmentReader>> ReaderOf(uint64_t sequence);
  // Returns `status`. Any failure other than a full disk is also stored as final.
  Status Failed(Status status);

  FileSystem* files_;
  LogOptions options_;
  uint64_t salt_;
  ThreadChecker thread_;
  SegmentPool pool_;
  SparseIndex map_;
  std::deque<Segment> segments_;  // oldest first
  Tail tail_;
  std::string batch_;  // kept to reuse its memory, which is still in the processor's cache
  bool sealed_ = true;
  bool closed_ = false;
  uint64_t batch_bytes_mean_ = 0;  // a moving average
  uint64_t next_sequence_;
  uint64_t fresh_sequence_ = 0;  // the segments before this one are stale
  Status failure_;
  uint64_t seals_ = 0;
};

}  // namespace keel::wal
