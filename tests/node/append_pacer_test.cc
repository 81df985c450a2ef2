// Tests when the followers of a simulated cluster get entries, and learn that they are committed.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <variant>
#include <vector>

#include "kv/mvcc/command.h"
#include "tests/node/support/sim_cluster.h"

namespace keel::node_test {
namespace {

class CommitNoticesTest : public testing::Test {
 protected:
  // Longer than a write, and shorter than a heartbeat.
  static constexpr uint64_t kDelayUs = 30'000;

  static SimCluster::Options Options() {
    SimCluster::Options options{.seed = 1};
    options.node.pacing = {.notice_delay_us = kDelayUs, .spare_delay_us_max = 0};
    options.node.raft.heartbeat_ms = 1'000;
    options.node.raft.election_timeout_ms = 5'000;
    return options;
  }
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    leader_ = cluster_.Leader();
    follower_ = &cluster_.at(leader_ == &cluster_.at(0) ? 1 : 0);
    cluster_.world().RunFor(10 * kDelayUs);
    cluster_.network().SetTap([this](const raft::Message& message) {
      const auto* append = std::get_if<raft::AppendRequest>(&message.body);
      if (append != nullptr && append->entries.empty()) ++empty_appends_;
      if (std::holds_alternative<raft::AppendReply>(message.body)) ++replies_;
    });
  }
  void Put(SimMember* member, int count = 1) {
    for (int i = 0; i < count; ++i) {
      bool is_applied = false;
      const kv::PutOp put{.key = "key", .value = "value"};
      member->node().Propose({.command = Payload::Of(kv::EncodeCommand({{}, put})),
                              .done = [&](const node::ProposalOutcome& outcome) {
                                is_applied = std::holds_alternative<node::Applied>(outcome);
                              }});
      ASSERT_TRUE(cluster_.world().RunUntil([&] { return is_applied; }, 1'000'000));
    }
  }
  [[nodiscard]] bool IsFollowerCurrent() const {
    return follower_->node().core().commit() == leader_->node().core().commit();
  }

  SimCluster cluster_{Options()};
  SimMember* leader_ = nullptr;
  SimMember* follower_ = nullptr;
  int empty_appends_ = 0;
  int replies_ = 0;
};

TEST_F(CommitNoticesTest, ASingleWriteIsAnnouncedAtOnceAndAcknowledgedOnce) {
  for (int i = 1; i <= 10; ++i) {
    Put(leader_);
    EXPECT_EQ(empty_appends_, 2 * i);
    cluster_.world().RunFor(2 * kDelayUs);
    EXPECT_TRUE(IsFollowerCurrent());
  }
  EXPECT_EQ(replies_, 2 * 10);
}

TEST_F(CommitNoticesTest, ASeriesOfWritesNeedsOneNoticeAtItsEnd) {
  Put(leader_, 10);
  empty_appends_ = 0;
  Put(leader_, 50);
  EXPECT_EQ(empty_appends_, 0);
  EXPECT_FALSE(IsFollowerCurrent());
  cluster_.world().RunFor(2 * kDelayUs);
  EXPECT_EQ(empty_appends_, 2);
  EXPECT_TRUE(IsFollowerCurrent());
}

TEST_F(CommitNoticesTest, AFollowerThatForwardedAWriteDoesNotWait) {
  Put(follower_, 10);
  empty_appends_ = 0;
  Put(follower_, 20);
  EXPECT_EQ(empty_appends_, 20) << "the other follower needs no notice";
}

TEST_F(CommitNoticesTest, AReadOnAFollowerReleasesItsNotice) {
  Put(leader_, 10);
  // The slower follower acknowledges the last entry, so that the leader has no reason to probe it.
  cluster_.world().RunFor(kDelayUs / 3);
  ASSERT_FALSE(IsFollowerCurrent());
  empty_appends_ = 0;
  bool is_read = false;
  follower_->node().Read([&](const node::ReadOutcome&, const node::ReadTimes&) { is_read = true; });
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return is_read; }, 1'000'000));
  EXPECT_EQ(empty_appends_, 1);
  EXPECT_TRUE(IsFollowerCurrent());
}

// A client writes one key after another at the leader. All times are simulated.
class SpareFollowersTest : public testing::TestWithParam<size_t>, public kv::WatchListener {
 protected:
  static constexpr uint64_t kDelayUs = 100'000;
  static constexpr int kWindow = node::Pacing().window_commits;

  static SimCluster::Options Options() {
    SimCluster::Options options{.members = GetParam(), .latency = {500, 1'000}};
    options.node.pacing = {.notice_delay_us = 5'000, .spare_delay_us_max = kDelayUs};
    options.node.raft.heartbeat_ms = 100;
    options.node.raft.election_timeout_ms = 1'000;
    return options;
  }
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    leader_ = cluster_.Leader();
    cluster_.network().SetTap([this](const raft::Message& message) {
      const auto* append = std::get_if<raft::AppendRequest>(&message.body);
      if (append == nullptr || append->entries.empty()) return;
      ++appends_[message.to];
      entries_max_ = std::max(entries_max_, append->entries.size());
    });
    (void)Put(5 * kWindow);
  }
  void OnReady(kv::WatcherId /*watcher*/) override {}

  // Returns the time that the slowest put took.
  uint64_t Put(int count, SimMember* member = nullptr, size_t value_bytes = 100) {
    uint64_t slowest_us = 0;
    appends_.clear();
    for (int i = 0; i < count; ++i) {
      bool is_applied = false;
      const uint64_t began_us = cluster_.world().now_us();
      const kv::PutOp put{.key = std::to_string(++keys_), .value = std::string(value_bytes, 'v')};
      (member == nullptr ? leader_ : member)
          ->node()
          .Propose({.command = Payload::Of(kv::EncodeCommand({{}, put})),
                    .done = [&](const node::ProposalOutcome& outcome) {
                      is_applied = std::holds_alternative<node::Applied>(outcome);
                    }});
      EXPECT_TRUE(cluster_.world().RunUntil([&] { return is_applied; }, 10'000'000));
      slowest_us = std::max(slowest_us, cluster_.world().now_us() - began_us);
    }
    return slowest_us;
  }
  struct Followers {
    std::vector<SimMember*> spare;
    std::vector<SimMember*> others;
  };
  // Finds the spare followers by the number of appends that they get for some more puts.
  Followers PutAndSortFollowers() {
    (void)Put(2 * kWindow);
    Followers found;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SimMember* const member = &cluster_.at(i);
      if (member == leader_) continue;
      (appends_[member->id()] <= kWindow / 2 ? found.spare : found.others).push_back(member);
    }
    return found;
  }

  // Afterwards the leader holds two new entries for the follower, and most of their delay is left.
  void PutUntilAppendsAreHeld(SimMember* spare) {
    for (int i = 0; i < kWindow && (i == 0 || appends_[spare->id()] == 0); ++i) (void)Put(1);
    (void)Put(2);
    EXPECT_EQ(appends_[spare->id()], 0);
  }

  SimCluster cluster_{Options()};
  SimMember* leader_ = nullptr;
  std::map<NodeId, int> appends_;
  size_t entries_max_ = 0;
  uint64_t keys_ = 0;
};
INSTANTIATE_TEST_SUITE_P(Members, SpareFollowersTest, testing::Values(3, 5));

TEST_P(SpareFollowersTest, AMinorityGetsJoinedAppendsAndCatchesUpAfterTheLastWrite) {
  const Followers followers = PutAndSortFollowers();
  EXPECT_EQ(followers.spare.size(), GetParam() / 2);
  for (SimMember* other : followers.others) EXPECT_EQ(appends_[other->id()], 2 * kWindow);
  cluster_.world().RunFor(kDelayUs / 2);
  for (SimMember* spare : followers.spare) {
    EXPECT_EQ(spare->node().view()->revision(), Revision(1 + keys_));
  }
}

TEST_P(SpareFollowersTest, AStalledDiskOfAnyOtherMemberDelaysWritesByAFewLatencies) {
  const uint64_t usual_us = Put(kWindow);
  for (const bool is_leader : {false, true}) {
    const Followers followers = PutAndSortFollowers();
    ASSERT_FALSE(followers.spare.empty());
    // The leader cannot apply what its own disk lacks, but it can commit it.
    SimMember* const stalled = is_leader ? leader_ : followers.others.front();
    stalled->SetDiskStalled(true);
    const Index commit = leader_->node().core().commit();
    leader_->node().Propose({.command = Payload::Of(kv::EncodeCommand({{}, kv::PutOp{.key = "k"}})),
                             .done = [](const node::ProposalOutcome&) {}});
    EXPECT_TRUE(cluster_.world().RunUntil([&] { return leader_->node().core().commit() > commit; },
                                          4 * usual_us));
    stalled->SetDiskStalled(false);
  }
}

TEST_P(SpareFollowersTest, AFollowerThatIsNeededIsNoLongerSpare) {
  const uint64_t usual_us = Put(kWindow);
  const Followers followers = PutAndSortFollowers();
  for (SimMember* other : followers.others) other->SetDiskStalled(true);
  (void)Put(2);
  EXPECT_LT(Put(3 * kWindow), 2 * usual_us);
  for (SimMember* spare : followers.spare) EXPECT_EQ(appends_[spare->id()], 3 * kWindow);
}

TEST_P(SpareFollowersTest, NoWriteWaitsAfterTheProcessOfAFollowerHasEnded) {
  const uint64_t usual_us = Put(kWindow);
  PutAndSortFollowers().others.front()->KillProcess();
  EXPECT_LT(Put(kWindow), 2 * usual_us);
}

TEST_P(SpareFollowersTest, ASpareFollowerTakesOverTheLeadershipWithoutItsDelay) {
  const uint64_t usual_us = Put(kWindow);
  SimMember* const spare = PutAndSortFollowers().spare.at(0);
  PutUntilAppendsAreHeld(spare);
  const Term term = leader_->node().term();
  leader_->node().TransferLeadership(spare->id(), [](raft::TransferOutcome) {});
  EXPECT_TRUE(cluster_.world().RunUntil([&] { return spare->node().term() > term; }, 2 * usual_us));
}

TEST_P(SpareFollowersTest, ASlowFollowerBecomesSpareAtTheNextRace) {
  SimMember* const slow = PutAndSortFollowers().others.front();
  // It is not so slow that the commits are late.
  slow->SetDiskPace({2'000, 2'000});
  (void)Put(66 * kWindow);
  EXPECT_EQ(std::ranges::count(PutAndSortFollowers().spare, slow), 1);
}

TEST_P(SpareFollowersTest, AFollowerWithWatchersGetsEachAppendAtOnce) {
  for (size_t i = 0; i < cluster_.size(); ++i) {
    (void)cluster_.at(i).node().hub().Add({.keys = {.begin = "watched"}}, this);
  }
  cluster_.world().RunFor(3'000);
  (void)Put(4 * kWindow);
  for (const auto& [id, count] : appends_) EXPECT_EQ(count, 4 * kWindow);
}

TEST_P(SpareFollowersTest, TheFirstWatcherOfASpareFollowerDoesNotWaitForItsDelay) {
  const uint64_t usual_us = Put(kWindow);
  SimMember* const spare = PutAndSortFollowers().spare.at(0);
  PutUntilAppendsAreHeld(spare);
  (void)spare->node().hub().Add({.keys = {.begin = "watched"}}, this);
  (void)Put(1);
  EXPECT_TRUE(cluster_.world().RunUntil(
      [&] { return spare->node().view()->revision() == Revision(1 + keys_); }, 2 * usual_us));
}

TEST_P(SpareFollowersTest, TheClientsOfASpareFollowerDoNotWaitForItsDelay) {
  const uint64_t usual_us = Put(kWindow);
  SimMember* spare = PutAndSortFollowers().spare.at(0);
  PutUntilAppendsAreHeld(spare);
  EXPECT_LT(Put(1, spare), 3 * usual_us);
  (void)Put(5 * kWindow);
  spare = PutAndSortFollowers().spare.at(0);
  PutUntilAppendsAreHeld(spare);
  Revision seen;
  spare->node().Read([&](const node::ReadOutcome& outcome, const node::ReadTimes&) {
    seen = std::get<std::shared_ptr<const kv::ReadView>>(outcome)->revision();
  });
  EXPECT_TRUE(cluster_.world().RunUntil([&] { return !seen.IsNone(); }, 3 * usual_us));
  EXPECT_EQ(seen, Revision(1 + keys_));
}

TEST_P(SpareFollowersTest, WritesWithPausesReachAllFollowersAtOnce) {
  for (int i = 0; i < 3 * kWindow; ++i) {
    cluster_.world().RunFor(kDelayUs);
    (void)Put(1);
    EXPECT_TRUE(i < kWindow || appends_.size() == GetParam() - 1) << i;
  }
}

TEST_P(SpareFollowersTest, AJoinedAppendHasALimitedSize) {
  cluster_.world().RunFor(kDelayUs);
  entries_max_ = 0;
  (void)Put(kWindow, leader_, node::Pacing().joined_bytes_max / 3);
  EXPECT_EQ(entries_max_, 2u);
}

TEST_P(SpareFollowersTest, AcknowledgedWritesOutliveALeaderThatHoldsThem) {
  SimMember* const spare = PutAndSortFollowers().spare.at(0);
  PutUntilAppendsAreHeld(spare);
  leader_->Kill();
  ASSERT_TRUE(cluster_.RunUntilSettled());
  (void)Put(1, spare);
  EXPECT_EQ(spare->node().view()->revision(), Revision(1 + keys_));
}

}  // namespace
}  // namespace keel::node_test
