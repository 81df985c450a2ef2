// Tests that replies to messages of an old term mean nothing to a member that leads again.
#include <gtest/gtest.h>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

// Member 1 leads terms 1 and 3.
std::unique_ptr<Cluster> ClusterWithReturnedLeader() {
  auto cluster = ClusterWithLeader();
  cluster->Transfer(1_node, 2_node);
  cluster->Settle();
  cluster->Transfer(2_node, 1_node);
  cluster->Settle();
  EXPECT_EQ(cluster->leader(), 1_node);
  return cluster;
}

TEST(OldTerms, AReplyToAnOldHeartbeatConfirmsNoRead) {
  auto cluster = ClusterWithReturnedLeader();
  cluster->Hold(1_node, 2_node);
  cluster->Hold(1_node, 3_node);
  const size_t read = cluster->Read(1_node);
  for (uint64_t round = 1; round <= 10; ++round) {
    cluster->Inject({1_node, 3_node, 1_term, HeartbeatRequest{.round = round}});
  }
  cluster->Settle();
  EXPECT_EQ(cluster->read(read).fate, ReadRecord::Fate::kWaiting);
}

TEST(OldTerms, AReplyToAnOldAppendOrSnapshotDoesNotMarkItsSenderAsDamaged) {
  const Body append = AppendRequest{.prev = At(1, 1)};
  const Body snapshot = InstallSnapshot{{At(1, 1), Shared(Voters({1, 2, 3}))}};
  for (const Body& old : {append, snapshot}) {
    auto cluster = ClusterWithReturnedLeader();
    cluster->Restart(3_node);
    cluster->Inject({1_node, 3_node, 1_term, old});
    cluster->Advance(1'000);
    EXPECT_TRUE(cluster->node(3_node).notices.empty());
    EXPECT_EQ(cluster->violations(), kNoViolations);
  }
}

TEST(OldTerms, AnOldLeaderLearnsTheTermFromAnyReply) {
  auto cluster = ClusterWithLeader();
  cluster->Isolate(1_node);
  cluster->Inject({1_node, 2_node, 1_term, TimeoutNow{}});
  cluster->Settle();
  ASSERT_EQ(cluster->leader(), 2_node);
  cluster->Heal();
  cluster->Hold(2_node, 1_node);
  cluster->Propose(1_node, {"x"});
  cluster->Settle();
  EXPECT_EQ(cluster->core(1_node).term(), 2_term);
}

}  // namespace
}  // namespace keel::raft
