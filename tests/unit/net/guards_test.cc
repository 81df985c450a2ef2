// Tests of the classes that depend only on time: token bucket, flood guard and keepalive.
#include <gtest/gtest.h>

#include "net/http2/flood_guard.h"
#include "net/http2/keepalive.h"
#include "net/token_bucket.h"

namespace keel::net {
namespace {

TEST(TokenBucket, AllowsABurstAndThenTheRate) {
  TokenBucket bucket({.burst = 3, .per_second = 2});
  uint64_t now_us = 77'000'000;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(bucket.Take(now_us));
  EXPECT_FALSE(bucket.Take(now_us));
  EXPECT_FALSE(bucket.Take(now_us + 499'999));
  EXPECT_TRUE(bucket.Take(now_us + 500'000));
  EXPECT_FALSE(bucket.Take(now_us + 500'000));
  now_us += 1'000'000'000'000;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(bucket.Take(now_us));
  EXPECT_FALSE(bucket.Take(now_us));
}

TEST(TokenBucket, GivesNoTokensWhenTimeGoesBack) {
  TokenBucket bucket({.burst = 1, .per_second = 1});
  EXPECT_TRUE(bucket.Take(10'000'000));
  EXPECT_FALSE(bucket.Take(5'000'000));
  EXPECT_FALSE(bucket.Take(10'900'000));
  EXPECT_TRUE(bucket.Take(11'000'000));
}

TEST(FloodGuard, AllowsTwoEarlyPingsAndResetsAfterWork) {
  FloodGuard guard({});
  EXPECT_EQ(guard.OnPing(1), nullptr);
  EXPECT_EQ(guard.OnPing(2), nullptr);
  EXPECT_EQ(guard.OnPing(3), nullptr);
  guard.OnWorkSent();
  EXPECT_EQ(guard.OnPing(4), nullptr);
  EXPECT_EQ(guard.OnPing(5), nullptr);
  EXPECT_STREQ(guard.OnPing(6), "too_many_pings");
}

TEST(FloodGuard, SavesUpAtMostOneFreeResetForEachStream) {
  FloodGuard guard({.streams_max = 2, .resets = {.burst = 2, .per_second = 1}});
  for (int i = 0; i < 10; ++i) guard.AllowReset();
  for (int i = 0; i < 4; ++i) EXPECT_EQ(guard.OnReset(1), nullptr);
  EXPECT_EQ(guard.wasteful_frames(), 2u);
  EXPECT_STREQ(guard.OnReset(1), "too_many_resets");
}

TEST(Keepalive, PingsAfterSilenceThenGivesUp) {
  Keepalive keepalive({.interval_us = 100, .timeout_us = 10}, 1000);
  EXPECT_EQ(keepalive.NextWakeUs(), 1100u);
  EXPECT_EQ(keepalive.OnTime(1099), Keepalive::Action::kNone);
  EXPECT_EQ(keepalive.OnTime(1100), Keepalive::Action::kPing);
  EXPECT_EQ(keepalive.NextWakeUs(), 1110u);
  EXPECT_EQ(keepalive.OnTime(1105), Keepalive::Action::kNone);
  keepalive.OnReceived(1106);
  EXPECT_EQ(keepalive.NextWakeUs(), 1206u);
  EXPECT_EQ(keepalive.OnTime(1206), Keepalive::Action::kPing);
  EXPECT_EQ(keepalive.OnTime(1216), Keepalive::Action::kGiveUp);
}

TEST(Keepalive, NeverPingsWithoutAnInterval) {
  Keepalive keepalive({.interval_us = 0, .timeout_us = 10}, 1000);
  EXPECT_EQ(keepalive.NextWakeUs(), UINT64_MAX);
  EXPECT_EQ(keepalive.OnTime(1'000'000'000), Keepalive::Action::kNone);
}

}  // namespace
}  // namespace keel::net
