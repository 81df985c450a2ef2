// Tests how a member computes the cluster's time from the voters' clocks when some are wrong, late
// or unknown.
#include "server/node/cluster_clock.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "tests/support/node/world.h"

namespace keel::node {
namespace {

constexpr int64_t kAhead = int64_t{7} * 86'400'000;
constexpr int64_t kBehind = -kAhead;
constexpr uint64_t kSilenceMs = 3'000;
constexpr int64_t kDowntimeMs = 60'000;
constexpr std::nullopt_t kSilent = std::nullopt;

// All clocks and results are given as their distance from the true time.
class ClusterClockTest : public testing::Test {
 protected:
  using Clocks = std::vector<std::optional<int64_t>>;

  ClusterClockTest() {
    Wait(1'000);
    Restart();
  }
  void Wait(uint64_t time_ms) { world_.RunFor(time_ms * 1'000); }
  void Restart() {
    clock_.emplace(ClusterClock::Options{.self = NodeId(1),
                                         .clock = &own_,
                                         .silence_ms_max = kSilenceMs,
                                         .log_time_ms = true_.WallMs() - kDowntimeMs});
  }
  // Returns the time that member 1 computes if the members 1, 2, … have these wall clocks, and
  // their replies were under way for `delay_ms`.
  int64_t TimeOf(const Clocks& clocks, uint64_t delay_ms = 0) {
    own_.SetWallAheadUs(clocks.front().value_or(0) * 1'000);
    const uint64_t request_ms = own_.MonotonicMs();
    const uint64_t sent_ms = true_.WallMs();
    Wait(delay_ms);
    std::vector<NodeId> voters;
    for (const std::optional<int64_t>& ahead_ms : clocks) {
      voters.emplace_back(voters.size() + 1);
      if (voters.size() == 1 || !ahead_ms.has_value()) continue;
      clock_->OnReport(voters.back(), {.wall_ms = sent_ms + *ahead_ms, .echo_ms = request_ms});
    }
    return Read(raft::Config::OfVoters(voters));
  }
  int64_t Read(const raft::Config& config) {
    return static_cast<int64_t>(clock_->Read(config, leader_).cluster_ms - true_.WallMs());
  }
  int64_t TimeAfterStart(const Clocks& clocks) {
    Restart();
    return TimeOf(clocks);
  }
  void HearAgreedTime(NodeId from, int64_t ahead_ms, int64_t wall_ahead_ms = 0) {
    clock_->OnReport(from, {.wall_ms = true_.WallMs() + wall_ahead_ms,
                            .agreed_ms = true_.WallMs() + ahead_ms,
                            .echo_ms = own_.MonotonicMs(),
                            .is_confirmed = true});
  }

  node_test::World world_{1};
  node_test::SimClock true_{&world_, 0};
  node_test::SimClock own_{&world_, 0};
  NodeId leader_{1};
  std::optional<ClusterClock> clock_;
};

TEST_F(ClusterClockTest, FollowsAMajorityInBothDirections) {
  for (const int64_t time : {kAhead, kBehind, int64_t{0}}) EXPECT_EQ(TimeOf({time}), time);
  for (const int64_t time : {kAhead, kBehind, int64_t{0}})
    EXPECT_EQ(TimeOf({kAhead, time, time}), time);
}

TEST_F(ClusterClockTest, AMinorityOfWrongClocksHasNoEffect) {
  for (const int64_t wrong : {kAhead, kBehind}) {
    EXPECT_EQ(TimeAfterStart({wrong, 0, 0}), 0);
    EXPECT_EQ(TimeAfterStart({0, wrong, 0}), 0);
    EXPECT_EQ(TimeAfterStart({0, 0, wrong, 0}), 0);
    EXPECT_EQ(TimeAfterStart({wrong, 0, wrong, 0, 0}), 0);
    EXPECT_EQ(TimeAfterStart({wrong, 0, kSilent, 0, 0}), 0);
  }
}

TEST_F(ClusterClockTest, TheAgreedTimeGoesOnWhileVotersAreSilent) {
  for (const int64_t wrong : {kAhead, kBehind}) {
    EXPECT_EQ(TimeOf({wrong, 0, 0}), 0);
    Wait(kSilenceMs + 1);
    EXPECT_EQ(clock_->WallMsOf(NodeId(2)), std::nullopt);
    EXPECT_EQ(TimeOf({wrong, kSilent, kSilent}), 0);
    EXPECT_EQ(TimeOf({wrong, 0, kSilent}), 0);
    EXPECT_EQ(TimeOf({0, wrong, kSilent}), 0);
  }
}

TEST_F(ClusterClockTest, LateMessagesDoNotMakeTheTimeEarly) {
  EXPECT_EQ(TimeOf({0, 0, 0}, 30), 0);
  EXPECT_EQ(TimeOf({0, 0, 0}), 0);
  for (const int64_t own : {kAhead, kBehind, int64_t{0}, int64_t{-20'000}}) {
    EXPECT_EQ(TimeOf({own, 0, 0}, 20'000), 0);
  }
}

// A new leader has received the clocks of the voters that elected it, and all wrong ones may be
// among them.
TEST_F(ClusterClockTest, AfterAStartOfAllMembersTheTimeIsNeitherAheadNorBeforeTheLog) {
  EXPECT_EQ(TimeAfterStart({kAhead, 0}), 0);
  EXPECT_EQ(TimeAfterStart({0, kAhead, kSilent}), 0);
  EXPECT_EQ(TimeAfterStart({kAhead, kAhead, 0, kSilent, kSilent}), 0);
  EXPECT_EQ(TimeAfterStart({0, kBehind, kSilent}), 0);
  EXPECT_EQ(TimeAfterStart({kAhead, kBehind, 0, kSilent, kSilent}), 0);
  EXPECT_EQ(TimeAfterStart({0, -2 * kDowntimeMs, kSilent}), -kDowntimeMs);
}

TEST_F(ClusterClockTest, AMemberThatHasRestartedTakesTheAgreedTimeFromAnother) {
  HearAgreedTime(NodeId(2), 0);
  EXPECT_EQ(TimeOf({kBehind, 0, kSilent}), 0);
}

TEST_F(ClusterClockTest, ASlowTimeIsNotConfirmedUntilAMajorityHasCorrectedIt) {
  EXPECT_EQ(TimeAfterStart({0, -30'000, kSilent}), -30'000);
  EXPECT_FALSE(clock_->is_confirmed());
  EXPECT_EQ(TimeOf({0, -30'000, 0}), 0);
  EXPECT_TRUE(clock_->ReportFor(NodeId(2)).is_confirmed);
  Wait(kSilenceMs + 1);
  EXPECT_EQ(TimeOf({0, kAhead, kSilent}), 0);
  EXPECT_TRUE(clock_->is_confirmed());
}

TEST_F(ClusterClockTest, TheTimeIsConfirmedWheneverAllVotersReply) {
  for (const Clocks& clocks : {Clocks{kAhead, 0}, {kAhead, 0, kBehind}, {kAhead, kAhead, 0, 0}}) {
    EXPECT_EQ(TimeAfterStart(clocks), 0);
    EXPECT_TRUE(clock_->is_confirmed());
  }
}

TEST_F(ClusterClockTest, LateMessagesDoNotConfirmTheTime) {
  EXPECT_EQ(TimeOf({0, 0, 0}, 20'000), -20'000);
  EXPECT_FALSE(clock_->is_confirmed());
}

TEST_F(ClusterClockTest, TheConfirmedTimeOfAnotherMemberReplacesASlowOne) {
  EXPECT_EQ(TimeAfterStart({-30'000, 0, kSilent}), -30'000);
  HearAgreedTime(NodeId(2), 0);
  EXPECT_EQ(Read(raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)})), 0);
  EXPECT_TRUE(clock_->is_confirmed());
}

// After a suspension of member 1, both clocks of member 2 are ahead of its own. Member 3 is down.
class DisputedTimeTest : public ClusterClockTest {
 protected:
  DisputedTimeTest() {
    EXPECT_EQ(TimeOf({0, 0, 0}), 0);
    HearAgreedTime(NodeId(3), 0);
    Wait(kSilenceMs + 1);
    for (int i = 0; i < 2; ++i) {
      HearAgreedTime(NodeId(2), kDowntimeMs, kDowntimeMs);
      EXPECT_FALSE(clock_->ReportFor(NodeId(2)).is_confirmed) << "member 2 must keep its time";
      EXPECT_EQ(Read(voters_), 0) << "one member must not move the time";
      EXPECT_FALSE(clock_->is_confirmed());
      Wait(1);  // later replies answer a heartbeat that was sent after the dispute began
    }
  }

  const raft::Config voters_ = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
};

TEST_F(DisputedTimeTest, IsCorrectedWithTheWallClockOfTheSuspendedMember) {
  EXPECT_EQ(TimeOf({kDowntimeMs, kDowntimeMs, kSilent}), kDowntimeMs);
  EXPECT_TRUE(clock_->is_confirmed());
}

TEST_F(DisputedTimeTest, IsConfirmedIfTheThirdVoterShowsThatTheOtherClockHasJumped) {
  EXPECT_EQ(TimeOf({0, kDowntimeMs, 0}), 0);
  EXPECT_TRUE(clock_->is_confirmed());
}

TEST_F(DisputedTimeTest, IsNotDisputedAgainUntilTheOtherClockGainsMore) {
  HearAgreedTime(NodeId(3), 0);
  EXPECT_EQ(Read(voters_), 0);
  HearAgreedTime(NodeId(2), kDowntimeMs + 1'000, kDowntimeMs);
  EXPECT_TRUE(clock_->is_confirmed());
  HearAgreedTime(NodeId(2), 0);
  HearAgreedTime(NodeId(2), 3'000, 3'000);
  EXPECT_FALSE(clock_->is_confirmed());
}

TEST_F(DisputedTimeTest, ALeadThatMayBeRightStillCountsAfterIt) {
  HearAgreedTime(NodeId(2), 1'900, 1'900);
  Read(voters_);
  ASSERT_TRUE(clock_->is_confirmed());
  HearAgreedTime(NodeId(2), 3'700, 3'700);
  EXPECT_FALSE(clock_->is_confirmed());
}

TEST_F(DisputedTimeTest, IsReplacedByTheTimeOfANewLeader) {
  leader_ = NodeId(2);
  EXPECT_EQ(Read(raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)})),
            kDowntimeMs);
  EXPECT_TRUE(clock_->is_confirmed());
}

// A suspension stops the monotonic clock too, so the last reports of a voter still look recent.
TEST_F(ClusterClockTest, AVoterThatHasFailedDuringASuspensionConfirmsNothing) {
  const raft::Config voters = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  EXPECT_EQ(TimeOf({0, 0, 0}), 0);
  HearAgreedTime(NodeId(2), kDowntimeMs, kDowntimeMs);
  EXPECT_EQ(Read(voters), 0);
  EXPECT_FALSE(clock_->is_confirmed());
  HearAgreedTime(NodeId(3), 0);  // a reply that has waited in the socket
  EXPECT_EQ(Read(voters), 0);
  EXPECT_FALSE(clock_->is_confirmed());
}

TEST_F(ClusterClockTest, OneOfTwoVotersDoesNotSettleADisputeAlone) {
  EXPECT_EQ(TimeOf({0, 0}), 0);
  HearAgreedTime(NodeId(2), kDowntimeMs, kDowntimeMs);
  EXPECT_EQ(Read(raft::Config::OfVoters({NodeId(1), NodeId(2)})), 0);
  EXPECT_FALSE(clock_->is_confirmed());
}

TEST_F(ClusterClockTest, AFollowerKeepsItsTimeOverAShortSuspensionOfTheLeaderButFollowsADrift) {
  const raft::Config voters = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  EXPECT_EQ(TimeOf({0, 0, 0}), 0);
  leader_ = NodeId(2);
  HearAgreedTime(leader_, -1'500, -1'500);
  EXPECT_EQ(Read(voters), 0);
  Wait(1'500'000);
  HearAgreedTime(leader_, -1'500, -1'500);
  EXPECT_EQ(Read(voters), -1'500);
}

TEST_F(ClusterClockTest, AWrongWallClockAloneDoesNotDisputeTheTime) {
  EXPECT_EQ(TimeOf({0, 0, 0}), 0);
  Wait(kSilenceMs + 1);
  HearAgreedTime(NodeId(2), 0, kAhead);
  EXPECT_TRUE(clock_->is_confirmed());
}

TEST_F(ClusterClockTest, AFollowerTakesTheTimeOfItsLeader) {
  leader_ = NodeId(2);
  for (const int64_t time : {kAhead, int64_t{0}}) {
    HearAgreedTime(leader_, time);
    EXPECT_EQ(TimeOf({kBehind, kSilent, kSilent, kSilent, kSilent}), time);
  }
}

TEST_F(ClusterClockTest, IgnoresTheClocksOfLearners) {
  EXPECT_EQ(TimeOf({0, kBehind, kBehind}), kBehind);
  EXPECT_EQ(Read(raft::Config::OfMembers({{.id = NodeId(1), .votes = true},
                                          {.id = NodeId(2), .learns = true},
                                          {.id = NodeId(3), .learns = true}})),
            0);
}

}  // namespace
}  // namespace keel::node
