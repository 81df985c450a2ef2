// Tests how a leader collects proposals while it replicates earlier entries, so that batches are
// fewer and larger.
#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <string>
#include <variant>
#include <vector>

#include "kv/mvcc/command.h"
#include "server/node/batch_sizes.h"
#include "tests/node/support/sim_cluster.h"

namespace keel::node_test {
namespace {

// A cluster that records how many proposals reach a core at once.
struct BatchingCluster {
  explicit BatchingCluster(uint64_t seed, uint64_t batch_wait_us = 2'000)
      : cluster(Options(this, seed, batch_wait_us)) {}

  static SimCluster::Options Options(BatchingCluster* self, uint64_t seed, uint64_t batch_wait_us) {
    SimCluster::Options options{.seed = seed};
    options.node.batch_wait_us = batch_wait_us;
    options.on_environment = [self](SimMember* /*member*/, node::Node::Environment* environment) {
      environment->on_inputs = [self](const raft::Raft& /*core*/,
                                      std::span<const raft::Input> inputs) {
        for (const raft::Input& input : inputs) {
          const auto* propose = std::get_if<raft::Propose>(&input.event);
          if (propose != nullptr) self->batches.push_back(propose->payloads.size());
        }
      };
    };
    return options;
  }
  void Put(SimMember* member, int number) {
    const kv::PutOp put{.key = "key" + std::to_string(number), .value = "value"};
    member->node().Propose({.command = Payload::Of(kv::EncodeCommand({{}, put})),
                            .done = [this](const node::ProposalOutcome& outcome) {
                              applied += std::holds_alternative<node::Applied>(outcome) ? 1 : 0;
                              ++ended;
                            }});
  }
  // Forgets the batches so far, and returns the leader.
  SimMember* StallFollowers() {
    SimMember* leader = cluster.Leader();
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (&cluster.at(i) != leader) cluster.at(i).SetDiskStalled(true);
    }
    batches.clear();
    return leader;
  }

  SimCluster cluster;
  std::vector<size_t> batches;
  size_t applied = 0;
  size_t ended = 0;
};

TEST(Gathering, ProposalsThatArriveDuringAReplicationFormOneBatch) {
  BatchingCluster watched(1, 1'000'000);
  ASSERT_TRUE(watched.cluster.RunUntilSettled());
  SimMember* leader = watched.cluster.Leader();
  watched.cluster.world().RunFor(100'000);
  watched.batches.clear();
  for (int i = 0; i < 20; ++i) {
    watched.Put(leader, i);
    watched.cluster.world().RunFor(1);
  }
  ASSERT_TRUE(watched.cluster.world().RunUntil([&] { return watched.applied == 20; }, 10'000'000));
  ASSERT_EQ(watched.batches.size(), 2u);
  EXPECT_EQ(watched.batches[0] + watched.batches[1], 20u);
}

TEST(Gathering, ABatchThatIsLargeEnoughDoesNotWait) {
  BatchingCluster watched(2, 3'600'000'000);
  ASSERT_TRUE(watched.cluster.RunUntilSettled());
  SimMember* leader = watched.StallFollowers();
  const size_t many = node::NodeOptions().proposals_per_batch_max;
  for (size_t i = 0; i <= many; ++i) {
    watched.Put(leader, static_cast<int>(i));
    watched.cluster.world().RunFor(1);
  }
  watched.cluster.world().RunFor(1'000);
  EXPECT_EQ(watched.batches, (std::vector<size_t>{1, many}));
  EXPECT_EQ(watched.ended, 0u);
}

TEST(Gathering, BatchesAreHalfAsLargeWhileSeveralAreBeingReplicated) {
  BatchingCluster watched(7, 3'600'000'000);
  ASSERT_TRUE(watched.cluster.RunUntilSettled());
  SimMember* leader = watched.StallFollowers();
  const size_t many = node::NodeOptions().proposals_per_batch_max;
  for (size_t i = 0; i <= 2 * many; ++i) {
    watched.Put(leader, static_cast<int>(i));
    watched.cluster.world().RunFor(200);
  }
  EXPECT_EQ(watched.batches, (std::vector<size_t>{1, many, many / 2, many / 2}));
}

TEST(Gathering, AProposalWaitsForALimitedTime) {
  BatchingCluster watched(3, 2'000);
  ASSERT_TRUE(watched.cluster.RunUntilSettled());
  SimMember* leader = watched.StallFollowers();
  watched.Put(leader, 0);
  watched.cluster.world().RunFor(500);
  watched.Put(leader, 1);
  watched.cluster.world().RunFor(1'000);
  EXPECT_EQ(watched.batches, (std::vector<size_t>{1}));
  watched.cluster.world().RunFor(2'000);
  EXPECT_EQ(watched.batches, (std::vector<size_t>{1, 1}));
}

// Each client sends its next put soon after it has the reply. Returns the sizes of the later
// batches.
std::vector<size_t> BatchesOfClients(BatchingCluster* cluster, size_t clients) {
  BatchingCluster& watched = *cluster;
  EXPECT_TRUE(watched.cluster.RunUntilSettled());
  World& world = watched.cluster.world();
  for (size_t sent = 0; watched.batches.size() < 80; world.RunFor(100)) {
    if (sent < watched.ended + clients)
      watched.Put(watched.cluster.Leader(), static_cast<int>(sent++));
  }
  return {watched.batches.begin() + 40, watched.batches.end()};
}

TEST(Gathering, TheFirstFewOfManyClientsGetNoBatchOfTheirOwn) {
  BatchingCluster watched(5, 20'000);
  const std::vector<size_t> batches = BatchesOfClients(&watched, 256);
  const size_t mean = std::accumulate(batches.begin(), batches.end(), size_t{0}) / batches.size();
  EXPECT_GE(std::ranges::min(batches), mean * 2 / 3);
}

TEST(Gathering, APutAfterAHighLoadWaitsOnceAndForALimitedTime) {
  BatchingCluster watched(6, 20'000);
  (void)BatchesOfClients(&watched, 256);
  World& world = watched.cluster.world();
  world.RunFor(1'000'000);
  for (const uint64_t wait_us : {4 * 20'000, 0, 0}) {
    watched.batches.clear();
    const uint64_t began_us = world.now_us();
    watched.Put(watched.cluster.Leader(), 0);
    ASSERT_TRUE(world.RunUntil([&] { return !watched.batches.empty(); }, 1'000'000));
    EXPECT_LE(world.now_us() - began_us, wait_us);
    world.RunFor(100'000);
  }
}

TEST(BatchSizes, AFewClientsGetNoMinimum) {
  node::BatchSizes sizes(64);
  for (int i = 0; i < 100; ++i) sizes.OnBatch(16);
  EXPECT_EQ(sizes.minimum(), 0u);
}

TEST(BatchSizes, TheMinimumIsBelowTheUsualSizeAndNotAboveAFullBatch) {
  node::BatchSizes sizes(64);
  for (int i = 0; i < 100; ++i) sizes.OnBatch(40);
  EXPECT_GT(sizes.minimum(), 20u);
  EXPECT_LT(sizes.minimum(), 40u);
  for (int i = 0; i < 100; ++i) sizes.OnBatch(1'000);
  EXPECT_EQ(sizes.minimum(), 64u);
}

// A client sends 110 puts at a time, and the last ten always miss the first batch.
TEST(BatchSizes, AClientThatWaitsForAllItsRepliesIsRarelyKeptWaiting) {
  node::BatchSizes sizes(64);
  int waits = 0;
  for (int round = 0; round < 2'000; ++round) {
    sizes.OnIdle();
    sizes.OnBatch(100);
    waits += sizes.minimum() > 10 ? 1 : 0;
    sizes.OnBatch(10);
  }
  EXPECT_LE(waits, 20);
  for (int i = 0; i < 1'100; ++i) sizes.OnBatch(100);
  EXPECT_EQ(sizes.minimum(), 64u) << "the pause must end";
}

// The second proposal was never given to the old leader's core, so the next leader gets it and
// applies it.
TEST(Gathering, ADeposedLeaderForwardsItsWaitingProposals) {
  BatchingCluster watched(4, 3'600'000'000);
  ASSERT_TRUE(watched.cluster.RunUntilSettled());
  SimMember* old = watched.cluster.Leader();
  for (size_t i = 0; i < watched.cluster.size(); ++i) {
    SimMember& other = watched.cluster.at(i);
    if (&other != old) watched.cluster.network().Cut(old->id(), other.id());
  }
  watched.Put(old, 0);
  watched.cluster.world().RunFor(500);
  watched.Put(old, 1);
  ASSERT_TRUE(watched.cluster.world().RunUntil(
      [&] { return watched.cluster.Leader() != nullptr && watched.cluster.Leader() != old; },
      20'000'000));
  watched.cluster.network().ReconnectAll();
  ASSERT_TRUE(watched.cluster.world().RunUntil([&] { return watched.ended == 2; }, 20'000'000));
  EXPECT_EQ(watched.applied, 1u);
}

}  // namespace
}  // namespace keel::node_test
