// Tests of whole nodes with keeld's timeouts: how fast they replace a silent leader, and how calm
// they stay otherwise. All times are simulated.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <variant>
#include <vector>

#include "tests/support/node/sim_cluster.h"
#include "tests/support/node/workload.h"

namespace keel::node_test {
namespace {

constexpr uint64_t kUsPerMs = 1'000;
constexpr uint64_t kUsPerMinute = 60'000'000;
constexpr Network::Latency kOneRoom{50, 300};
constexpr Network::Latency kTwentyMsApart{20'000, 22'000};
constexpr Network::Latency kFarApart{70'000, 72'000};

class DefaultCluster : public SimCluster {
 public:
  DefaultCluster(uint64_t seed, size_t members, Network::Latency latency = kOneRoom)
      : SimCluster({.seed = seed, .members = members, .node = NodeOptions(), .latency = latency}) {
    EXPECT_TRUE(RunUntilSettled());
    RunMs(1'000 + world().prng().Below(100));
  }

  void RunMs(uint64_t duration_ms) { world().RunFor(duration_ms * kUsPerMs); }
  Term term() { return Leader()->node().core().term(); }
  std::vector<SimMember*> Followers() {
    std::vector<SimMember*> followers;
    for (size_t i = 0; i < size(); ++i) {
      if (&at(i) != Leader()) followers.push_back(&at(i));
    }
    return followers;
  }
  // Keeps back what `from` sends to `to`, without telling either.
  void Silence(SimMember* from, SimMember* to) {
    for (const auto lane : {node::Traffic::kUrgent, node::Traffic::kBulk}) {
      network().Hold(from->id(), to->id(), lane);
    }
  }
  void SilenceBoth(SimMember* one, SimMember* other) {
    Silence(one, other);
    Silence(other, one);
  }
  struct Written {
    node::ProposalOutcome outcome;
    uint64_t took_ms = 0;
    [[nodiscard]] bool ok() const { return std::holds_alternative<node::Applied>(outcome); }
  };
  Written Write(SimMember* member) {
    const uint64_t begin_us = world().now_us();
    const auto outcome = std::make_shared<std::optional<node::ProposalOutcome>>();
    member->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = kv::PutOp{.key = "k"}})),
         .done = [outcome](const node::ProposalOutcome& ended) { *outcome = ended; }});
    EXPECT_TRUE(world().RunUntil([&] { return outcome->has_value(); }, kUsPerMinute));
    return {outcome->value(), (world().now_us() - begin_us) / kUsPerMs};
  }
  void SetPriority(SimMember* member, uint32_t priority) {
    const raft::ConfigOp op{raft::ConfigOpKind::kSetPriority, member->id(), priority};
    Leader()->node().ChangeMembers({.ops = {op}}, [](const node::ProposalOutcome&) {});
    RunMs(200);
  }

 private:
  static node::NodeOptions NodeOptions() {
    node::NodeOptions options = SmallOptions();
    const node::NodeOptions usual;
    options.raft.heartbeat_ms = 100;
    options.raft.election_timeout_ms = 1'000;
    options.raft.suspicion_ms_min = 250;
    options.raft.campaigns_at_start = true;
    options.leader_timeout_ms = usual.leader_timeout_ms;
    options.settle_ms = usual.settle_ms;
    options.proposal_timeout_ms = usual.proposal_timeout_ms;
    return options;
  }
};

using Fault = std::function<void(DefaultCluster*, SimMember* leader)>;

// Returns the sorted times of a write that a follower gets at the moment of the fault. Each write
// must succeed, and take effect once.
std::vector<uint64_t> MeasureFailovers(const Fault& fault, size_t members,
                                       Network::Latency latency) {
  std::vector<uint64_t> times_ms;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    SCOPED_TRACE(seed);
    DefaultCluster cluster(seed, members, latency);
    SimMember* const follower = cluster.Followers()[seed % (members - 1)];
    fault(&cluster, cluster.Leader());
    const auto written = cluster.Write(follower);
    EXPECT_TRUE(written.ok());
    times_ms.push_back(written.took_ms);
    cluster.RunMs(500);
    EXPECT_EQ(follower->node().view()->revision(), Revision(2));
  }
  std::ranges::sort(times_ms);
  return times_ms;
}

void Freeze(DefaultCluster*, SimMember* leader) { leader->SetPaused(true); }
void Isolate(DefaultCluster* cluster, SimMember* leader) {
  for (SimMember* follower : cluster->Followers()) cluster->SilenceBoth(leader, follower);
}
void Mute(DefaultCluster* cluster, SimMember* leader) {
  for (SimMember* follower : cluster->Followers()) cluster->Silence(leader, follower);
}
void Deafen(DefaultCluster* cluster, SimMember* leader) {
  for (SimMember* follower : cluster->Followers()) cluster->Silence(follower, leader);
}

TEST(SilentLeader, AWriteWaitsOnlyForTheSuspicion) {
  for (const size_t members : {3, 5}) {
    for (const auto fault : {Freeze, Isolate, Mute}) {
      EXPECT_LE(MeasureFailovers(fault, members, kOneRoom).back(), 300u) << members;
    }
    EXPECT_LE(MeasureFailovers(Deafen, members, kOneRoom).back(), 500u) << members;
  }
}

TEST(SilentLeader, DistantMembersDoNotSplitTheirVotes) {
  for (const size_t members : {3, 5}) {
    EXPECT_LE(MeasureFailovers(Freeze, members, kTwentyMsApart)[26], 600u) << members;
  }
}

TEST(SilentLeader, HeartbeatsOfADeafLeaderDoNotEndPreVotesThatTakeLonger) {
  EXPECT_LE(MeasureFailovers(Deafen, 3, kFarApart)[15], 1'500u);
}

TEST(SilentLeader, LeadershipReturnsToADistantMemberUnderLoad) {
  DefaultCluster cluster(1, 3, kFarApart);
  SimMember* const preferred = cluster.Followers()[0];
  cluster.SetPriority(preferred, 9);
  Workload load(&cluster, {.clients = 30});
  load.Start();
  EXPECT_TRUE(
      cluster.world().RunUntil([&] { return cluster.Leader() == preferred; }, 10'000 * kUsPerMs));
  load.Stop();
  EXPECT_TRUE(cluster.world().RunUntil([&] { return load.IsIdle(); }, kUsPerMinute));
}

TEST(SilentLeader, TheFollowerWithTheHighestPriorityTakesOver) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    DefaultCluster cluster(seed, 5, seed % 2 == 0 ? kOneRoom : kTwentyMsApart);
    SimMember* const second = cluster.Followers()[seed % 4];
    cluster.SetPriority(cluster.Leader(), 9);
    cluster.SetPriority(second, 5);
    cluster.Leader()->SetPaused(true);
    EXPECT_TRUE(cluster.Write(second).ok());
    EXPECT_EQ(cluster.Leader(), second) << seed;
  }
}

TEST(SilentLeader, ClientsOfEtcdSeeALeaderThroughoutTheElection) {
  DefaultCluster cluster(1, 3);
  const std::vector<SimMember*> followers = cluster.Followers();
  const auto has_lost_it = [&] { return !followers[0]->node().status().had_leader_lately; };
  cluster.Leader()->SetPaused(true);
  EXPECT_FALSE(cluster.world().RunUntil(has_lost_it, 3'000 * kUsPerMs));
  followers[1]->SetPaused(true);
  EXPECT_FALSE(cluster.world().RunUntil(has_lost_it, 850 * kUsPerMs));
  EXPECT_TRUE(cluster.world().RunUntil(has_lost_it, 2'000 * kUsPerMs));
}

TEST(PartialPartition, AMemberThatHasLostOnlyTheLeaderRefusesAndDisturbsNobody) {
  for (int direction = 0; direction < 3; ++direction) {
    SCOPED_TRACE(direction);
    DefaultCluster cluster(1, 3);
    const Term term = cluster.term();
    const std::vector<SimMember*> followers = cluster.Followers();
    if (direction != 0) cluster.Silence(cluster.Leader(), followers[0]);
    if (direction != 1) cluster.Silence(followers[0], cluster.Leader());
    cluster.RunMs(1'600);
    for (int i = 0; i < 20; ++i) {
      const auto refused = cluster.Write(followers[0]);
      EXPECT_EQ(std::get<node::Dropped>(refused.outcome).reason, node::DropReason::kNoLeader);
      EXPECT_LE(refused.took_ms, 50u);
      EXPECT_TRUE(cluster.Write(followers[1]).ok());
      cluster.RunMs(1'000);
    }
    EXPECT_EQ(cluster.term(), term);
  }
}

// The seeds cut random links, in one direction or in both. That includes bridges and rings.
TEST(PartialPartition, WritesGoOnWhereverAMajorityCanTalk) {
  for (uint64_t seed = 1; seed <= 150; ++seed) {
    SCOPED_TRACE(seed);
    DefaultCluster cluster(seed, 5);
    std::vector<int> neighbours(5);
    for (size_t one = 0; one < 5; ++one) {
      for (size_t other = 0; other < one; ++other) {
        const uint64_t kind = cluster.world().prng().Below(6);
        if (kind == 0 || kind == 1) cluster.Silence(&cluster.at(one), &cluster.at(other));
        if (kind == 0 || kind == 2) cluster.Silence(&cluster.at(other), &cluster.at(one));
        if (kind > 2) ++neighbours[one], ++neighbours[other];
      }
    }
    if (std::ranges::max(neighbours) < 2) continue;
    cluster.RunMs(1'000);
    ASSERT_NE(cluster.Leader(), nullptr);
    const Term term = cluster.term();
    EXPECT_LE(cluster.Write(cluster.Leader()).took_ms, 50u);
    cluster.RunMs(10'000);
    EXPECT_TRUE(cluster.Write(cluster.Leader()).ok());
    EXPECT_EQ(cluster.term(), term);
  }
}

TEST(Calm, PausedFollowersDoNotBlameTheLeader) {
  DefaultCluster cluster(1, 3);
  const Term term = cluster.term();
  for (uint64_t pause_ms = 100; pause_ms < 850; pause_ms += 13) {
    for (SimMember* follower : cluster.Followers()) follower->SetPaused(true);
    cluster.RunMs(pause_ms);
    for (SimMember* follower : cluster.Followers()) follower->SetPaused(false);
    cluster.RunMs(1'500);
    ASSERT_EQ(cluster.term(), term) << pause_ms;
  }
}

TEST(Calm, APauseOfAllMembersCausesNoElection) {
  DefaultCluster cluster(1, 3);
  const Term term = cluster.term();
  for (uint64_t pause_ms = 100; pause_ms < 5'000; pause_ms += 131) {
    for (size_t i = 0; i < 3; ++i) cluster.at(i).SetPaused(true);
    cluster.RunMs(pause_ms);
    for (size_t i = 0; i < 3; ++i) {
      cluster.at((i + pause_ms) % 3).SetPaused(false);
      cluster.RunMs(5);
    }
    cluster.RunMs(2'500);
    ASSERT_EQ(cluster.term(), term) << pause_ms;
  }
}

// Returns the number of elections. No request may fail.
uint64_t CountElections(DefaultCluster* cluster, const std::function<void()>& run) {
  const Term term = cluster->term();
  Workload load(cluster, {.clients = 2, .pause_us_max = 2'000'000});
  load.Start();
  run();
  load.Stop();
  EXPECT_TRUE(cluster->world().RunUntil([&] { return load.IsIdle(); }, kUsPerMinute));
  EXPECT_TRUE(cluster->RunUntilEqual());
  load.CheckAtEnd();
  EXPECT_EQ(load.complaints(), std::vector<std::string>());
  const Workload::Counts& counts = load.counts();
  EXPECT_GT(counts.applied, 100u);
  EXPECT_EQ(counts.dropped + counts.unknown + counts.reads_refused, 0u);
  return cluster->term() - term;
}

TEST(Calm, HoursOfJitterAndOfSlowSyncsCauseNoElection) {
  DefaultCluster jittery(1, 5);
  jittery.network().SetLinkFaults({.delay_us_max = 50'000});
  EXPECT_EQ(CountElections(&jittery, [&] { jittery.world().RunFor(60 * kUsPerMinute); }), 0u);
  DefaultCluster slow(2, 3);
  for (size_t i = 0; i < 3; ++i) slow.at(i).SetDiskPace({100'000, 100'000});
  EXPECT_EQ(CountElections(&slow, [&] { slow.world().RunFor(60 * kUsPerMinute); }), 0u);
}

TEST(Calm, ALeaderThatStallsAgainAndAgainIsSoonTolerated) {
  for (const uint64_t every_ms : {2'000, 60'000}) {
    for (uint64_t seed = 1; seed <= 4; ++seed) {
      DefaultCluster cluster(seed, seed % 2 == 0 ? 3 : 5);
      const uint64_t elections = CountElections(&cluster, [&] {
        for (uint64_t passed_ms = 0; passed_ms < 600'000; passed_ms += every_ms) {
          SimMember* const leader = cluster.Leader();
          leader->SetPaused(true);
          cluster.RunMs(400);
          leader->SetPaused(false);
          cluster.RunMs(every_ms + cluster.world().prng().Below(100));
        }
      });
      EXPECT_EQ(elections, 1u) << "every " << every_ms << " ms, seed " << seed;
    }
  }
}

TEST(Calm, StallsJustBeyondTheTimeoutAreSoonToleratedToo) {
  for (uint64_t stall_ms = 160; stall_ms < 400; stall_ms += 20) {
    DefaultCluster cluster(stall_ms, 3);
    const Term term = cluster.term();
    for (int stalls = 0; stalls < 30; ++stalls) {
      SimMember* const leader = cluster.Leader();
      leader->SetPaused(true);
      cluster.RunMs(stall_ms);
      leader->SetPaused(false);
      cluster.RunMs(5'000 + cluster.world().prng().Below(100));
    }
    EXPECT_LE(cluster.term() - term, 4u) << stall_ms;
  }
}

TEST(Calm, APreferredMemberThatKeepsFailingLeadsEverMoreRarely) {
  DefaultCluster cluster(1, 3);
  SimMember* const preferred = cluster.Followers()[0];
  cluster.SetPriority(preferred, 9);
  const uint64_t end_us = cluster.world().now_us() + 10 * kUsPerMinute;
  int returns = 0;
  for (; cluster.world().now_us() < end_us; ++returns) {
    ASSERT_TRUE(
        cluster.world().RunUntil([&] { return cluster.Leader() == preferred; }, 6 * kUsPerMinute));
    cluster.RunMs(1'000);
    preferred->SetPaused(true);
    cluster.RunMs(2'000);
    preferred->SetPaused(false);
  }
  EXPECT_LE(returns, 14);
}

}  // namespace
}  // namespace keel::node_test
