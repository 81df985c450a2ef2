// Tests of what a member knows and shows right after a restart.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

class RestartedMember : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({{}, kv::PutOp{.key = "k"}})),
         .done = [](const node::ProposalOutcome&) {}});
    ASSERT_TRUE(cluster_.world().RunUntil(
        [&] { return member_.node().holds_state() && Shown() == Revision(2); }, 5'000'000));
  }
  Revision Shown() { return member_.node().view()->revision(); }
  bool ServesWhenCutOff() {
    for (const size_t other : {1, 2}) cluster_.network().Cut(member_.id(), cluster_.at(other).id());
    EXPECT_TRUE(member_.Start().ok());
    cluster_.world().RunFor(10'000'000);
    return member_.node().holds_state();
  }

  SimCluster cluster_{{.seed = 3, .level_engine = true}};
  SimMember& member_ = cluster_.at(0);
};

TEST_F(RestartedMember, ServesAfterACrashOnlyWhenALeaderHasConfirmedItsState) {
  member_.Kill();
  EXPECT_FALSE(ServesWhenCutOff());
  cluster_.network().ReconnectAll();
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return member_.node().holds_state(); }, 5'000'000));
  EXPECT_EQ(Shown(), Revision(2));
}

TEST_F(RestartedMember, NeedsNoLeaderAfterACleanStop) {
  ASSERT_TRUE(member_.StopCleanly().ok());
  EXPECT_TRUE(ServesWhenCutOff());
  EXPECT_EQ(Shown(), Revision(2));
  member_.KillWith({.mode = simfs::LossMode::kEverything});
  EXPECT_FALSE(ServesWhenCutOff()) << "the clean stop counts for one start";
}

TEST_F(RestartedMember, DoesNotForgetACrashThroughACleanStop) {
  member_.Kill();
  ASSERT_FALSE(ServesWhenCutOff());
  ASSERT_TRUE(member_.StopCleanly().ok());
  EXPECT_FALSE(ServesWhenCutOff());
}

TEST_F(RestartedMember, NeedsALeaderIfItsStoreWasDeletedAfterACleanStop) {
  ASSERT_TRUE(member_.StopCleanly().ok());
  ASSERT_TRUE(member_.LoseState().ok());
  EXPECT_FALSE(ServesWhenCutOff());
}

class GrownCluster : public ::testing::Test {
 protected:
  using Urls = std::vector<std::string>;

  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    SimMember& second = cluster_.Add();
    ASSERT_TRUE(second.InstallAsJoiner().ok());
    ASSERT_TRUE(second.Start().ok());
    first_.node().ChangeMembers(
        {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = second.id()},
                 {.kind = raft::ConfigOpKind::kPromoteWhenCaughtUp, .id = second.id()}},
         .members = {{.id = first_.id(), .peer_urls = {"http://first:1"}},
                     {.id = second.id(), .peer_urls = {"http://second:1"}}}},
        [](const node::ProposalOutcome&) {});
    ASSERT_TRUE(cluster_.world().RunUntil(
        [&] { return second.node().core().config().IsVoter(second.id()); }, 5'000'000));
    ASSERT_TRUE(cluster_.RunUntilEqual());
  }
  Urls UrlsOf(SimMember& peer, SimMember& at) {
    const node::MemberInfo* const info = published_[&at]->Find(peer.id());
    return info == nullptr ? Urls() : info->peer_urls;
  }

  std::map<SimMember*, std::shared_ptr<const node::Membership>> published_;
  SimCluster cluster_{
      {.seed = 4, .members = 1, .on_environment = [this](SimMember* member, auto* environment) {
         environment->on_members = [this, member](auto members, auto /*config*/) {
           published_[member] = members;
         };
       }}};
  SimMember& first_ = cluster_.at(0);
};

// Neither member can apply the entries with the addresses before they have elected a leader.
TEST_F(GrownCluster, MembersKnowTheAddressesInTheirLogsAfterAPowerLoss) {
  SimMember& second = cluster_.at(1);
  cluster_.network().Cut(first_.id(), second.id());
  for (SimMember* member : {&first_, &second}) {
    member->KillProcess();
    ASSERT_TRUE(member->LoseState().ok());
    ASSERT_TRUE(member->Start().ok());
  }
  cluster_.world().RunFor(1'000'000);
  EXPECT_EQ(UrlsOf(second, first_), Urls{"http://second:1"});
  EXPECT_EQ(UrlsOf(first_, second), Urls{"http://first:1"});
  EXPECT_EQ(first_.node().status().membership->Find(second.id()), nullptr) << "clients see less";
  // A member that does not know the new one accepts it only for its higher commit index.
  EXPECT_GT(second.node().KnownCommit(), second.node().core().commit());
}

TEST_F(GrownCluster, AMemberKeepsItsOldAddressUntilTheNewOneIsCommitted) {
  SimMember& leader = *cluster_.Leader();
  SimMember& moved = cluster_.at(&leader == &first_ ? 1 : 0);
  const std::string before = UrlsOf(moved, leader).front();
  leader.node().ChangeMembers({.members = {{.id = moved.id(), .peer_urls = {"http://new:1"}}}},
                              [](const node::ProposalOutcome&) {});
  for (const Urls& wanted : {Urls{before, "http://new:1"}, Urls{"http://new:1"}}) {
    EXPECT_TRUE(
        cluster_.world().RunUntil([&] { return UrlsOf(moved, leader) == wanted; }, 5'000'000));
  }
}

}  // namespace
}  // namespace keel::node_test
