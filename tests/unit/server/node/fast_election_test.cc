// Tests of whole nodes that elect a leader without waiting for an election timeout. All times are
// simulated.
#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "tests/support/node/sim_cluster.h"
#include "wal/vote_file.h"

namespace keel::node_test {
namespace {

constexpr uint64_t kSeeds = 30;
constexpr Network::Latency kNear{50, 300};

// A cluster with keeld's timeouts.
class FastCluster : public SimCluster {
 public:
  FastCluster(uint64_t seed, size_t members, Network::Latency latency)
      : SimCluster({.seed = seed, .members = members, .node = NodeOptions(), .latency = latency}) {
    EXPECT_TRUE(RunUntilSettled());
  }

  // Leaves some writes on their way, so that the logs differ.
  void Write() {
    for (int i = 0; i < 5; ++i) {
      Leader()->node().Propose({.command = Payload::Of(kv::EncodeCommand(
                                    {.operation = kv::PutOp{.key = "k", .value = "v"}})),
                                .done = [](const node::ProposalOutcome&) {}});
      world().RunFor(world().prng().Below(400));
    }
  }
  Term term() { return Leader()->node().core().term(); }
  SimMember& Follower() { return at(Leader() == &at(0) ? 1 : 0); }

 private:
  static node::NodeOptions NodeOptions() {
    node::NodeOptions options = SmallOptions();
    options.raft.heartbeat_ms = 100;
    options.raft.election_timeout_ms = 1'000;
    options.raft.suspicion_ms_min = 250;
    options.raft.campaigns_at_start = true;
    return options;
  }
};

TEST(FastElection, DeadLeaderIsReplacedInOneTerm) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    FastCluster cluster(seed, seed % 2 == 0 ? 3 : 5, kNear);
    cluster.Write();
    const Term term = cluster.term();
    cluster.Leader()->KillProcess();
    ASSERT_TRUE(cluster.RunUntilSettled(40'000));
    EXPECT_EQ(cluster.term(), term.Next());
  }
}

TEST(FastElection, DistantMembersNeedNoElectionTimeout) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    FastCluster cluster(seed, 3, {40'000, 50'000});
    cluster.Leader()->KillProcess();
    EXPECT_TRUE(cluster.RunUntilSettled(950'000));
  }
}

TEST(FastElection, ClusterHasALeaderSoonAfterAMajorityHasStarted) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    FastCluster cluster(seed, 3, kNear);
    cluster.Write();
    for (size_t i = 0; i < 3; ++i) cluster.at(i).Kill();
    ASSERT_EQ(cluster.at(seed % 3).Start(), Status::Ok());
    cluster.world().RunFor(cluster.world().prng().Below(900'000));
    ASSERT_EQ(cluster.at((seed + 1) % 3).Start(), Status::Ok());
    EXPECT_TRUE(cluster.RunUntilSettled(50'000));
    cluster.StartAll();
    EXPECT_TRUE(cluster.RunUntilSettled(40'000)) << "the last member waits for a heartbeat";
  }
}

TEST(FastElection, RestartedFollowerDoesNotDisturbTheLeader) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    FastCluster cluster(seed, 2 + seed % 4, kNear);
    const Term term = cluster.term();
    SimMember& follower = cluster.Follower();
    for (int restarts = 0; restarts < 5; ++restarts) {
      follower.KillProcess();
      ASSERT_EQ(follower.Start(), Status::Ok());
      cluster.world().RunFor(cluster.world().prng().Below(300'000));
    }
    ASSERT_TRUE(cluster.RunUntilSettled(200'000));
    EXPECT_EQ(cluster.term(), term);
  }
}

TEST(FastElection, ReadThatFindsNoLeaderEndsWithTheElection) {
  FastCluster cluster(1, 3, kNear);
  for (size_t i = 0; i < 3; ++i) cluster.at(i).KillProcess();
  cluster.StartAll();
  bool is_answered = false;
  cluster.at(0).node().Read([&](const node::ReadOutcome& outcome, const node::ReadTimes&) {
    is_answered = !std::holds_alternative<raft::ReadRefusal>(outcome);
  });
  EXPECT_TRUE(cluster.world().RunUntil([&] { return is_answered; }, 40'000));
}

TEST(FastElection, VoteSoonSurvivesTheLossOfAnyThreeSlots) {
  FastCluster cluster(1, 3, kNear);
  cluster.world().RunFor(200'000);
  const std::string bytes = *cluster.at(0).files().ImageNow().files.at("/data/vote");
  for (const uint64_t offset : wal::kVoteSlotOffsets) {
    EXPECT_EQ(wal::DecodeVoteSlot(bytes.substr(offset)).value().record.term, cluster.term());
  }
}

}  // namespace
}  // namespace keel::node_test
