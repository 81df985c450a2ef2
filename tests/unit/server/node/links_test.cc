// Whole nodes with the real peer transport, over a simulated TCP and name server, with keeld's
// default timeouts. All times are simulated.
#include <gtest/gtest.h>

#include <memory>

#include "tests/support/node/sim_cluster.h"
#include "tests/support/node/sim_dns.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::node_test {
namespace {

class Links : public testing::TestWithParam<uint64_t> {
 protected:
  void Start(DnsFlaws flaws = {}) {
    SimCluster::Options options{
        .seed = GetParam(), .latency = {100, 500}, .uses_tcp = true, .dns_flaws = flaws};
    options.node.raft.heartbeat_ms = 100;
    options.node.raft.election_timeout_ms = 1'000;
    cluster_ = std::make_unique<SimCluster>(options);
    ASSERT_TRUE(cluster_->RunUntilEqual(5'000'000));
    RunFor(3'000'000);
    leader_ = cluster_->Leader();
    follower_ = &cluster_->at(leader_ == &cluster_->at(0) ? 1 : 0);
    term_ = leader_->node().core().term();
  }
  void RunFor(uint64_t us) { cluster_->world().RunFor(us); }
  SimTcp& tcp() { return *cluster_->tcp(); }
  [[nodiscard]] bool HasTheSameLeader() {
    return cluster_->Leader() == leader_ && leader_->node().core().term() == term_ &&
           cluster_->HasSettled();
  }
  [[nodiscard]] bool ElectsWithin(uint64_t us) {
    return cluster_->world().RunUntil(
        [this] {
          return cluster_->HasSettled() && cluster_->Leader()->node().core().term() > term_;
        },
        us);
  }

  std::unique_ptr<SimCluster> cluster_;
  SimMember* leader_ = nullptr;
  SimMember* follower_ = nullptr;
  Term term_;
};

INSTANTIATE_TEST_SUITE_P(Seeds, Links, testing::Range<uint64_t>(1, 7));

TEST_P(Links, ConnectionsThatAFirewallForgetsAreReplacedWithinSeconds) {
  ASSERT_NO_FATAL_FAILURE(Start());
  for (size_t i = 0; i < 3; ++i) tcp().ForgetConnections(cluster_->at(i).id());
  EXPECT_TRUE(ElectsWithin(6'000'000));
}

TEST_P(Links, AMemberThatReturnsAtANewAddressIsReachedBeforeAnyTimeout) {
  for (const uint64_t down_us : {100'000, 3'000'000, 30'000'000}) {
    ASSERT_NO_FATAL_FAILURE(Start());
    follower_->KillWith({.mode = simfs::LossMode::kEverything});
    RunFor(down_us);
    tcp().Move(follower_->id());
    ASSERT_TRUE(follower_->Start().ok());
    EXPECT_TRUE(cluster_->RunUntilSettled(250'000)) << down_us;
    EXPECT_TRUE(HasTheSameLeader());
  }
}

TEST_P(Links, AMemberIsBackSoonAfterALongBlackout) {
  ASSERT_NO_FATAL_FAILURE(Start());
  tcp().SetDark(follower_->id(), true);
  RunFor(130'000'000 + 300'000 * GetParam());
  ASSERT_FALSE(cluster_->HasSettled());
  tcp().SetDark(follower_->id(), false);
  EXPECT_TRUE(cluster_->RunUntilSettled(1'300'000));
}

TEST_P(Links, AStalledDiskOrApplyClosesNoConnection) {
  ASSERT_NO_FATAL_FAILURE(Start());
  const uint64_t connections = tcp().connections_made();
  follower_->SetDiskStalled(true);
  follower_->SetApplyStalled(true);
  RunFor(20'000'000);
  EXPECT_EQ(tcp().connections_made(), connections);
}

TEST_P(Links, MembersFindEachOtherDespiteADeadAddressAndASilentName) {
  ASSERT_NO_FATAL_FAILURE(Start({.has_dead_first_address = true, .has_silent_first_url = true}));
  follower_->KillProcess();
  ASSERT_TRUE(follower_->Start().ok());
  EXPECT_TRUE(cluster_->RunUntilSettled(1'200'000));
}

TEST_P(Links, MembersReconnectWhileDnsIsSilent) {
  ASSERT_NO_FATAL_FAILURE(Start());
  cluster_->dns()->SetSilent(true);
  for (int round = 0; round < 10; ++round) {
    for (size_t i = 0; i < 3; ++i) tcp().Reset(leader_->id(), cluster_->at(i).id());
    RunFor(3'000'000);
  }
  EXPECT_TRUE(HasTheSameLeader());
}

TEST_P(Links, ARestartedMemberWaitsForASlowNameServerOnlyOnce) {
  ASSERT_NO_FATAL_FAILURE(Start());
  cluster_->dns()->SetDelayUs(5'000'000);
  follower_->KillProcess();
  ASSERT_TRUE(follower_->Start().ok());
  RunFor(5'200'000);
  EXPECT_TRUE(tcp().ServesConnection(follower_->id(), leader_->id()));
  EXPECT_TRUE(HasTheSameLeader());
}

TEST_P(Links, AProxyThatRestartsBeforeTheLeaderCausesNoElection) {
  ASSERT_NO_FATAL_FAILURE(Start());
  for (const uint64_t down_us : {10'000, 300'000, 600'000}) {
    tcp().SetProxyDown(leader_->id(), true);
    RunFor(down_us);
    tcp().SetProxyDown(leader_->id(), false);
    RunFor(3'000'000);
    EXPECT_TRUE(HasTheSameLeader()) << down_us;
  }
}

TEST_P(Links, ACrashedLeaderIsReplacedAtOnce) {
  ASSERT_NO_FATAL_FAILURE(Start());
  leader_->KillProcess();
  EXPECT_TRUE(ElectsWithin(30'000));
}

TEST_P(Links, ALeaderThatCrashesAfterItsPortHasClosedIsReplacedAtOnce) {
  ASSERT_NO_FATAL_FAILURE(Start());
  tcp().SetProxyDown(leader_->id(), true);
  RunFor(400'000);
  ASSERT_TRUE(HasTheSameLeader());
  leader_->KillProcess();
  EXPECT_TRUE(ElectsWithin(30'000));
}

}  // namespace
}  // namespace keel::node_test
