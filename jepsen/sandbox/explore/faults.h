// The faults of an exploration, and the calls that each one fits. Plain values and pure functions.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "jepsen/sandbox/explore/trace.h"

namespace keel::jepsen::explore {

enum class Fault : uint8_t {
  kLostReply,
  kLostRequest,
  kRefused,
  kLate,
  kVeryLate,
  kKillBefore,
  kKillAfter,
  kPause,
  kPauseAfter,
  kStaleWatch,
  kCompacted,
};

struct FaultWords {
  Fault fault;
  std::string_view name;  // also a heading of docs/guides/common_bugs.md
  std::string_view effect;
  std::string_view remedy;
};

inline constexpr std::array<FaultWords, 11> kFaults = {{
    {Fault::kLostReply, "lost-reply",
     "The write takes effect, but the program learns only that its outcome is unknown.",
     "Record the request in the same transaction as its effect, and look for that record."},
    {Fault::kLostRequest, "lost-request",
     "The write has no effect, and the program learns only that its outcome is unknown.",
     "Take an unknown outcome for neither success nor failure; repeat the write safely."},
    {Fault::kRefused, "refused", "The cluster is unavailable, so the call fails without effect.",
     "Pass the error on, and leave no work half done."},
    {Fault::kLate, "late",
     "The write times out. It is still under way, and arrives before the program's next write.",
     "Give the write a condition, because a read cannot prove that it has failed."},
    {Fault::kVeryLate, "very-late",
     "The write times out. It is still under way, and arrives after all other writes.",
     "Give the write a condition that is false once a newer write has happened."},
    {Fault::kKillBefore, "kill-before", "The program is killed before this call has any effect.",
     "Join the steps in one transaction, or order them so that a second start completes them."},
    {Fault::kKillAfter, "kill-after",
     "The write takes effect, and the program is killed before it gets the reply.",
     "Join the steps in one transaction, or order them so that a second start completes them."},
    {Fault::kPause, "pause", "The program pauses before this call, while others go on.",
     "Let the write check that the data it has read, or its lock, is still the same."},
    {Fault::kPauseAfter, "pause-after",
     "The program pauses after this call, and then acts on its old reply.",
     "Give the outside system a fencing token, or an id by which it knows a repetition."},
    {Fault::kStaleWatch, "stale-watch",
     "After this call the rival runs, and the program's watches get its changes only later.",
     "Let the write check the revision of the cached data, because a watch may lag."},
    {Fault::kCompacted, "compacted",
     "The watch falls behind. It ends as compacted, without the changes since its start.",
     "Read the keys again, and watch from the revision of that read."},
}};

[[nodiscard]] inline const FaultWords& WordsOf(Fault fault) {
  return kFaults.at(static_cast<size_t>(fault));
}
[[nodiscard]] inline bool IsPause(Fault fault) {
  return fault == Fault::kPause || fault == Fault::kPauseAfter;
}
[[nodiscard]] Result<Fault> ParseFault(const std::string& name);
// A fault does not fit a call at which it could change nothing.
[[nodiscard]] bool Fits(Fault fault, const Call& call, bool has_rival);

// One fault at one call of the program, as in "kill-after:put:2" for the second put.
struct Plan {
  Fault fault = Fault::kLostReply;
  std::string call_name;
  size_t call_count = 0;

  [[nodiscard]] static Result<Plan> Parse(const std::string& text);
  [[nodiscard]] std::string ToString() const;
};

}  // namespace keel::jepsen::explore
