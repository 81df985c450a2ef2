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
  kStaleWatch,
  kCompacted,
};

struct FaultWords {
  Fault fault;
  std::string_view name;  // also a heading of docs/guides/common_bugs.md
  std::string_view effect;
};

inline constexpr std::array<FaultWords, 10> kFaults = {{
    {Fault::kLostReply, "lost-reply",
     "The write takes effect, but the program learns only that its outcome is unknown."},
    {Fault::kLostRequest, "lost-request",
     "The write has no effect, and the program learns only that its outcome is unknown."},
    {Fault::kRefused, "refused", "The cluster is unavailable, so the call fails without effect."},
    {Fault::kLate, "late",
     "The write times out. It is still under way, and arrives before the program's next write."},
    {Fault::kVeryLate, "very-late",
     "The write times out. It is still under way, and arrives after all other writes."},
    {Fault::kKillBefore, "kill-before", "The program is killed before this call has any effect."},
    {Fault::kKillAfter, "kill-after",
     "The write takes effect, and the program is killed before it gets the reply."},
    {Fault::kPause, "pause", "The program pauses before this call, while others go on."},
    {Fault::kStaleWatch, "stale-watch",
     "After this call the rival runs, and the program's watches get its changes only later."},
    {Fault::kCompacted, "compacted",
     "The watch falls behind. It ends as compacted, without the changes since its start."},
}};

[[nodiscard]] inline const FaultWords& WordsOf(Fault fault) {
  return kFaults.at(static_cast<size_t>(fault));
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
