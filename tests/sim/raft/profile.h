// The profile of a seed: the size of the cluster, its speeds, its limits and the rate of faults.
//
// It depends only on the seed. Limits are often small, because a test exercises a limit only if it
// reaches it.
#pragma once

#include <cstdint>

#include "base/prng.h"
#include "raft/options.h"
#include "tests/sim/raft/event_queue.h"

namespace keel::sim {

struct Range {
  Micros low = 0;
  Micros high = 0;

  [[nodiscard]] Micros Pick(Prng& prng) const { return prng.Between(low, high); }
};

struct Profile {
  uint64_t seed = 0;
  uint32_t voters = 3;
  bool priorities = false;

  // The run:
  Micros safety = 0;  // how long the phase with faults lasts
  Range fault_every;  // time between two actions of the nemesis
  uint32_t faults_at_once = 3;
  bool long_faults = false;  // few faults, each longer than the watchdog's timeout

  // The members:
  raft::Options options;     // each host sets its own id, boot and seed
  uint64_t pace_spread = 0;  // clocks run up to this many millionths too fast or too slow
  // how often a host collects inputs and passes them to the core together
  uint32_t batch_per_mille = 0;
  Range disk_write;
  Range apply;
  Range stream;
  Range flush_every;
  uint64_t compact_after = 0;  // entries
  uint64_t compact_keeps = 0;  // entries

  // The clients:
  Range clients_every;
  uint32_t ops_at_once = 8;
  uint32_t reads_percent = 40;
  uint32_t astray_percent = 15;  // share of writes that go to a random host instead of the leader
  uint32_t reads_astray_percent = 15;
  Micros client_timeout = 0;

  [[nodiscard]] Micros election_timeout() const {
    return options.election_timeout_ms * kMillisecond;
  }
};

// If `voters` is 0, the seed decides.
[[nodiscard]] Profile MakeProfile(uint64_t seed, uint32_t voters);

}  // namespace keel::sim
