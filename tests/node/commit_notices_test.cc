// Tests when the followers of a simulated cluster learn that entries are committed.
#include <gtest/gtest.h>

#include <variant>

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
    options.node.commit_notice_delay_us = kDelayUs;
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
      member->node().Propose({.command = kv::EncodeCommand({{}, put})},
                             [&](const node::ProposalOutcome& outcome) {
                               is_applied = std::holds_alternative<node::Applied>(outcome);
                             });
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

}  // namespace
}  // namespace keel::node_test
