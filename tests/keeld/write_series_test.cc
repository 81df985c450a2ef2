#include "server/write_series.h"

#include <gtest/gtest.h>

#include <cmath>

#include "base/prng.h"

namespace keel::server {
namespace {

class WriteSeriesTest : public testing::Test {
 protected:
  // Makes this many writes, and returns how many of them belonged to a series.
  int Write(int count, uint64_t pause_us, size_t entries = 1) {
    int in_series = 0;
    for (int i = 0; i < count; ++i) {
      series_.OnWriteBegins(entries, now_us_ += pause_us);
      series_.OnSynced(now_us_ += 300);
      in_series += series_.is_running();
    }
    return in_series;
  }

  WriteSeries series_;
  uint64_t now_us_ = 0;
};

TEST_F(WriteSeriesTest, BeginsAfterAFewWritesAndSurvivesAnInterruption) {
  EXPECT_EQ(Write(100, 200), 96);
  EXPECT_EQ(Write(1, 5'000), 1);
  EXPECT_EQ(Write(10, 200), 10);
  EXPECT_EQ(Write(100, 5'000), 3);
}

TEST_F(WriteSeriesTest, BatchesAndOverlappingWritesAreNoSeries) {
  EXPECT_EQ(Write(100, 200, 2), 0);
  for (int i = 0; i < 100; ++i) series_.OnWriteBegins(1, now_us_ += 100);
  EXPECT_FALSE(series_.is_running());
}

TEST_F(WriteSeriesTest, AWriteEveryMillisecondIsNoSeries) { EXPECT_EQ(Write(100, 700), 0); }

TEST_F(WriteSeriesTest, IndependentClientsAreRarelyTakenForASeries) {
  Prng prng(1);
  int in_series = 0;
  for (int i = 0; i < 10'000; ++i) {
    // A thousand writes a second arrive at random times.
    const double share = static_cast<double>(1 + prng.Below(1'000)) / 1'000;
    in_series += Write(1, static_cast<uint64_t>(-1'000 * std::log(share)));
  }
  EXPECT_LT(in_series, 2'000);
}

}  // namespace
}  // namespace keel::server
