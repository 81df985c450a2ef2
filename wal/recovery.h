// Reads a log from front to back when a member starts, verifies every record, and distinguishes a
// torn tail from damage. Recover changes nothing on disk.
//
// Every batch begins with a mark that says how far the log had been synced before. If a record
// cannot be read, but a later mark says that it was durable, entries that may have been
// acknowledged are lost: this is damage. Without such a mark the record belongs to the last batch,
// which was never proven durable. The log is then cut there, and the report says so.
//
// Unreadable records are no loss if the log can be read again after them, and the member needs no
// entry before that place: they were only marks, or the base or the member's state is at least that
// far. The recovery skips such records, and raises the base above the entries that are gone.
//
// A start keeps evidence until it is no longer needed:
//   1. Call Recover. If the report has damage, note it durably (VoteFile::SetDamaged) before the
//      next step. If it relies on the state, make the state durable.
//   2. Call Log::Begin with the result. It opens a new segment that continues after the last valid
//      record, and removes files that are not part of the log.
// Both calls block and belong to the log's owner.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "wal/format.h"
#include "wal/options.h"
#include "wal/sparse_index.h"
#include "wal/types.h"

namespace keel::wal {

// Acknowledged entries may be lost. The entries from `first` on were cut off; `last` is the highest
// index that the log is known to have reached. A lost record may also have replaced earlier
// entries, so the remaining ones count only as far as a leader confirms them.
struct Damage {
  std::string path;
  uint64_t offset = 0;
  Index first;
  Index last;
  std::string reason;

  // Returns a message for the operator: what is damaged, where, and what to do.
  [[nodiscard]] std::string ToString() const;
};

// The end of the last batch could not be read, and no later mark proves that it was durable.
struct TornTail {
  std::string path;
  uint64_t offset = 0;
  // The bytes from `offset` to the end of the batch; 0 if its mark is unreadable too.
  uint64_t bytes = 0;

  [[nodiscard]] std::string ToString() const;
};

// The records from `offset` on could not be read, but the member needs none of them.
struct Skipped {
  std::string path;
  uint64_t offset = 0;
};

struct RecoveryReport {
  // Whether there was a log, that is, at least one segment with a valid header.
  bool found = false;
  Position base;
  Position last;
  bool closed_cleanly = false;
  std::optional<Damage> damage;
  std::optional<TornTail> torn_tail;
  std::vector<Skipped> skipped;
  bool relies_on_state = false;  // the base was raised above entries that only the state has

  uint64_t segments = 0;
  uint64_t records = 0;
  uint64_t entries = 0;
  // The number of segments with one unreadable copy of the header. Nothing is lost, but the disk
  // may be failing.
  uint64_t headers_damaged = 0;
};

// Whether a member's state, which ends at `state`, fits its log.
enum class StateFit : uint8_t {
  kFits,       // the log continues the state
  kLogBehind,  // the state came from a snapshot: reset the log with Start::reset_to
  kGap,        // entries between state and log are missing: fetch a new state
};

struct RecoveredSegment {
  SegmentHeader header;
  std::string path;
  uint64_t size_bytes = 0;
  // The end of the last record that is part of the log.
  uint64_t end_offset = kFirstRecordOffset;
  uint64_t end_checksum = 0;
  // The newest mark says that the segment was durable up to this offset.
  uint64_t proven_offset = 0;
};

struct Recovered {
  RecoveryReport report;

  [[nodiscard]] StateFit Fit(const Position& state) const;

  // The other fields are for Log::Begin.
  SparseIndex map = SparseIndex({});
  std::vector<RecoveredSegment> segments;    // the log, oldest first
  std::vector<uint64_t> garbage;             // segments that are not part of the log
  std::vector<std::string> spares;           // names of spares that can be used
  std::vector<std::string> unusable_spares;  // names of spares that cannot
  uint64_t next_sequence = 1;
};

// Returns FAILED_PRECONDITION if the log belongs to another member or a build with another format
// wrote it, the disk's error if a file cannot be read, or the visitor's failure. `state` is the
// last entry that the member's state has applied; it matters only if records are damaged.
[[nodiscard]] Result<Recovered> Recover(FileSystem* files, const LogOptions& options,
                                        LogVisitor* visitor, const Position& state = {});

// Writes and syncs the last batch again. The process that wrote it may have died before the sync,
// or because the sync failed. Then recovery has read the batch from the page cache, and a power
// failure would still lose it, although the log treats it as durable from now on. A sync alone
// would not be enough: after a failed sync the kernel considers the pages clean.
[[nodiscard]] Status MakeDurable(FileSystem* files, const RecoveredSegment& newest);

}  // namespace keel::wal
