#include "server/node/messages/outcome.h"

namespace keel::node {

std::string_view ToString(DropReason reason) {
  switch (reason) {
    case DropReason::kNoLeader:
      return "no leader";
    case DropReason::kOverloaded:
      return "overloaded";
    case DropReason::kTooLarge:
      return "too large";
    case DropReason::kSuperseded:
      return "superseded";
    case DropReason::kShuttingDown:
      return "shutting down";
    case DropReason::kConfigRefused:
      return "config refused";
    case DropReason::kNeedsUpgrade:
      return "needs a later cluster version";
    case DropReason::kMalformed:
      return "malformed";
    case DropReason::kTimeUnknown:
      return "time unknown";
    case DropReason::kOneDisk:
      return "no second voter";
    case DropReason::kNoSpace:
      return "no space";
    case DropReason::kShortOfSpace:
      return "short of space";
  }
  return "?";
}

std::string_view ToString(UnknownReason reason) {
  switch (reason) {
    case UnknownReason::kLeaderChanged:
      return "leader changed";
    case UnknownReason::kLinkLost:
      return "link lost";
    case UnknownReason::kTimedOut:
      return "timed out";
    case UnknownReason::kReplacedBySnapshot:
      return "replaced by a snapshot";
    case UnknownReason::kShuttingDown:
      return "shutting down";
  }
  return "?";
}

}  // namespace keel::node
