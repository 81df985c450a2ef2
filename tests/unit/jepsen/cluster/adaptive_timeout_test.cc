#include "jepsen/cluster/adaptive_timeout.h"

#include <gtest/gtest.h>

namespace keel::jepsen {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;

TEST(AdaptiveTimeout, ExpiresWhenTheTimeHasPassed) {
  AdaptiveTimeout timeout(seconds(60));
  for (int i = 0; i < 59; i++) timeout.Count(seconds(1));
  EXPECT_FALSE(timeout.IsOver());
  timeout.Count(seconds(1));
  EXPECT_TRUE(timeout.IsOver());
}

TEST(AdaptiveTimeout, LongPauseCountsAsATwentiethOfTheTimeout) {
  AdaptiveTimeout timeout(seconds(60));
  for (int i = 0; i < 19; i++) timeout.Count(hours(1));
  EXPECT_FALSE(timeout.IsOver());
  timeout.Count(hours(1));
  EXPECT_TRUE(timeout.IsOver()) << "twenty long pauses use up the whole timeout";
}

TEST(AdaptiveTimeout, ZeroTimeoutIsOverAtOnce) {
  EXPECT_TRUE(AdaptiveTimeout(milliseconds(0)).IsOver());
}

}  // namespace
}  // namespace keel::jepsen
