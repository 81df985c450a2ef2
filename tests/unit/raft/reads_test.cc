#include <gtest/gtest.h>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

using Fate = ReadRecord::Fate;

TEST(Reads, LeaderReadNeedsAHeartbeatReplyFromAMajority) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(1_node, 2_node);
  cluster->Hold(1_node, 3_node);
  const size_t read = cluster->Read(1_node);
  cluster->Settle();
  EXPECT_EQ(cluster->read(read).fate, Fate::kWaiting);
  cluster->Deliver({1_node, 2_node});
  cluster->Settle();
  EXPECT_EQ(cluster->read(read).fate, Fate::kAnswered);
}

TEST(Reads, FollowerForwardsAReadToItsLeader) {
  auto cluster = ClusterWithLeader();
  cluster->Propose(1_node, {"x"});
  cluster->Settle();
  const size_t read = cluster->Read(3_node);
  cluster->Settle();
  EXPECT_EQ(cluster->read(read).fate, Fate::kAnswered);
  EXPECT_EQ(cluster->read(read).index, 2_index);
}

TEST(Reads, ALearnerReadsLikeAFollower) {
  auto cluster = ClusterWithLeader();
  cluster->Change(1_node, {{.kind = ConfigOpKind::kAddLearner, .id = 4_node}});
  cluster->Settle();
  cluster->Add(4_node);
  cluster->Start(4_node);
  cluster->Advance(1'000);
  const size_t read = cluster->Read(4_node);
  cluster->Settle();
  EXPECT_EQ(cluster->read(read).fate, Fate::kAnswered);
}

TEST(Reads, ALoneLeaderAnswersAtOnce) {
  Cluster cluster;
  cluster.Bootstrap(Ids({1}));
  cluster.Elect(1_node);
  const size_t read = cluster.Read(1_node);
  EXPECT_EQ(cluster.read(read).fate, Fate::kAnswered);
}

TEST(Reads, LeaderThatStepsDownRefusesUnconfirmedReads) {
  auto cluster = ClusterWithLeader();
  cluster->Isolate(1_node);
  const size_t read = cluster->Read(1_node);
  cluster->Advance(3'000);
  EXPECT_EQ(cluster->read(read).fate, Fate::kRefused);
  EXPECT_EQ(cluster->read(read).refusal, ReadRefusal::kLeaderChanged);
}

TEST(Reads, ForwardedReadWithoutAReplyTimesOut) {
  auto cluster = ClusterWithLeader();
  const size_t read = cluster->Read(3_node);
  // Only the request is lost, so the follower does not doubt its leader.
  ASSERT_EQ(cluster->wire().DropAll({3_node, 1_node}), 1U);
  cluster->Advance(2'500);
  EXPECT_EQ(cluster->read(read).fate, Fate::kRefused);
  EXPECT_EQ(cluster->read(read).refusal, ReadRefusal::kTimedOut);
}

// The follower ends the read at once instead of waiting for the timeout.
TEST(Reads, ForwardedReadIsRefusedWhenItsConnectionBreaks) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(3_node, 1_node);
  const size_t lost = cluster->Read(3_node);
  cluster->LosePeer(3_node, 2_node, /*refused=*/false);
  EXPECT_EQ(cluster->read(lost).fate, Fate::kWaiting)
      << "the read went to member 1, not to member 2";
  cluster->LosePeer(3_node, 1_node, /*refused=*/false);
  EXPECT_EQ(cluster->read(lost).fate, Fate::kRefused);
  EXPECT_EQ(cluster->read(lost).refusal, ReadRefusal::kTimedOut);
  cluster->Release(3_node, 1_node);
  const size_t again = cluster->Read(3_node);
  cluster->Settle();
  EXPECT_EQ(cluster->read(again).fate, Fate::kAnswered);
}

TEST(Reads, FollowerLearnsThatItsLeaderHasTooManyReads) {
  auto cluster = ClusterWithLeader({.reads_pending_max = 2});
  cluster->Hold(1_node, 2_node);
  cluster->Hold(1_node, 3_node);
  (void)cluster->Read(1_node);
  (void)cluster->Read(1_node);
  const size_t read = cluster->Read(3_node);
  cluster->Settle();
  cluster->Deliver({1_node, 3_node}, /*newest=*/true);
  EXPECT_EQ(cluster->read(read).fate, Fate::kRefused);
  EXPECT_EQ(cluster->read(read).refusal, ReadRefusal::kTooMany);
}

TEST(Reads, FollowersForwardedReadsAreLimited) {
  auto cluster = ClusterWithLeader({.reads_pending_max = 3});
  cluster->Hold(3_node, 1_node);
  for (int i = 0; i < 3; ++i) cluster->Read(3_node);
  const size_t fourth = cluster->Read(3_node);
  EXPECT_EQ(cluster->read(fourth).refusal, ReadRefusal::kTooMany);
  EXPECT_EQ(cluster->read(fourth).fate, Fate::kRefused);
}

TEST(Reads, DuplicateReplyIsIgnored) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(1_node, 3_node);
  cluster->Read(3_node);
  cluster->Settle();
  const Message* held = nullptr;
  for (const Message& message : cluster->wire().messages()) {
    if (std::holds_alternative<ReadIndexReply>(message.body)) held = &message;
  }
  ASSERT_NE(held, nullptr);
  const Message answer = *held;
  cluster->Inject(answer);
  EXPECT_EQ(cluster->read(1).fate, Fate::kAnswered);
  const auto trace = cluster->TakeTrace();
  cluster->Inject(answer);
  EXPECT_TRUE(cluster->TakeTrace().empty())
      << "a second reply for the same read must change nothing";
}

TEST(Reads, ManyReadsShareOneRound) {
  auto cluster = ClusterWithLeader();
  cluster->Hold(1_node, 2_node);
  for (int i = 0; i < 1'000; ++i) cluster->Read(1_node);
  cluster->Settle();
  EXPECT_LE(cluster->wire().CountOn({1_node, 2_node}), 3u);
  for (const ReadRecord& read : cluster->reads()) EXPECT_EQ(read.fate, Fate::kAnswered);
}

}  // namespace
}  // namespace keel::raft
