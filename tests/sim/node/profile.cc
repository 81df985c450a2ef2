#include "tests/sim/node/profile.h"

#include <algorithm>
#include <array>

#include "base/crypto/crypt.h"
#include "tests/sim/node/chart.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::nodesim {

namespace {

uint32_t PickVoters(Prng& prng) {
  constexpr std::array<uint32_t, 16> kSizes{3, 3, 3, 3, 3, 3, 3, 3, 5, 5, 5, 4, 2, 7, 6, 1};
  return kSizes[prng.Below(kSizes.size())];
}

node::NodeOptions PickOptions(Prng& prng) {
  node::NodeOptions options = node_test::SimCluster::SmallOptions();
  // Allow every config change that the core accepts, even unwise ones.
  options.reconfig = {.strict = false, .learners_max = SIZE_MAX};
  options.raft.heartbeat_ms = prng.OneIn(2) ? 50 : 100;
  options.raft.election_timeout_ms = options.raft.heartbeat_ms * prng.Between(6, 10);
  options.raft.cache_bytes_max = prng.OneIn(2) ? prng.Between(0, 8'000) : 64u << 10;
  options.raft.snapshot_timeout_ms = prng.Between(2'000, 8'000);
  options.raft.message_bytes_max = prng.OneIn(3) ? prng.Between(600, 4'000) : 64u << 10;
  options.raft.inflight_messages_max = prng.OneIn(3) ? prng.Between(1, 4) : 64;
  options.segment_bytes = prng.OneIn(2) ? 32u << 10 : 128u << 10;
  options.leader_timeout_ms = prng.Between(1'000, 4'000);
  options.settle_ms = prng.Between(100, 1'000);
  options.proposal_timeout_ms = prng.Between(2'000, 6'000);
  options.forward_bytes_max = prng.OneIn(3) ? prng.Between(200, 2'000) : 1u << 20;
  options.log_kept_bytes_min = prng.OneIn(2) ? 4u << 10 : 16u << 10;
  options.log_kept_bytes_max = options.log_kept_bytes_min * prng.Between(2, 8);
  options.retention_every_ms = prng.Between(100, 1'000);
  options.apply_batch_bytes_max = prng.OneIn(3) ? prng.Between(200, 2'000) : 1u << 20;
  options.watches.ring_bytes_max = prng.OneIn(2) ? prng.Between(1'000, 8'000) : 1u << 20;
  options.snapshot_chunk_bytes = prng.OneIn(2) ? 1u << 10 : 8u << 10;
  options.snapshot_chunks_in_flight_max = prng.Between(1, 4);
  options.catch_up_patience_ms = prng.Between(100, 3'000);
  options.store_sizes = {.block_keys_min = size_t{2} << prng.Below(5),
                         .step_changes_max = size_t{1} << prng.Below(8)};
  return options;
}

// The archive gets a gap only if the log is deleted while it fails. That is rare, unless the
// members keep next to no log for it.
bool AimsAtGap(uint64_t seed) {
  return std::ranges::any_of(sim::AimsOf(seed, NodeChart()),
                             [](const sim::Cell& aim) { return aim.phase == sim::Phase::kGap; });
}

// A seed gets an archive if one of its aims needs one; half of the other seeds get one too.
ArchiveProfile PickArchive(uint64_t seed, Prng& prng) {
  ArchiveProfile archive;
  const std::vector<sim::Cell> aims = sim::AimsOf(seed, NodeChart());
  archive.is_on = prng.OneIn(2) || std::any_of(aims.begin(), aims.end(), &IsOfArchive);
  if (prng.OneIn(4)) archive.key = std::string(kKeyBytes, 'k');
  archive.interval_ms = prng.OneIn(2) ? 250 : prng.Between(20, 100);
  archive.segment_bytes_max = prng.OneIn(2) ? prng.Between(4'000, 16'000) : size_t{1} << 20;
  archive.base_interval_ms = prng.Between(3'000, 20'000);
  archive.retention_ms = prng.OneIn(3) ? 0 : prng.Between(5'000, 30'000);
  archive.daily_bases = seed % 3;
  archive.segment_pieces = 3 + seed % 7 * 3;
  archive.refuses_deletes = seed % 2 == 0;
  archive.listing_lag_ms = prng.Between(0, 3'000);
  return archive;
}

}  // namespace

NodeProfile MakeNodeProfile(uint64_t seed, uint32_t voters) {
  Prng prng(seed ^ 0x6e6f646573696du);
  NodeProfile profile;
  profile.seed = seed;
  const uint32_t picked = PickVoters(prng);
  profile.voters = voters != 0 ? voters : picked;
  profile.level_engine = prng.OneIn(4);
  profile.safety = prng.Between(60, 66) * kSecond;
  profile.fault_every = prng.OneIn(3) ? Range{50 * kMillisecond, 500 * kMillisecond}
                                      : Range{100 * kMillisecond, 900 * kMillisecond};
  profile.faults_at_once = static_cast<uint32_t>(prng.Between(1, 4));
  profile.node = PickOptions(prng);
  profile.latency = prng.OneIn(4) ? node_test::Network::Latency{500, 15'000}
                                  : node_test::Network::Latency{100, 3'000};
  profile.clients_every = {10 * kMillisecond, 50 * kMillisecond};
  profile.ops_at_once = 7;
  profile.reads_percent = static_cast<uint32_t>(prng.Between(20, 60));
  profile.value_bytes_max = prng.OneIn(3) ? 600 : 60;
  profile.archive = PickArchive(seed, prng);
  if (profile.archive.is_on) {
    profile.node.archive_hold_bytes_max = prng.OneIn(2) ? prng.Between(16, 64) << 10 : 1u << 20;
    if (AimsAtGap(seed)) profile.node.archive_hold_bytes_max = 1;
  } else {
    // A restore has the usual limits, and its hash would show the requests that these refuse.
    kv::SessionLimits& limits = profile.node.sessions;
    (seed % 2 == 0 ? limits.answers_max : limits.answers_bytes_max) = 1;
  }
  profile.node.raft.campaigns_at_start = !prng.OneIn(3);
  profile.uses_tcp = prng.Chance(2, 5);
  profile.dns_flaws = {.has_dead_first_address = prng.OneIn(5),
                       .has_silent_first_url = prng.OneIn(5),
                       .answers_only_once = prng.OneIn(5)};
  profile.has_good_clocks = prng.OneIn(2);
  if (!prng.OneIn(4)) profile.node.raft.suspicion_ms_min = profile.node.raft.heartbeat_ms * 5 / 2;
  return profile;
}

}  // namespace keel::nodesim
