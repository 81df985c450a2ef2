#include "jepsen/sandbox/explore/faults.h"

#include <vector>

#include "base/numbers.h"
#include "base/text.h"

namespace keel::jepsen::explore {

Result<Fault> ParseFault(const std::string& name) {
  std::vector<std::string_view> names;
  for (const FaultWords& each : kFaults) {
    if (each.name == name) return each.fault;
    names.push_back(each.name);
  }
  return InvalidArgument("unknown fault '" + name + "'; choose from: " + Join(names, ", "));
}

bool Fits(Fault fault, const Call& call, bool has_rival) {
  const Access access = call.request.access;
  switch (fault) {
    case Fault::kLostReply:
    case Fault::kLostRequest:
    case Fault::kLate:
    case Fault::kVeryLate:
    case Fault::kKillAfter:
      return access == Access::kWrite;
    case Fault::kRefused:
      return access != Access::kWatch;  // Clients open a watch again for ever.
    case Fault::kKillBefore:
      return true;
    case Fault::kPause:
      return has_rival || call.has_holdings;
    case Fault::kPauseAfter:
      return has_rival && call.has_holdings_after && access != Access::kWatch;
    case Fault::kStaleWatch:
      return has_rival && call.has_watch;
    case Fault::kCompacted:
      return access == Access::kWatch;
  }
  return false;
}

Result<Plan> Plan::Parse(const std::string& text) {
  const std::vector<std::string> parts = Split(text, ':');
  const auto count = ParseNumber<size_t>(parts.back());
  if (parts.size() != 3 || count.value_or(0) == 0) {
    return InvalidArgument("invalid run '" + text +
                           "': copy it from a finding, as in kill-after:put:2");
  }
  KEEL_ASSIGN_OR_RETURN(const Fault fault, ParseFault(parts[0]));
  return Plan{fault, parts[1], *count};
}

std::string Plan::ToString() const {
  return std::string(WordsOf(fault).name) + ":" + call_name + ":" + std::to_string(call_count);
}

}  // namespace keel::jepsen::explore
