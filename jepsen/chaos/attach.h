// Setup and cleanup of a run on servers that it did not start (--attach). Only the test of upgrades
// needs this, so the help does not offer it: such a run has no TLS, no login and no partition
// between members, and it may compact the history of all keys.
#pragma once

#include "jepsen/chaos/arguments.h"
#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {

// Returns an error if the store has a key outside the prefixes that --attach-beside names.
Status CheckNoKeys(const ChaosArguments& arguments, FaultContext* arena);
// Deletes all keys with the prefixes of the workloads.
Status RemoveKeys(const ChaosArguments& arguments, FaultContext* arena);

}  // namespace keel::jepsen
