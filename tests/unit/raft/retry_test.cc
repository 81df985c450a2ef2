// Tests how much a leader sends to a peer that does not reply, and when a leader steps down.
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"
#include "tests/unit/raft/invariants_bench.h"

namespace keel::raft {
namespace {

constexpr size_t kValueBytes = 100'000;

// Proposes twenty values, which need two append messages.
void ProposeMuch(Cluster* cluster) {
  for (int i = 0; i < 20; ++i) cluster->Propose(1_node, {std::string(kValueBytes, 'x')});
  cluster->Settle();
}

size_t PromisesOf(Cluster* cluster, NodeId id) {
  size_t count = 0;
  for (const auto& delayed : cluster->node(id).delayed()) count += delayed.messages.size();
  return count;
}

TEST(Retry, DeadPeerGetsEntriesOnlyOnce) {
  auto cluster = ClusterWithLeader();
  cluster->Crash(3_node);
  ProposeMuch(cluster.get());
  for (int i = 0; i < 1'000; ++i) {
    cluster->LosePeer(1_node, 3_node, /*refused=*/true);
    cluster->Advance(10);
  }
  EXPECT_LE(cluster->wire().entry_bytes({1_node, 3_node}), 20 * kValueBytes);
  cluster->Start(3_node);
  cluster->Advance(1'000);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 20u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Retry, ReadsDoNotResendEntriesToAStalledDisk) {
  auto cluster = ClusterWithLeader();
  cluster->node(3_node).disk_stalled = true;
  cluster->LosePeer(1_node, 3_node, /*refused=*/false);
  ProposeMuch(cluster.get());
  for (int i = 0; i < 500; ++i) {
    (void)cluster->Read(1_node);
    cluster->Advance(20);
  }
  EXPECT_LE(cluster->wire().entry_bytes({1_node, 3_node}), 2 * 20 * kValueBytes);
  EXPECT_LE(PromisesOf(cluster.get(), 3_node), 30u)
      << "the stalled member may owe a reply for each append, but none for heartbeats";
  cluster->node(3_node).disk_stalled = false;
  cluster->Advance(1'000);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 20u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Retry, LostEntriesAreSentAgainWhenThePeerReportsThem) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(1_node, 3_node);
  ProposeMuch(cluster.get());
  cluster->wire().DropAll({1_node, 3_node});
  cluster->Release(1_node, 3_node);
  cluster->Advance(1'000);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 20u);
  EXPECT_LE(cluster->wire().entry_bytes({1_node, 3_node}), 2 * 20 * kValueBytes);
}

TEST(Retry, LostSnapshotIsReplacedWithoutASecondRequest) {
  auto cluster = ClusterWithLeader();
  cluster->Crash(3_node);
  ProposeMuch(cluster.get());
  cluster->Compact(1_node, 15_index);
  cluster->Start(3_node);
  cluster->node(1_node).snapshots_by_hand = true;
  cluster->Advance(500);
  cluster->Hold(1_node, 3_node);
  ASSERT_TRUE(cluster->node(1_node).ServeSnapshotRequest());
  ASSERT_GT(cluster->wire().DropAll({1_node, 3_node}), 0u);
  cluster->Release(1_node, 3_node);
  cluster->Advance(2'000);
  EXPECT_EQ(cluster->node(3_node).state.applied(), cluster->node(1_node).state.applied());
  EXPECT_FALSE(cluster->node(1_node).ServeSnapshotRequest())
      << "the leader must not request a second snapshot";
}

TEST(Leadership, EndsIfOnlyHeartbeatsReachAMajority) {
  auto cluster = ClusterWithLeader();
  for (NodeId peer : Ids({2, 3})) cluster->wire().CutBulk({1_node, peer});
  cluster->Propose(1_node, {"a"});
  cluster->Advance(6'000);
  ASSERT_NE(cluster->leader(), 1_node);
  cluster->Propose(cluster->leader(), {"b"});
  cluster->Settle();
  EXPECT_EQ(cluster->node(2_node).state.commands.back().second, "b");
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

TEST(Leadership, SurvivesAMajorityOfStalledDisks) {
  auto cluster = ClusterWithLeader();
  for (NodeId peer : Ids({2, 3})) cluster->node(peer).disk_stalled = true;
  cluster->Propose(1_node, {"a"});
  cluster->Advance(10'000);
  EXPECT_EQ(cluster->leader(), 1_node) << "no other leader could commit more";
}

TEST(Leadership, EndsWhenTheLeaderCannotApplyEntries) {
  auto cluster = ClusterWithLeader();
  cluster->node(1_node).apply_paused = true;
  cluster->Propose(1_node, {"a"});
  cluster->Advance(15'000);
  EXPECT_NE(cluster->leader(), 1_node);
  EXPECT_FALSE(cluster->leader().IsNone());
}

TEST(Leadership, EndsWhenTheLeaderCannotReadCommittedEntries) {
  for (const bool do_reads_hang : {true, false}) {
    Options options = BenchOptions(1_node);
    options.cache_bytes_max = 0;
    BenchMember one(options, kThreeVoters);
    one.Take(Message{2_node, 1_node, 1_term, AppendRequest{.entries = {MakeEntry(1, 1)}}});
    one.Persisted();
    one.BecomeLeaderWith(2_node);
    one.Persisted();
    ASSERT_FALSE(one.Secretly(one.Reply(2_node, 2_index)).entries_wanted.empty());
    const auto lead_for = [&](DurationMs timeouts) {
      for (const Instant end = one.now() + timeouts * options.election_timeout_ms;
           one.now() < end;) {
        if (!do_reads_hang) one.Secretly(EntriesFetched{.first = 1_index});
        one.Pass(options.heartbeat_ms);
        HeartbeatReply reply;
        for (const Message& message : one.Secretly(Tick{}).send_now) {
          if (const auto* sent = std::get_if<HeartbeatRequest>(&message.body))
            reply.round = sent->round;
        }
        reply.boot = BootId(1);
        reply.commit = reply.received = reply.applied = 2_index;
        one.Secretly(Message{2_node, 1_node, one.core().term(), reply});
      }
      return one.core().role() == Role::kLeader;
    };
    EXPECT_TRUE(lead_for(8)) << do_reads_hang;
    EXPECT_FALSE(lead_for(5)) << do_reads_hang;
  }
}

TEST(LostEntries, AreDetectedAndRepairedAfterARestart) {
  auto cluster = ClusterWithLeader();
  for (const char* command : {"a", "b", "c", "d"}) cluster->Propose(1_node, {command});
  cluster->Settle();
  cluster->node(3_node).state = State{.covers = cluster->node(3_node).disk().base()};
  cluster->Restart(3_node, DiskCondition::kLied, 4_index);
  cluster->Advance(3'000);
  const auto& notices = cluster->node(3_node).notices;
  ASSERT_EQ(notices.size(), 2u);
  EXPECT_EQ(notices[0].kind, NoticeKind::kDamaged);
  EXPECT_EQ(notices[1].kind, NoticeKind::kHealed);
  EXPECT_EQ(cluster->node(3_node).state.commands.size(), 4u);
  EXPECT_EQ(cluster->violations(), kNoViolations);
}

// Each vote needs two writes, one after the other. With slow disks the writes of an election take
// longer than the shortest election timeout.
TEST(SlowDisks, StillElectALeader) {
  Cluster cluster;
  cluster.Bootstrap(Ids({1, 2, 3}));
  for (NodeId id : Ids({1, 2, 3})) cluster.node(id).disk_stalled = true;
  constexpr int kStepMs = 10;
  constexpr int kWriteSteps = 100;
  std::map<NodeId, int> writing;
  bool elected = false;
  for (int step = 0; step < 6'000 && !elected; ++step) {
    cluster.Advance(kStepMs);
    for (NodeId id : Ids({1, 2, 3})) {
      int& steps = writing[id];
      steps = cluster.node(id).disk().HasWaiting() ? steps + 1 : 0;
      if (steps < kWriteSteps) continue;
      // One sync makes all waiting writes durable.
      while (cluster.node(id).disk().HasWaiting()) cluster.CompletePersist(id);
      steps = 0;
    }
    const NodeId leader = cluster.leader();
    elected = !leader.IsNone() && cluster.core(leader).commit() > Index();
  }
  EXPECT_TRUE(elected) << "the members elected no leader within a simulated minute";
  EXPECT_EQ(cluster.violations(), kNoViolations);
}

}  // namespace
}  // namespace keel::raft
