// Fuzzes one Raft core: invalid, old, future and contradictory messages among correct ones, and
// proposals, member changes, transfers, ticks and completions in any order. The core must not
// crash, and must meet the rules that a single core can meet (tests/support/raft/step_fuzz.h).
#include <cstddef>
#include <cstdint>

#include "tests/support/raft/step_fuzz.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::raft::FuzzSteps({data, size});
  return 0;
}
