// The things that can happen to one member, besides the arrival of a message.
//
// Each action carries the scenario command that does the same (tests/sim/scenarios), so that a run
// can be printed as a scenario. Plain data.
#pragma once

#include <string>
#include <variant>

#include "raft/io.h"
#include "tests/support/raft/cluster.h"
#include "tests/support/raft/inspector.h"

namespace keel::raft::search {

// The member's disk completes its oldest waiting write.
struct CompleteWrite {};

// The member crashes, loses the writes that wait, and starts again.
struct Restart {
  DiskCondition disk = DiskCondition::kIntact;
  Index lost_from;  // for kDamaged
};

struct StartRead {
  Index must_see;  // the search sets it to the highest index that is committed at that moment
};

struct Action {
  using Effect = std::variant<Event, Timer, CompleteWrite, Restart, StartRead>;

  NodeId member;
  Effect effect;
  std::string command;  // empty for a message
};

}  // namespace keel::raft::search
