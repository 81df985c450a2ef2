// The time of the log, and the record of its jumps (docs/design/time.md).
//
// The leader stamps each command with the cluster's time and with its own monotonic clock. From
// these, every member computes the same two times. The log time is a date, and follows the
// cluster's time in both directions. The elapsed time never jumps, so ages are measured with it.
//
// Jumps divide the log into spans, within which the log time never goes back. A time names a state
// only if exactly one span has shown it, with a right clock. All types are plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/coding.h"
#include "base/ids.h"
#include "base/result.h"
#include "kv/engine/engine.h"

namespace keel::kv {

// Smaller differences are normal, for example between two leaders.
inline constexpr uint64_t kTimeJumpMsMin = 2'000;
// A caller's clock that differs by more from the cluster's time casts doubt on it.
inline constexpr uint64_t kCallerSkewMsMax = 300'000;

// Returns the log time after a command. It stands still instead of going back a little.
[[nodiscard]] uint64_t NextLogTime(uint64_t log_time_ms, uint64_t stamped_ms);

struct TimeStamp {
  Term term;
  uint64_t time_ms = 0;
  uint64_t monotonic_ms = 0;  // comparable only within the term
};

// A jump of the log time between two commands, or a pause. A pause lies between two leaders, where
// no monotonic clock has measured the time. It may later turn out to have been a jump.
struct TimeBreak {
  // Returns by how much the time has advanced more than was measured; negative if it went back.
  [[nodiscard]] int64_t SizeMs() const {
    return static_cast<int64_t>(after_ms - before_ms - measured_ms);
  }

  bool is_jump = false;
  uint64_t before_ms = 0;
  uint64_t after_ms = 0;
  uint64_t measured_ms = 0;
  Index index;        // of the last entry before the break
  Revision revision;  // after that entry
};

struct LogClock {
  // Moves on to the next command. The caller must set the index and the revision of the result.
  [[nodiscard]] std::optional<TimeBreak> Advance(const TimeStamp& stamp);
  void AppendTo(std::string* out) const;
  void ReadFrom(ByteReader* reader);

  uint64_t time_ms = 0;
  uint64_t elapsed_ms = 0;  // without the pauses
  // These two are from the last stamp.
  Term term;
  uint64_t monotonic_ms = 0;

  friend bool operator==(const LogClock&, const LogClock&) = default;
};

// The part of the log between two jumps, in indexes or in revisions.
template <typename Position>
struct TimeSpan {
  // Returns whether something with this position and log time had happened when the span showed
  // `moment_ms`.
  [[nodiscard]] bool Includes(Position at, uint64_t time_ms, uint64_t moment_ms) const {
    return at <= after || (at <= through && time_ms <= moment_ms);
  }

  Position after;
  Position through{UINT64_MAX};
};

class TimeJumps {
 public:
  // Times before the oldest of so many jumps are refused.
  static constexpr size_t kJumpsMax = 64;
  static constexpr size_t kPausesMax = 16;

  [[nodiscard]] static Result<TimeJumps> Load(Engine* engine);
  void Save(WriteBatch* batch) const;
  void AppendTo(std::string* out) const;
  void ReadFrom(ByteReader* reader);

  void Add(TimeBreak added);
  // A restored cluster begins a new log, so all breaks lie before its first entry.
  void ClearIndexes();
  // Returns null if the time has never jumped.
  [[nodiscard]] const TimeBreak* NewestJump() const;

  struct Span {
    TimeSpan<Index> entries;
    TimeSpan<Revision> revisions;
  };
  struct Search {
    uint64_t time_ms = 0;
    uint64_t end_ms = 0;     // the latest time that the cluster is known to have reached
    uint64_t caller_ms = 0;  // the caller's own clock now; 0: unknown
  };
  // Returns FAILED_PRECONDITION if the cluster has skipped the time, has shown it twice, or has
  // shown it with a wrong clock.
  [[nodiscard]] Result<Span> Find(const Search& search) const;
  [[nodiscard]] Span SpanOf(Index entry) const;

 private:
  // The time is ahead by at least this much. Marks the pauses that may explain it as jumps.
  void BlameBreak(uint64_t ahead_ms);

  std::vector<TimeBreak> breaks_;  // in the order of the log
};

}  // namespace keel::kv
