// Fuzzes one Raft core: the input bytes choose its initial state and the events that it receives,
// and after every step the core must still meet the rules that a single core can meet.
//
// The driver is honest: it confirms only writes that the core requested, and reads back what it
// wrote, because a core cannot survive a disk that lies. Peers and clients may send anything. The
// fuzzer uses this function, and so does a unit test with a fixed random generator. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace keel::raft {

// How much the core did in one run. A run in which the core never leads tests little.
struct FuzzProgress {
  size_t inputs = 0;
  size_t terms_led = 0;
  size_t entries_applied = 0;
};

// Runs one core on this input. A CHECK stops the process if the core breaks a rule.
FuzzProgress FuzzSteps(std::span<const uint8_t> bytes);

}  // namespace keel::raft
