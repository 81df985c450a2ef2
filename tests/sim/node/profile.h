// The properties of a seed's cluster: its size, storage engine, speeds and limits, and how often
// faults happen. A pure function of the seed.
#pragma once

#include <cstdint>
#include <string>

#include "server/node/options.h"
#include "tests/sim/raft/profile.h"
#include "tests/support/node/network.h"

namespace keel::nodesim {

using sim::kMillisecond;
using sim::kSecond;
using sim::Micros;
using sim::Range;

// The settings of the archive, if the cluster has one.
struct ArchiveProfile {
  bool is_on = false;
  std::string key;
  uint64_t interval_ms = 0;
  size_t segment_bytes_max = 0;
  uint64_t base_interval_ms = 0;
  uint64_t retention_ms = 0;
  size_t daily_bases = 0;
  uint64_t segment_pieces = 0;
  bool refuses_deletes = false;  // most deletes fail, also after all faults, as with object lock
  uint64_t listing_lag_ms = 0;
};

struct NodeProfile {
  uint64_t seed = 0;
  uint32_t voters = 3;
  // Use LevelDB on the simulated disk. Otherwise members use engines in memory that lose unsynced
  // data in a crash, as a disk would.
  bool level_engine = false;

  // ---- faults ----
  Micros safety = 0;  // how long faults happen
  Range fault_every;
  uint32_t faults_at_once = 3;

  // ---- members ----
  node::NodeOptions node;
  node_test::Network::Latency latency;
  bool uses_tcp = false;  // the real peer transport runs, over a simulated TCP
  node_test::DnsFlaws dns_flaws;
  // The wall clocks are right within half a second, except one that may be wrong by days. Only then
  // do keys get a TTL.
  bool has_good_clocks = false;
  ArchiveProfile archive;

  // ---- clients ----
  Range clients_every;
  uint32_t ops_at_once = 8;
  uint32_t reads_percent = 40;
  uint32_t value_bytes_max = 100;

  [[nodiscard]] Micros election_timeout() const {
    return node.raft.election_timeout_ms * kMillisecond;
  }
};

// If `voters` is 0, the seed decides.
[[nodiscard]] NodeProfile MakeNodeProfile(uint64_t seed, uint32_t voters);

}  // namespace keel::nodesim
