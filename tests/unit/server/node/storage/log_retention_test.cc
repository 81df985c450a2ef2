#include "server/node/storage/log_retention.h"

#include <gtest/gtest.h>

#include <vector>

namespace keel::node_test {
namespace {

constexpr Index kLogEnd{1'000};
constexpr uint64_t kPatienceMs = 500;

// Returns the retention of a log of 1,000 entries with 100 bytes each. LogSizes rounds up, so a
// limit of 9,950 bytes keeps the entries after 901.
node::LogRetention RetentionOfLog(uint64_t archive_hold_bytes_max = 0,
                                  uint64_t shrink_bytes_max = UINT64_MAX) {
  return node::LogRetention({.every_ms = 100,
                             .kept_bytes_min = 9'950,
                             .kept_bytes_max = 49'950,
                             .archive_hold_bytes_max = archive_hold_bytes_max,
                             .patience_ms = kPatienceMs,
                             .shrink_bytes_max = shrink_bytes_max},
                            node::LogSizes({.last = kLogEnd, .size_bytes = 100'000}));
}

// Returns the target of a leader whose follower has the entries up to `match`.
Index TargetFor(node::LogRetention* retention, uint64_t match, uint64_t now_ms) {
  const raft::Progress peers[] = {{.id = NodeId(2), .match = Index(match)},
                                  {.id = NodeId(3), .match = kLogEnd}};
  retention->TrackFollowers(peers, kLogEnd, now_ms);
  return retention->Target(kLogEnd);
}

TEST(LogRetention, AFollowerKeepsAllUntilItKnowsWhatTheOthersNeed) {
  node::LogRetention retention = RetentionOfLog();
  EXPECT_EQ(retention.Target(kLogEnd), Index());
  retention.SetNeededAfter(Index(40));
  EXPECT_EQ(retention.Target(kLogEnd), Index(40));
  EXPECT_EQ(retention.Target(Index(30)), Index(30));
  retention.SetNeededAfter(kLogEnd);
  EXPECT_EQ(retention.Target(kLogEnd), Index(901));
}

TEST(LogRetention, DamagedEntriesAreKeptOnlyForTheStateAndTheArchive) {
  node::LogRetention retention = RetentionOfLog(/*archive_hold_bytes_max=*/1'000'000);
  retention.SetNeededAfter(Index(40));
  retention.DropEarly(Index(950));
  retention.TrackArchive(Index(500), 0);
  EXPECT_EQ(retention.Target(kLogEnd), Index(500));
  retention.TrackArchive(kLogEnd, 0);
  EXPECT_EQ(retention.Target(Index(600)), Index(600));
  EXPECT_EQ(retention.Target(kLogEnd), Index(950));
}

TEST(LogRetention, AMemberWithoutProgressHoldsEntriesBackUpToALimit) {
  node::LogRetention retention = RetentionOfLog();
  retention.ForgetFollowers();
  EXPECT_EQ(TargetFor(&retention, 10, 0), Index(10));
  EXPECT_EQ(TargetFor(&retention, 10, kPatienceMs), Index(901));
  EXPECT_EQ(TargetFor(&retention, 600, kPatienceMs), Index(600));
  EXPECT_EQ(TargetFor(&retention, 600, 100 * kPatienceMs), Index(600));
}

TEST(LogRetention, OnlyTheDiskLimitsTheLogOfAMemberThatIsCatchingUp) {
  node::LogRetention retention = RetentionOfLog();
  retention.ForgetFollowers();
  uint64_t now_ms = 0;
  for (int chunk = 0; chunk < 10; ++chunk, now_ms += kPatienceMs - 1) {
    retention.OnSnapshotProgress(NodeId(2), Index(40), now_ms);
    EXPECT_EQ(TargetFor(&retention, 0, now_ms + kPatienceMs - 1), Index(40));
  }
  for (uint64_t match = 41; match < 50; ++match, now_ms += kPatienceMs - 1) {
    EXPECT_EQ(TargetFor(&retention, match, now_ms), Index(match));
  }
  retention.SetRoom(80'000);
  EXPECT_EQ(TargetFor(&retention, 50, now_ms), Index(901));
}

TEST(LogRetention, WithoutRoomAFollowerMayLagALittleWhileItAdvances) {
  node::LogRetention retention({.kept_bytes_min = 9'950, .lag_bytes_max = 30'000},
                               node::LogSizes({.last = kLogEnd, .size_bytes = 100'000}));
  retention.SetRoom(0);
  EXPECT_EQ(TargetFor(&retention, 600, 0), Index(901));
  EXPECT_EQ(TargetFor(&retention, 800, 0), Index(800));
  EXPECT_EQ(TargetFor(&retention, 800, 60'000), Index(901));
}

TEST(LogRetention, ANewLeaderWaitsForTheMemberThatTheLastOneWaitedFor) {
  node::LogRetention retention = RetentionOfLog();
  retention.SetNeededAfter(Index(600));
  retention.ForgetFollowers();
  EXPECT_EQ(TargetFor(&retention, 0, 0), Index(600));
  EXPECT_EQ(TargetFor(&retention, 0, 100 * kPatienceMs), Index(600));
}

TEST(LogRetention, AMemberThatIsAddedAndNeverStartsHoldsNothingBack) {
  node::LogRetention retention = RetentionOfLog();
  ASSERT_TRUE(retention.MoveBase(Index(600)));
  const raft::Progress peers[] = {{.id = NodeId(3), .match = Index(700)}};
  retention.TrackFollowers(peers, kLogEnd, 0);
  EXPECT_EQ(TargetFor(&retention, 0, 0), Index(901));
}

TEST(LogRetention, OnlyTheDiskLimitsTheLogOfAnArchiveThatIsCatchingUp) {
  node::LogRetention retention = RetentionOfLog(79'950);
  retention.SetNeededAfter(kLogEnd);
  const auto target_for = [&](uint64_t archived, uint64_t now_ms) {
    retention.TrackArchive(Index(archived), now_ms);
    return retention.Target(kLogEnd);
  };
  EXPECT_EQ(target_for(10, 0), Index(10));
  EXPECT_EQ(target_for(10, kPatienceMs), Index(201));
  EXPECT_EQ(target_for(11, kPatienceMs), Index(11));
  EXPECT_EQ(target_for(300, kPatienceMs), Index(300));
  EXPECT_EQ(target_for(300, 100 * kPatienceMs), Index(300));
  retention.SetRoom(29'950);
  EXPECT_EQ(target_for(301, 100 * kPatienceMs), Index(701));
}

TEST(LogRetention, ALongLogIsDeletedOverSeveralPeriods) {
  node::LogRetention retention = RetentionOfLog(0, /*shrink_bytes_max=*/30'050);
  retention.SetNeededAfter(kLogEnd);
  ASSERT_TRUE(retention.BeginCheck(100));
  ASSERT_EQ(retention.Target(kLogEnd), Index(301));
  ASSERT_TRUE(retention.MoveBase(Index(301)));
  ASSERT_TRUE(retention.BeginCheck(200));
  EXPECT_EQ(retention.Target(kLogEnd), Index(602));
}

TEST(LogRetention, TheWriteOfASnapshotAlreadyCutsTheLog) {
  node::LogRetention retention = RetentionOfLog();
  EXPECT_TRUE(retention.MoveBase(Index(500)));
  EXPECT_FALSE(retention.MoveBase(Index(500)));
  retention.OnWrite({.snapshot = raft::SnapshotMeta{.last = {Index(2'000), Term(1)}}});
  EXPECT_FALSE(retention.MoveBase(Index(2'000)));
}

TEST(LogRetention, ChecksOnceInAPeriodAndSyncsOnlyAnIdleState) {
  node::LogRetention retention = RetentionOfLog();
  EXPECT_TRUE(retention.BeginCheck(100));
  EXPECT_FALSE(retention.BeginCheck(199));
  EXPECT_FALSE(retention.NeedsSync({.applied = Index(9), .durable = Index(5)}));
  EXPECT_TRUE(retention.NeedsSync({.applied = Index(9), .durable = Index(5)}));
  EXPECT_FALSE(retention.NeedsSync({.applied = Index(5), .durable = Index(5)}));
}

}  // namespace
}  // namespace keel::node_test
