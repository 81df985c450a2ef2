// Checks that keel-jepsen finds known bugs. For each mutant it runs the servers of the
// keeld-mutants build under the faults that reveal the bug, until a run finds it or the time limit
// expires.
#pragma once

#include "jepsen/chaos/arguments.h"
#include "jepsen/cluster/interrupt.h"

namespace keel::jepsen {

// Prints a table with one line per mutant. Returns 0 if every mutant was found.
int HuntMutants(const ChaosArguments& arguments, Interrupt* interrupt);

}  // namespace keel::jepsen
