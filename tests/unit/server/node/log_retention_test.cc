#include "server/node/storage/log_retention.h"

#include <gtest/gtest.h>

#include <vector>

namespace keel::node_test {
namespace {

// Returns the retention of a log of 1,000 entries with 100 bytes each. LogSizes rounds up, so a
// limit of 9,950 bytes keeps the entries after 901.
node::LogRetention RetentionOfLog(uint64_t archive_hold_bytes_max = 0) {
  return node::LogRetention({.every_ms = 100,
                             .kept_bytes_min = 9'950,
                             .kept_bytes_max = 49'950,
                             .archive_hold_bytes_max = archive_hold_bytes_max},
                            {.last = Index(1'000), .size_bytes = 100'000});
}

TEST(LogRetention, KeepsAMinimumAndAllThatTheStateOrASnapshotNeeds) {
  const node::LogRetention retention = RetentionOfLog();
  EXPECT_EQ(retention.Target({.durable = Index(1'000)}), Index(901));
  EXPECT_EQ(retention.Target({.durable = Index(30)}), Index(30));
  EXPECT_EQ(retention.Target({.durable = Index(1'000), .snapshot = Index(40)}), Index(40));
}

TEST(LogRetention, AFollowerHoldsEntriesBackUpToALimit) {
  std::vector<raft::Progress> followers{{.match = Index(1'000)}, {.match = Index(700)}};
  const node::LogRetention::Users users{.durable = Index(1'000), .followers = followers};
  EXPECT_EQ(RetentionOfLog().Target(users), Index(700));
  followers[0].match = Index(10);
  EXPECT_EQ(RetentionOfLog().Target(users), Index(501));
}

TEST(LogRetention, TheArchiveHoldsEntriesBackUpToALimit) {
  const node::LogRetention retention = RetentionOfLog(79'950);
  EXPECT_EQ(retention.Target({.durable = Index(1'000), .archived = Index(300)}), Index(300));
  EXPECT_EQ(retention.Target({.durable = Index(1'000), .archived = Index(10)}), Index(201));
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
