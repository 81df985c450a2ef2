// Tests that every linearizable read at a node gets exactly one outcome.
#include "server/node/linearizable_reads.h"

#include <gtest/gtest.h>

namespace keel::node {
namespace {

constexpr NodeId kSelfInReads{1};
constexpr raft::BootId kBoot{1};

class ReadsTest : public testing::Test {
 protected:
  std::optional<raft::ReadId> RequestIndex(uint64_t now_ms) {
    return reads_.Add(
        [this](const ReadOutcome& outcome, const ReadTimes&) { outcomes_.push_back(outcome); },
        now_ms);
  }
  [[nodiscard]] bool WasRefused(raft::ReadRefusal reason) const {
    const auto* refusal = std::get_if<raft::ReadRefusal>(&outcomes_.at(0));
    return refusal != nullptr && *refusal == reason;
  }

  LinearizableReads reads_{{.self = kSelfInReads, .boot = kBoot, .timeout_ms = 1'000}};
  std::vector<ReadOutcome> outcomes_;
};

// Found by keel-sim-node, seed 11: a member that was removed and does not know it never reaches the
// index that its read needs.
TEST_F(ReadsTest, AReadThatNeverReachesItsIndexTimesOut) {
  const auto id = RequestIndex(10'000);
  ASSERT_TRUE(id.has_value());
  reads_.OnReady({.id = *id, .index = Index(7)}, 10'050);
  reads_.Expire(10'900);
  EXPECT_TRUE(outcomes_.empty());
  reads_.Expire(11'500);
  ASSERT_EQ(outcomes_.size(), 1u);
  EXPECT_TRUE(WasRefused(raft::ReadRefusal::kTimedOut));
  EXPECT_EQ(reads_.size(), 0u);
}

TEST_F(ReadsTest, AReadThatTheCoreNeverAnswersTimesOut) {
  const auto id = RequestIndex(10'000);
  ASSERT_TRUE(id.has_value());
  reads_.Expire(11'500);
  ASSERT_EQ(outcomes_.size(), 1u);
  EXPECT_TRUE(WasRefused(raft::ReadRefusal::kTimedOut));
  reads_.OnReady({.id = *id, .index = Index(7)}, 11'600);  // too late, so it has no effect
  EXPECT_EQ(reads_.size(), 0u);
}

// Found by keel-sim-node, seed 1: a retry got its number when it was refused, so it reached the
// core after reads with higher numbers.
TEST_F(ReadsTest, ARetryGetsItsNumberWhenItIsSent) {
  const auto first = RequestIndex(10'000);
  ASSERT_TRUE(first.has_value());
  EXPECT_TRUE(reads_.OnRefused({.id = *first, .reason = raft::ReadRefusal::kNoLeader}, 10'010));
  const auto second = RequestIndex(10'020);
  ASSERT_TRUE(second.has_value());
  const std::vector<raft::ReadId> again = reads_.RetryRefused();
  ASSERT_EQ(again.size(), 1u);
  EXPECT_GT(again[0].sequence, second->sequence);
  EXPECT_TRUE(outcomes_.empty());
}

TEST_F(ReadsTest, CountsSlowReads) {
  const auto quick = RequestIndex(10'000);
  const auto slow = RequestIndex(10'000);
  ASSERT_TRUE(quick.has_value() && slow.has_value());
  reads_.OnReady({.id = *quick, .index = Index(7)}, 10'499);
  EXPECT_EQ(reads_.slow_count(), 0u);
  reads_.OnReady({.id = *slow, .index = Index(7)}, 10'500);
  EXPECT_EQ(reads_.slow_count(), 1u);
  RequestIndex(10'000);
  reads_.Expire(11'500);
  EXPECT_EQ(reads_.slow_count(), 2u);
  EXPECT_EQ(reads_.failed_count(), 1u);
  EXPECT_EQ(outcomes_.size(), 3u);
}

TEST_F(ReadsTest, AStopAlsoRefusesReadsThatWaitForARetry) {
  const auto id = RequestIndex(10'000);
  ASSERT_TRUE(id.has_value());
  EXPECT_TRUE(reads_.OnRefused({.id = *id, .reason = raft::ReadRefusal::kNoLeader}, 10'010));
  reads_.Shutdown();
  ASSERT_EQ(outcomes_.size(), 1u);
  EXPECT_TRUE(reads_.RetryRefused().empty());
}

}  // namespace
}  // namespace keel::node
