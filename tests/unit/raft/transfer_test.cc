#include <gtest/gtest.h>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

TransferOutcome Outcome(Cluster& cluster, NodeId at) {
  return cluster.node(at).transfers.back().outcome;
}

TEST(Transfer, TargetLeadsInTheNextTerm) {
  auto cluster = ClusterWithLeader();
  cluster->Transfer(1_node, 2_node);
  EXPECT_EQ(Outcome(*cluster, 1_node), TransferOutcome::kStarted);
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 2_node);
  EXPECT_EQ(cluster->core(2_node).term(), 2_term);
}

TEST(Transfer, InvalidTransfersAreRefused) {
  auto cluster = ClusterWithLeader();
  cluster->Transfer(2_node, 3_node);
  EXPECT_EQ(Outcome(*cluster, 2_node), TransferOutcome::kNotLeader);
  cluster->Transfer(1_node, 1_node);
  EXPECT_EQ(Outcome(*cluster, 1_node), TransferOutcome::kAlreadyThere);
  cluster->Transfer(1_node, 9_node);
  EXPECT_EQ(Outcome(*cluster, 1_node), TransferOutcome::kUnknownTarget);
}

TEST(Transfer, WaitsUntilTheTargetHasAllEntries) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(2_node, 1_node);
  cluster->Propose(1_node, {"x"});
  cluster->Settle();
  cluster->Transfer(1_node, 2_node);
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 1_node);
  cluster->Release(2_node, 1_node);
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 2_node);
}

TEST(Transfer, TimeoutNowFromANonLeaderIsIgnored) {
  auto cluster = ClusterWithLeader();
  cluster->Inject({3_node, 2_node, 1_term, TimeoutNow{}});
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 1_node);
  EXPECT_EQ(cluster->core(2_node).term(), 1_term);
}

TEST(Transfer, TimeoutNowOfAnEarlierTermIsIgnored) {
  auto cluster = ClusterWithLeader();
  cluster->Elect(3_node);
  cluster->Inject({1_node, 2_node, 1_term, TimeoutNow{}});
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 3_node);
}

TEST(Transfer, LearnerIgnoresTimeoutNow) {
  auto cluster = ClusterWithLeader();
  cluster->Change(1_node, {{.kind = ConfigOpKind::kAddLearner, .id = 4_node}});
  cluster->Settle();
  cluster->Add(4_node);
  cluster->Start(4_node);
  cluster->Advance(1'000);
  cluster->Inject({1_node, 4_node, 1_term, TimeoutNow{}});
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 1_node);
  EXPECT_EQ(cluster->core(4_node).role(), Role::kFollower);
}

// The leader has just reset the activity flags for its quorum check. Peers that were active before
// are still suitable successors.
TEST(Transfer, FindsASuccessorRightAfterAQuorumCheck) {
  auto cluster = ClusterWithLeader();
  cluster->Advance(950);
  const auto anybody_active = [&] {
    for (const Progress& peer : cluster->core(1_node).peers()) {
      if (peer.liveness.is_active()) return true;
    }
    return false;
  };
  for (int i = 0; i < 3 && anybody_active(); ++i) {
    cluster->Jump(50);
    cluster->Tick(1_node);
  }
  ASSERT_FALSE(anybody_active());
  cluster->Transfer(1_node, NodeId());
  EXPECT_EQ(Outcome(*cluster, 1_node), TransferOutcome::kStarted);
  cluster->Settle();
  EXPECT_NE(cluster->leader(), 1_node);
}

TEST(Transfer, InactivePeerIsNotChosen) {
  auto cluster = ClusterWithLeader();
  cluster->Crash(2_node);
  cluster->Advance(3'000);
  cluster->Transfer(1_node, NodeId());
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 3_node);
}

// The member still counts as active, and its id would win the tie.
TEST(Transfer, APeerThatHasJustStoppedIsNotChosen) {
  auto cluster = ClusterWithLeader();
  cluster->Crash(2_node);
  cluster->LosePeer(1_node, 2_node, false);
  cluster->Transfer(1_node, NodeId());
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 3_node);
}

// A transfer to a member with a higher priority starts without a request, so it must not produce a
// result.
TEST(Transfer, OnlyRequestedTransfersHaveAResult) {
  auto cluster = ClusterWithLeader();
  cluster->Change(1_node, {{.kind = ConfigOpKind::kSetPriority, .id = 2_node, .priority = 5}});
  cluster->Settle();
  cluster->Hold(1_node, 2_node);
  bool was_offered = false;
  for (int i = 0; i < 60; ++i) {
    cluster->Advance(100);
    while (const auto message = cluster->wire().TakeFrom({1_node, 2_node}, /*newest=*/false)) {
      const bool is_offer = std::holds_alternative<TimeoutNow>(message->body);
      was_offered |= is_offer;
      if (!is_offer) cluster->Inject(*message);
    }
  }
  EXPECT_TRUE(was_offered);
  EXPECT_EQ(cluster->leader(), 1_node);
  EXPECT_TRUE(cluster->node(1_node).transfers.empty());
}

}  // namespace
}  // namespace keel::raft
