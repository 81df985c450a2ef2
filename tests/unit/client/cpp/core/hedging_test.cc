// Tests the delay after which a reply is late, and the budget for hedged requests.
#include "client/cpp/core/hedging.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace keel {
namespace {

class HedgingTest : public testing::Test {
 protected:
  using Kind = Hedging::Kind;

  // Lets `count` requests follow each other.
  void Reply(Kind kind, uint64_t latency_ms, int count) {
    for (int i = 0; i < count; ++i) {
      hedging_.OnReply(kind, {.sent_us = now_us_, .received_us = now_us_ + latency_ms * 1000});
      now_us_ += latency_ms * 1000;
    }
  }
  [[nodiscard]] uint64_t DelayMs(Kind kind) const { return hedging_.DelayUs(kind) / 1000; }
  uint64_t SpendAll() {
    uint64_t spent = 0;
    for (; hedging_.HasBudget(); ++spent) hedging_.Spend();
    return spent;
  }

  Hedging hedging_{{.delay_us_min = 50'000, .percent = 10}};
  uint64_t now_us_ = 1;
};

TEST_F(HedgingTest, QuickRepliesLeaveTheDelayAtItsMinimum) {
  EXPECT_EQ(DelayMs(Kind::kRead), 50U);
  Reply(Kind::kRead, 1, 100);
  EXPECT_EQ(DelayMs(Kind::kRead), 50U);
  EXPECT_EQ(DelayMs(Kind::kLogin), 250U);
}

TEST_F(HedgingTest, TheTimeForUploadsRisesAtOnceAndFallsByHalves) {
  EXPECT_EQ(hedging_.UploadUs(0), 0U);
  EXPECT_EQ(hedging_.UploadUs(100'000), 800'000U);
  EXPECT_EQ(hedging_.UploadUs(100'000'000), 5'000'000U);
  hedging_.OnUpload(100'000, {.received_us = 1'000});
  EXPECT_EQ(hedging_.UploadUs(100'000), 400'000U);
  for (int i = 0; i < 10; ++i) hedging_.OnUpload(100'000, {.received_us = 1'000});
  EXPECT_EQ(hedging_.UploadUs(100'000), 2'000U);
  hedging_.OnUpload(100'000, {.received_us = 1'000'000});
  EXPECT_EQ(hedging_.UploadUs(100'000), 2'000'000U);
}

TEST_F(HedgingTest, TheDelayFollowsTheLatencyOfItsOwnKind) {
  Reply(Kind::kWrite, 400, 6);
  EXPECT_GT(DelayMs(Kind::kWrite), 400U);
  Reply(Kind::kWrite, 400, 100);
  EXPECT_NEAR(static_cast<double>(DelayMs(Kind::kWrite)), 800, 5);
  EXPECT_EQ(DelayMs(Kind::kRead), 50U);
  Reply(Kind::kWrite, 1, 50);
  EXPECT_EQ(DelayMs(Kind::kWrite), 50U);
}

TEST_F(HedgingTest, AnUnsteadyLatencyLengthensTheDelay) {
  for (int i = 0; i < 50; ++i) {
    Reply(Kind::kRead, 10, 1);
    Reply(Kind::kRead, 190, 1);
  }
  EXPECT_GT(DelayMs(Kind::kRead), 350U);
}

TEST_F(HedgingTest, RequestsThatWaitedForOneElectionHardlyCount) {
  Reply(Kind::kWrite, 1, 100);
  for (uint64_t i = 0; i < 500; ++i) {
    hedging_.OnReply(Kind::kWrite, {.sent_us = now_us_ + i, .received_us = now_us_ + 5'000'000});
  }
  EXPECT_LT(DelayMs(Kind::kWrite), 100U);
}

TEST_F(HedgingTest, AProbeGetsAsMuchTimeAsRecentWrites) {
  Reply(Kind::kWrite, 200, 100);
  EXPECT_EQ(hedging_.ProbeDelayUs(now_us_), hedging_.DelayUs(Kind::kWrite));
  EXPECT_EQ(hedging_.ProbeDelayUs(now_us_ + 2'000'000), 50'000U);
}

TEST_F(HedgingTest, TenRepliesPayForOneHedgeAndLittleIsSaved) {
  EXPECT_EQ(SpendAll(), Hedging::kBurst);
  Reply(Kind::kRead, 1, 9);
  EXPECT_EQ(SpendAll(), 0U);
  Reply(Kind::kWrite, 1, 1);
  EXPECT_EQ(SpendAll(), 1U);
  Reply(Kind::kRead, 1, 100'000);
  EXPECT_EQ(SpendAll(), Hedging::kBurst);
}

TEST_F(HedgingTest, ZeroPercentAllowsNoHedge) {
  Hedging never({.delay_us_min = 50'000, .percent = 0});
  never.OnReply(Kind::kRead, {.sent_us = 1, .received_us = 2});
  EXPECT_FALSE(never.HasBudget());
}

}  // namespace
}  // namespace keel
