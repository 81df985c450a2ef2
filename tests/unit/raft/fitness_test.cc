// Tests who leads when members differ in their priorities, disks and states.
#include <gtest/gtest.h>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

class FitnessTest : public testing::Test {
 protected:
  FitnessTest() { HoldSnapshots(true); }
  ~FitnessTest() override { EXPECT_EQ(cluster_->violations(), kNoViolations); }

  void HoldSnapshots(bool holds) {
    for (auto& [id, member] : cluster_->nodes()) member.snapshots_by_hand = holds;
  }
  void Prefer(NodeId id) {
    cluster_->Change(1_node, {{.kind = ConfigOpKind::kSetPriority, .id = id, .priority = 5}});
    cluster_->Settle();
  }
  void Damage(const std::vector<NodeId>& ids) {
    for (const NodeId id : ids) cluster_->Step(id, StateDamaged{});
    cluster_->Advance(300);
  }
  // Returns the term of member 2 a long time after a write.
  Term TermAfterWrite() {
    cluster_->Propose(cluster_->leader(), {"x"});
    cluster_->Advance(30'000);
    return cluster_->core(2_node).term();
  }

  const std::unique_ptr<Cluster> cluster_ = ClusterWithLeader();
};

TEST_F(FitnessTest, APreferredMemberLeadsAgainOnlyWithANewState) {
  Prefer(1_node);
  Damage(Ids({1}));
  cluster_->Advance(30'000);
  EXPECT_NE(cluster_->leader(), 1_node);
  EXPECT_EQ(cluster_->core(2_node).term(), 2_term);
  HoldSnapshots(false);
  cluster_->Advance(10'000);
  EXPECT_EQ(cluster_->leader(), 1_node);
}

TEST_F(FitnessTest, BeingDegradedCountsMoreThanPriority) {
  Prefer(1_node);
  for (const NodeId id : Ids({1, 2})) cluster_->Step(id, Degraded{true});
  EXPECT_EQ(TermAfterWrite(), 2_term);
  EXPECT_EQ(cluster_->leader(), 3_node);
  cluster_->Step(1_node, Degraded{false});
  EXPECT_EQ(TermAfterWrite(), 3_term);
  EXPECT_EQ(cluster_->leader(), 1_node);
}

TEST_F(FitnessTest, NothingMovesIfAllMembersAreDegraded) {
  for (const bool begins : {true, false}) {
    cluster_->Advance(30'000);
    for (const NodeId id : begins ? Ids({1, 2, 3}) : Ids({3, 2, 1})) {
      cluster_->Step(id, Degraded{begins});
      cluster_->Advance(1'000);
    }
  }
  EXPECT_EQ(TermAfterWrite(), 1_term);
}

TEST_F(FitnessTest, PriorityDoesNotCountAmongDamagedMembers) {
  Prefer(2_node);
  Damage(Ids({1, 2, 3}));
  EXPECT_EQ(TermAfterWrite(), 1_term);
}

TEST_F(FitnessTest, ADamagedMemberLetsTheOthersCampaignFirst) {
  Prefer(2_node);
  Damage(Ids({2}));
  cluster_->Crash(1_node);
  cluster_->Advance(10'000);
  EXPECT_EQ(cluster_->leader(), 3_node);
  EXPECT_EQ(cluster_->core(3_node).term(), 2_term);
}

TEST_F(FitnessTest, ARequestedTransferAvoidsADamagedMember) {
  Damage(Ids({2}));
  cluster_->Transfer(1_node, 2_node);
  EXPECT_EQ(cluster_->node(1_node).transfers.back().outcome, TransferOutcome::kUnknownTarget);
  cluster_->Transfer(1_node, NodeId());
  cluster_->Settle();
  EXPECT_EQ(cluster_->leader(), 3_node);
}

TEST_F(FitnessTest, AStalledDiskIsWorseThanADamagedState) {
  Damage(Ids({2, 3}));
  cluster_->node(1_node).disk_stalled = true;
  EXPECT_EQ(TermAfterWrite(), 2_term);
  EXPECT_NE(cluster_->leader(), 1_node);
}

TEST_F(FitnessTest, AStalledStateMachineIsWorseThanADamagedState) {
  Damage(Ids({2, 3}));
  cluster_->node(1_node).apply_paused = true;
  EXPECT_EQ(TermAfterWrite(), 2_term);
  EXPECT_NE(cluster_->leader(), 1_node);
}

// The followers finish the same slow write a little earlier, or apply it a little earlier.
TEST_F(FitnessTest, NoLeaderYieldsToAPeerWhoseDiskIsJustAsSlow) {
  for (auto& [id, member] : cluster_->nodes()) member.disk_stalled = true;
  cluster_->node(1_node).apply_paused = true;
  cluster_->Propose(1_node, {"x"});
  cluster_->Advance(15'000);
  for (const NodeId id : Ids({2, 3, 1})) {
    cluster_->node(id).disk_stalled = false;
    cluster_->Advance(1'000);
  }
  cluster_->Advance(30'000);
  EXPECT_EQ(cluster_->core(2_node).term(), 1_term);
  // Once their disks have shown to be quick again, a follower takes over.
  for (int i = 0; i < 30; ++i) {
    cluster_->Propose(1_node, {"y"});
    cluster_->Settle();
  }
  cluster_->Advance(3'000);
  EXPECT_EQ(cluster_->core(2_node).term(), 2_term);
}

TEST_F(FitnessTest, AStalledLeaderYieldsEvenIfItHearsOnlyOneFollower) {
  cluster_->Cut(Ids({1}), Ids({3}));
  cluster_->Advance(3'000);
  cluster_->node(1_node).disk_stalled = true;
  EXPECT_EQ(TermAfterWrite(), 2_term);
  EXPECT_EQ(cluster_->leader(), 2_node);
}

TEST_F(FitnessTest, ASnapshotNeverTakesADamagedStateBack) {
  const SnapshotMeta old = cluster_->core(1_node).MetaAt(1_index);
  cluster_->Propose(1_node, {"x"});
  Damage(Ids({2}));
  cluster_->Inject({1_node, 2_node, 1_term, InstallSnapshot{old}});
  cluster_->Settle();
  EXPECT_EQ(cluster_->core(2_node).applied(), 2_index);
  EXPECT_FALSE(cluster_->core(2_node).IsStateIntact());
}

}  // namespace
}  // namespace keel::raft
