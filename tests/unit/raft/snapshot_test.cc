#include <gtest/gtest.h>

#include <string>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

// Returns a cluster in which member 3 is down and the leader has compacted the entries that member
// 3 misses.
std::unique_ptr<Cluster> BehindTheLog(const Options& options = {}) {
  auto cluster = std::make_unique<Cluster>(options);
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  cluster->Crash(3_node);
  cluster->Propose(1_node, {"a", "b", "c"});
  cluster->Settle();
  cluster->Compact(1_node, 4_index);
  return cluster;
}

// Like BehindTheLog, but member 3 runs again, its disk is stalled while it writes the snapshot, and
// two more entries are committed.
std::unique_ptr<Cluster> BehindAWriteOfTheSnapshot() {
  auto cluster = BehindTheLog();
  cluster->Start(3_node);
  cluster->node(3_node).disk_stalled = true;
  cluster->Advance(500);
  cluster->Propose(1_node, {"d", "e"});
  cluster->Settle();
  return cluster;
}

TEST(Snapshot, IsRequestedOnceAndMustCoverTheBase) {
  auto cluster = BehindTheLog();
  cluster->node(1_node).snapshots_by_hand = true;
  cluster->Start(3_node);
  cluster->Advance(2'000);
  const auto& requests = cluster->node(1_node).snapshots_wanted;
  ASSERT_EQ(requests.size(), 1u);
  EXPECT_EQ(requests[0].peer, 3_node);
  EXPECT_EQ(requests[0].at_least, 4_index);
}

TEST(Snapshot, IsNotRequestedAgainWhileTheMemberIsSilent) {
  auto cluster = BehindTheLog({.snapshot_timeout_ms = 2'000});
  cluster->node(1_node).snapshots_by_hand = true;
  const auto& requests = cluster->node(1_node).snapshots_wanted;
  cluster->Advance(3'000);
  const size_t before = requests.size();
  cluster->Advance(20'000);
  EXPECT_EQ(requests.size(), before);
  cluster->Start(3_node);
  cluster->Advance(300);
  EXPECT_EQ(requests.size(), before + 1);
}

TEST(Snapshot, IsAcknowledgedWhenItIsDurable) {
  auto cluster = BehindTheLog();
  cluster->Start(3_node);
  cluster->node(3_node).disk_stalled = true;
  cluster->Advance(500);
  EXPECT_EQ(cluster->core(1_node).peers().back().match, Index());
  EXPECT_EQ(cluster->node(3_node).state.applied(), 1_index);
  cluster->node(3_node).disk_stalled = false;
  cluster->Settle();
  EXPECT_EQ(cluster->core(1_node).peers().back().match, 4_index);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 3u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Snapshot, LostSnapshotIsSentAgain) {
  auto cluster = BehindTheLog({.snapshot_timeout_ms = 1'000});
  cluster->Start(3_node);
  cluster->Hold(1_node, 3_node);
  cluster->Advance(300);
  cluster->wire().DropAll({1_node, 3_node});
  cluster->Release(1_node, 3_node);
  cluster->Advance(3'000);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 3u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Snapshot, SnapshotOlderThanTheLogIsFollowedByANewerOne) {
  auto cluster = BehindAWriteOfTheSnapshot();
  cluster->Compact(1_node, 6_index);
  cluster->node(3_node).disk_stalled = false;
  cluster->Advance(1'000);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 5u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Snapshot, EntriesCommittedDuringTheTransferFollow) {
  auto cluster = BehindAWriteOfTheSnapshot();
  cluster->node(3_node).disk_stalled = false;
  cluster->Advance(500);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 5u);
  EXPECT_EQ(cluster->core(3_node).log().base().index, 4_index);
}

TEST(Snapshot, FollowerWithAllEntriesKeepsItsLog) {
  auto cluster = std::make_unique<Cluster>();
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  cluster->Propose(1_node, {"a", "b", "c"});
  cluster->Settle();
  const SnapshotMeta meta = cluster->core(1_node).MetaAt(3_index);
  cluster->Inject({1_node, 2_node, 1_term, InstallSnapshot{meta}});
  cluster->Settle();
  EXPECT_EQ(cluster->core(2_node).log().base().index, Index());
  EXPECT_EQ(cluster->core(2_node).log().last().index, 4_index);
}

TEST(Snapshot, ContainsTheConfigInForceAtItsIndex) {
  auto cluster = std::make_unique<Cluster>();
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  cluster->Propose(1_node, {"a"});
  cluster->Change(1_node, {{.kind = ConfigOpKind::kRemove, .id = 3_node}});
  cluster->Settle();
  EXPECT_EQ(cluster->core(1_node).MetaAt(2_index).config->ToString(), "1 2 3");
  EXPECT_EQ(cluster->core(1_node).MetaAt(3_index).config->ToString(), "1 2 3 -> 1 2");
  EXPECT_EQ(cluster->core(1_node).MetaAt(4_index).config->ToString(), "1 2");
}

TEST(Snapshot, MemberRestartsAfterASnapshot) {
  auto cluster = BehindTheLog();
  cluster->Start(3_node);
  cluster->Advance(500);
  cluster->Restart(3_node);
  cluster->Propose(1_node, {"d"});
  cluster->Advance(500);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 4u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Snapshot, NewLeaderRequestsNoSnapshotForUpToDatePeers) {
  auto cluster = std::make_unique<Cluster>();
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  cluster->Propose(1_node, {"a", "b", "c"});
  cluster->Settle();
  for (NodeId id : Ids({1, 2, 3})) {
    cluster->Compact(id, 4_index);
    cluster->node(id).snapshots_by_hand = true;
  }
  cluster->Elect(2_node);
  cluster->Advance(1'000);
  EXPECT_TRUE(cluster->node(2_node).snapshots_wanted.empty());
  EXPECT_EQ(cluster->core(3_node).commit(), 5_index);
}

// The snapshot takes longer than the timeout, so the leader requests a second one. The first one
// still arrives and is enough.
TEST(Snapshot, SlowSnapshotIsUsedWhenItArrives) {
  auto cluster = BehindTheLog({.snapshot_timeout_ms = 800});
  cluster->node(1_node).snapshots_by_hand = true;
  cluster->Start(3_node);
  cluster->Advance(300);
  cluster->Hold(1_node, 3_node);
  ASSERT_TRUE(cluster->node(1_node).ServeSnapshotRequest());
  cluster->Propose(1_node, {"d"});
  cluster->Advance(800);
  ASSERT_EQ(cluster->node(1_node).snapshots_wanted.size(), 1u)
      << "the leader must request another snapshot after the timeout";
  cluster->Release(1_node, 3_node);
  cluster->Advance(300);
  EXPECT_EQ(cluster->core(1_node).peers().back().flow.state, FlowState::kReplicate);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 4u);
  // The leader does not need the second snapshot any more.
  ASSERT_TRUE(cluster->node(1_node).ServeSnapshotRequest());
  cluster->Advance(300);
  EXPECT_EQ(cluster->core(3_node).log().base().index, 4_index);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

// The leader compacted its log while the snapshot was made. A follower that installed this snapshot
// would miss the entries between them.
TEST(Snapshot, SnapshotBelowTheLogsBaseIsNotSent) {
  auto cluster = BehindTheLog();
  cluster->node(1_node).snapshots_by_hand = true;
  cluster->Start(3_node);
  cluster->Advance(300);
  ASSERT_EQ(cluster->node(1_node).snapshots_wanted.size(), 1u);
  const SnapshotMeta old = cluster->core(1_node).MetaAt(4_index);
  cluster->Propose(1_node, {"d", "e"});
  cluster->Settle();
  cluster->Compact(1_node, 6_index);
  cluster->node(1_node).snapshots_wanted.clear();
  cluster->Step(1_node, SnapshotReady{3_node, old});
  ASSERT_EQ(cluster->node(1_node).snapshots_wanted.size(), 1u)
      << "the leader must request a newer snapshot";
  EXPECT_EQ(cluster->node(1_node).snapshots_wanted[0].at_least, 6_index);
  cluster->Settle();
  EXPECT_EQ(cluster->core(3_node).commit(), 1_index);
  ASSERT_TRUE(cluster->node(1_node).ServeSnapshotRequest());
  cluster->Advance(300);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 5u);
}

// Member 3 lost its state, and its log starts after entry 5. The new leader applies slowly,
// so its snapshot would end before entry 5.
TEST(Snapshot, LeaderWaitsUntilItsStateIsNewEnough) {
  auto cluster = std::make_unique<Cluster>(Options{.snapshot_timeout_ms = 60'000});
  cluster->Bootstrap(Ids({1, 2, 3}));
  cluster->Elect(1_node);
  cluster->node(2_node).apply_paused = true;
  cluster->node(2_node).snapshots_by_hand = true;
  cluster->Propose(1_node, {"a", "b", "c", "d"});
  cluster->Settle();
  cluster->Compact(3_node, 5_index);
  cluster->Crash(3_node);
  cluster->Propose(1_node, {"e", "f", "g"});
  cluster->Settle();
  cluster->Transfer(1_node, 2_node);
  cluster->Settle();
  ASSERT_EQ(cluster->leader(), 2_node);
  cluster->Restart(3_node, DiskCondition::kStateLost);
  cluster->Advance(300);
  ASSERT_TRUE(cluster->core(3_node).state_lost());
  EXPECT_TRUE(cluster->node(2_node).snapshots_wanted.empty());
  cluster->node(2_node).apply_paused = false;
  cluster->Advance(300);
  ASSERT_EQ(cluster->node(2_node).snapshots_wanted.size(), 1u);
  EXPECT_EQ(cluster->node(2_node).snapshots_wanted[0].at_least, cluster->core(2_node).commit());
  cluster->node(2_node).snapshots_by_hand = false;
  cluster->Advance(1'000);
  EXPECT_FALSE(cluster->core(3_node).state_lost());
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 7u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

}  // namespace
}  // namespace keel::raft
