// Tests how a member computes the cluster's time from the voters' clocks when some are wrong or
// unknown.
#include "server/node/cluster_clock.h"

#include <gtest/gtest.h>

#include <vector>

namespace keel::node {
namespace {

constexpr uint64_t kTrueMs = 1'700'000'000'000;
constexpr uint64_t kWeekMs = uint64_t{7} * 86'400'000;
constexpr uint64_t kSilenceMs = 3'000;

class ClusterClockTest : public testing::Test {
 protected:
  // Returns the time that member 1 computes if the members 1, 2, … have these wall clocks. For 0 it
  // has not received that member's clock.
  uint64_t TimeOf(const std::vector<uint64_t>& walls_ms) {
    ClusterClock clock({.self = NodeId(1), .silence_ms_max = kSilenceMs});
    std::vector<NodeId> voters;
    for (const uint64_t wall_ms : walls_ms) {
      voters.emplace_back(voters.size() + 1);
      if (wall_ms != 0) clock.Note(voters.back(), wall_ms, 0);
    }
    return clock.TimeMs(raft::Config::OfVoters(voters),
                        {.monotonic_ms = 0, .wall_ms = walls_ms.front()});
  }
};

constexpr uint64_t kAhead = kTrueMs + kWeekMs;
constexpr uint64_t kBehind = kTrueMs - kWeekMs;

TEST_F(ClusterClockTest, ASingleMemberUsesItsOwnClock) { EXPECT_EQ(TimeOf({kTrueMs}), kTrueMs); }

TEST_F(ClusterClockTest, AMinorityOfWrongClocksHasNoEffect) {
  for (const uint64_t wrong : {kAhead, kBehind}) {
    EXPECT_EQ(TimeOf({wrong, kTrueMs, kTrueMs}), kTrueMs);
    EXPECT_EQ(TimeOf({kTrueMs, wrong, kTrueMs}), kTrueMs);
    EXPECT_EQ(TimeOf({kTrueMs, kTrueMs, wrong, kTrueMs}), kTrueMs);
    EXPECT_EQ(TimeOf({wrong, kTrueMs, wrong, kTrueMs, kTrueMs}), kTrueMs);
    EXPECT_EQ(TimeOf({wrong, kTrueMs, 0, kTrueMs, kTrueMs}), kTrueMs);
  }
}

TEST_F(ClusterClockTest, DelayedMessagesDoNotMakeTheTimeEarly) {
  EXPECT_EQ(TimeOf({kTrueMs, kTrueMs - 20, kTrueMs - 30}), kTrueMs);
}

TEST_F(ClusterClockTest, UsesTheEarlierOfTwoClocks) {
  EXPECT_EQ(TimeOf({kAhead, kTrueMs}), kTrueMs);
  EXPECT_EQ(TimeOf({kTrueMs, kAhead, 0}), kTrueMs);
  EXPECT_EQ(TimeOf({kTrueMs, kBehind, 0}), kBehind);
}

// A new leader has received the clocks of the voters that elected it, and both wrong ones may be
// among them.
TEST_F(ClusterClockTest, IsNotAheadWhileTheRightClocksAreUnknown) {
  EXPECT_EQ(TimeOf({kAhead, kAhead, kTrueMs, 0, 0}), kTrueMs);
  EXPECT_EQ(TimeOf({kTrueMs, kAhead, kAhead, 0, kTrueMs}), kTrueMs);
}

TEST_F(ClusterClockTest, UsesItsOwnClockIfOlderVersionsSendNone) {
  EXPECT_EQ(TimeOf({kTrueMs, 0, 0, 0, 0}), kTrueMs);
}

TEST_F(ClusterClockTest, AReceivedClockAdvancesUntilItIsTooOld) {
  const raft::Config config = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  ClusterClock clock({.self = NodeId(1), .silence_ms_max = kSilenceMs});
  clock.Note(NodeId(2), kTrueMs, 50);
  clock.Note(NodeId(3), kTrueMs, 50);
  EXPECT_EQ(clock.TimeMs(config, {.monotonic_ms = 50 + kSilenceMs, .wall_ms = kAhead}),
            kTrueMs + kSilenceMs);
  EXPECT_EQ(clock.WallMsOf(NodeId(2), 51 + kSilenceMs), std::nullopt);
}

TEST_F(ClusterClockTest, LateMessagesDoNotSlowAClockThatHasJustAgreedWithAMajority) {
  const raft::Config config = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  ClusterClock clock({.self = NodeId(1), .silence_ms_max = kSilenceMs});
  // This function reports that the clocks of both peers are five seconds slow, and returns the
  // cluster's time minus the true time.
  const auto error_ms = [&](uint64_t at_ms, uint64_t own_error_ms) {
    for (const uint64_t peer : {2u, 3u}) clock.Note(NodeId(peer), kTrueMs + at_ms - 5'000, at_ms);
    const ClusterClock::Now now{.monotonic_ms = at_ms, .wall_ms = kTrueMs + at_ms + own_error_ms};
    clock.CheckOwnClock(config, now);
    return static_cast<int64_t>(clock.TimeMs(config, now) - kTrueMs - at_ms);
  };
  clock.CheckOwnClock(config, {.monotonic_ms = 0, .wall_ms = kTrueMs});
  EXPECT_EQ(error_ms(0, 0), -5'000) << "the clock has never agreed with another";
  clock.Note(NodeId(2), kTrueMs, 0);
  clock.CheckOwnClock(config, {.monotonic_ms = 0, .wall_ms = kTrueMs});
  EXPECT_EQ(error_ms(9'000, 0), 0);
  EXPECT_EQ(error_ms(9'000, kWeekMs), -5'000) << "the clock has jumped";
  EXPECT_EQ(error_ms(11'000, 0), -5'000) << "the others have disagreed for too long";
}

TEST_F(ClusterClockTest, IgnoresTheClocksOfLearners) {
  const raft::Config config = raft::Config::OfMembers({{.id = NodeId(1), .votes = true},
                                                       {.id = NodeId(2), .learns = true},
                                                       {.id = NodeId(3), .learns = true}});
  ClusterClock clock({.self = NodeId(1), .silence_ms_max = kSilenceMs});
  clock.Note(NodeId(2), kBehind, 0);
  clock.Note(NodeId(3), kBehind, 0);
  EXPECT_EQ(clock.TimeMs(config, {.monotonic_ms = 0, .wall_ms = kTrueMs}), kTrueMs);
}

}  // namespace
}  // namespace keel::node
