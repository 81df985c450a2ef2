#include "server/node/apply/apply_times.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace keel::node_test {
namespace {

TEST(ApplyTimes, EachProposalGetsTheTimeOfTheStepThatCommittedIt) {
  node::ApplyTimes times(/*slow_ms=*/0);
  times.OnCommitted(Index(2), 10);
  times.OnCommitted(Index(5), 20);
  node::AppliedBatch batch{.through = Index(4), .took_us = 1'000'000};
  for (const uint64_t index : {2, 3}) batch.own.push_back({.applied = {.index = Index(index)}});
  EXPECT_FALSE(times.OnApplied(&batch, 30));
  EXPECT_EQ(batch.own[0].applied.times.committed_ms, 10u);
  EXPECT_EQ(batch.own[1].applied.times.committed_ms, 20u);
  EXPECT_EQ(batch.own[1].applied.times.applied_ms, 30u);
}

TEST(ApplyTimes, CountsBatchesFromTheLimitOnAsSlow) {
  node::ApplyTimes times(/*slow_ms=*/100);
  node::AppliedBatch batch{.took_us = 99'999};
  EXPECT_FALSE(times.OnApplied(&batch, 0));
  batch.took_us = 100'000;
  EXPECT_TRUE(times.OnApplied(&batch, 0));
  EXPECT_EQ(times.slow_count(), 1u);
  EXPECT_EQ(times.histogram().sum_us(), 199'999u);
}

}  // namespace
}  // namespace keel::node_test
