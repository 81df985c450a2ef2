#include "raft/failure_detector.h"

#include <gtest/gtest.h>

namespace keel::raft {
namespace {

class FailureDetectorTest : public testing::Test {
 protected:
  static constexpr NodeId kLeader{1};

  FailureDetectorTest() { Hear(); }

  // Lets time pass with a tick whenever the detector asks for one, and suspects when it is due.
  void Wait(DurationMs duration_ms) {
    const Instant end = now_ + duration_ms;
    while (now_ < end) {
      const Instant wake = detector_.NextWake();
      now_ = wake.IsNone() ? end : std::min(wake, end);
      EXPECT_FALSE(detector_.AdvanceTo(now_));
      if (detector_.IsOverdue()) detector_.Suspect();
    }
  }
  bool Pause(DurationMs duration_ms) { return detector_.AdvanceTo(now_ = now_ + duration_ms); }
  bool Hear(HeartbeatRequest heartbeat = {}, NodeId from = kLeader, Term term = Term(1)) {
    (void)detector_.AdvanceTo(now_);
    return detector_.OnLeaderMessage({.from = from, .term = term, .body = heartbeat});
  }
  void HearEvery(DurationMs gap_ms, int times) {
    for (int i = 0; i < times; ++i) {
      Wait(gap_ms);
      Hear();
    }
  }
  DurationMs WaitForSuspicion() {
    const Instant begin = now_;
    while (!detector_.suspects() && now_ < begin + 5'000) Wait(1);
    return now_ - begin;
  }
  void HearOldLeaderAgain() {
    detector_.StopWatching();
    detector_.OnAnyMessage({.from = kLeader, .term = Term(2), .body = HeartbeatReply{}});
  }

  Instant now_{1'000};
  FailureDetector detector_{{.suspicion_ms_min = 250}};
};

TEST_F(FailureDetectorTest, SuspectsAfterTheShortestTimeOnAQuietNetwork) {
  HearEvery(100, 50);
  EXPECT_EQ(WaitForSuspicion(), 250u);
  Hear();
  EXPECT_FALSE(detector_.suspects());
}

TEST_F(FailureDetectorTest, WaitsTwiceTheLongestRecentGap) {
  HearEvery(220, 1);
  HearEvery(100, 140);
  EXPECT_EQ(detector_.TimeoutMs(), 440u);
  HearEvery(100, 170);
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
  HearEvery(900, 1);
  EXPECT_EQ(WaitForSuspicion(), 1'000u) << "the election timeout is the limit";
}

TEST_F(FailureDetectorTest, OutagesAndElectionsAreNoGaps) {
  HearEvery(3'000, 1);
  Wait(400);
  Hear({}, NodeId(2), Term(2));
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
}

TEST_F(FailureDetectorTest, APauseOfAnyLengthLeavesTimeToReadTheLeadersMessages) {
  for (DurationMs pause_ms = 1; pause_ms < 3'000; pause_ms += 7) {
    Pause(pause_ms);
    EXPECT_FALSE(detector_.IsOverdue()) << pause_ms;
    Wait(30);
    EXPECT_FALSE(detector_.suspects()) << pause_ms;
    Hear();
  }
}

TEST_F(FailureDetectorTest, APauseIsNoGap) {
  EXPECT_TRUE(Pause(700));
  Hear();
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
}

TEST_F(FailureDetectorTest, TicksThatAreAlwaysLateStillEndInASuspicion) {
  int ticks = 0;
  for (; ticks < 100 && !detector_.IsOverdue(); ++ticks) Pause(detector_.NextWake() - now_ + 60);
  EXPECT_LE(ticks, 3);
}

TEST_F(FailureDetectorTest, ALeaderThatGetsNoRepliesCountsAsSilent) {
  for (int i = 0; i < 3; ++i) {
    Wait(100);
    EXPECT_FALSE(Hear({.is_unanswered = true}));
    EXPECT_FALSE(
        detector_.OnLeaderMessage({.from = kLeader, .term = Term(1), .body = AppendRequest{}}));
  }
  EXPECT_TRUE(detector_.suspects());
  EXPECT_TRUE(Hear());
  EXPECT_FALSE(detector_.suspects());
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
}

TEST_F(FailureDetectorTest, AFalseAlarmBringsPatienceForAQuarterOfAnHour) {
  Wait(600);
  HearOldLeaderAgain();
  EXPECT_EQ(detector_.PatienceMs(), 700u);
  Wait(14 * 60'000);
  EXPECT_EQ(detector_.TimeoutMs(), 700u);
  Wait(60'000);
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
}

TEST_F(FailureDetectorTest, OnlyEverySecondReturnRightAfterTheElectionCounts) {
  for (const DurationMs patience_ms : {0, 290}) {
    Hear({}, NodeId(2));
    Hear();
    Wait(280);
    HearOldLeaderAgain();
    EXPECT_EQ(detector_.PatienceMs(), patience_ms);
  }
}

TEST_F(FailureDetectorTest, ALongOutageOrARestartIsNoFalseAlarm) {
  Wait(1'000);
  HearOldLeaderAgain();
  Hear();
  detector_.Suspect();  // its process has ended
  Wait(600);
  HearOldLeaderAgain();
  EXPECT_EQ(detector_.PatienceMs(), 0u);
}

TEST_F(FailureDetectorTest, AFollowerIsAsPatientAsItsLeader) {
  Hear({.patience_ms = 700});
  EXPECT_EQ(detector_.TimeoutMs(), 700u);
  Hear({.patience_ms = UINT64_MAX});
  EXPECT_EQ(detector_.TimeoutMs(), 1'000u);
  Hear();
  EXPECT_EQ(detector_.TimeoutMs(), 250u);
}

TEST_F(FailureDetectorTest, APatientMemberForgetsNoGap) {
  for (int i = 0; i < 1'000; ++i) {
    Wait(i == 1 ? 350 : 100);
    Hear({.patience_ms = 400});
  }
  EXPECT_EQ(detector_.TimeoutMs(), 700u);
}

TEST_F(FailureDetectorTest, TheStepsOfAnElectionGetLongerUntilItEnds) {
  EXPECT_EQ(detector_.ElectionTimeoutMs(), 250u);
  Wait(600);
  EXPECT_EQ(detector_.ElectionTimeoutMs(), 600u);
  Wait(600);
  EXPECT_EQ(detector_.ElectionTimeoutMs(), 1'000u);
}

}  // namespace
}  // namespace keel::raft
