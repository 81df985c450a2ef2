#include "server/storage/auto_compaction.h"

#include <gtest/gtest.h>

#include <string>

#include "kv/snapshot/snapshot_installer.h"
#include "tests/support/kv/store_world.h"

namespace keel::server {
namespace {

class PlanCompactionTest : public testing::Test {
 protected:
  static constexpr uint64_t kMinuteMs = 60'000;
  static constexpr HistoryRetention kAuto{.mode = CompactionMode::kAuto, .size_bytes = 100'000};

  // Each of these revisions adds 1,000 bytes to the history, and comes after the pause.
  void Write(int count, uint64_t pause_ms) {
    for (int i = 0; i < count; ++i) {
      world_.now_ms += pause_ms;
      world_.Put("k", std::string(1'000 - kv::ChangeBytes("k", 0), 'v'));
    }
  }
  CompactionPlan Plan(const HistoryRetention& retention, uint64_t idle_ms = 0) {
    const auto view = world_.store().view();
    return PlanCompaction(retention, *view, view->clock().elapsed_ms + idle_ms).value();
  }

  kv::StoreWorld world_;
};

TEST_F(PlanCompactionTest, ALargeHistoryLosesItsOlderHalfOnceEvenIfItIsKept) {
  world_.Apply(kv::KeepHistoryOp{.prefix = "k", .versions = 1'000});
  Write(100, 10 * kMinuteMs);
  EXPECT_EQ(Plan(kAuto).target, Revision());
  EXPECT_FALSE(Plan(kAuto).awaits_age);
  Write(2, 10 * kMinuteMs);
  world_.Restart();
  EXPECT_EQ(Plan(kAuto).target, Revision(53));
  // No compactor runs, so the store frees nothing.
  world_.Apply(kv::CompactOp{Revision(53)});
  Write(49, 10 * kMinuteMs);
  EXPECT_EQ(Plan(kAuto, 1'000 * kMinuteMs).target, Revision());
  Write(1, 10 * kMinuteMs);
  EXPECT_EQ(Plan(kAuto).target, Revision(103));
}

TEST_F(PlanCompactionTest, TheLastHourStaysHoweverLargeItIs) {
  Write(300, 1'000);
  EXPECT_EQ(Plan(kAuto).target, Revision());
  EXPECT_TRUE(Plan(kAuto).awaits_age);
  EXPECT_EQ(Plan(kAuto, 56 * kMinuteMs).target, Revision(61));
  EXPECT_EQ(Plan(kAuto, 600 * kMinuteMs).target, Revision(152));
}

TEST_F(PlanCompactionTest, OneHugeDeletionCountsAsHistory) {
  world_.Put("huge", std::string(200'000, 'v'));
  world_.Apply(kv::CompactOp{Revision(2)});
  EXPECT_FALSE(Plan(kAuto).awaits_age);
  world_.Apply(kv::DeleteRangeOp{.keys = {.begin = "huge"}});
  Write(5, 1);
  EXPECT_EQ(Plan(kAuto, 61 * kMinuteMs).target, Revision(3));
}

TEST_F(PlanCompactionTest, AgesOutlastRestartsAndIgnoreJumpsOfTheClock) {
  const HistoryRetention minute{.age_ms = kMinuteMs};
  EXPECT_FALSE(Plan(minute).awaits_age);
  Write(5, 10'000);
  world_.Restart();
  world_.term = Term(2);
  world_.ahead_ms = 1'000 * kMinuteMs;
  Write(3, 10'000);
  EXPECT_EQ(Plan(minute).target, Revision(2));
  EXPECT_EQ(Plan(minute, kMinuteMs - 1).target, Revision(8));
  EXPECT_EQ(Plan(minute, kMinuteMs).target, Revision(9));
  world_.Apply(kv::CompactOp{Revision(9)});
  EXPECT_FALSE(Plan(minute).awaits_age);
}

TEST_F(PlanCompactionTest, AJumpOfTheRevisionDoesNotAgeTheRevisionsBeforeIt) {
  const HistoryRetention minute{.age_ms = kMinuteMs};
  Write(10, 10'000);
  ASSERT_TRUE(kv::MakeRestored(&world_.engine(), {.mark_compacted = false}).ok());
  world_.Restart();
  EXPECT_EQ(Plan(minute).target, Revision(5));
  Write(1, 0);
  EXPECT_EQ(Plan(minute).target, Revision(5));
}

TEST_F(PlanCompactionTest, RevisionModeKeepsANumberOfRevisions) {
  const HistoryRetention hundred{.mode = CompactionMode::kRevision, .revisions = 100};
  Write(99, 1);
  EXPECT_EQ(Plan(hundred).target, Revision());
  Write(50, 1);
  EXPECT_EQ(Plan(hundred).target, Revision(50));
  world_.Apply(kv::CompactOp{Revision(50)});
  EXPECT_EQ(Plan(hundred).target, Revision());
}

TEST(HistoryRetention, ZeroDisablesCompaction) {
  EXPECT_EQ(HistoryRetention().PeriodMs(), 0u);
  EXPECT_EQ(HistoryRetention{.mode = CompactionMode::kRevision}.PeriodMs(), 0u);
}

}  // namespace
}  // namespace keel::server
