#include "net/transport/connection_limit.h"

#include <gtest/gtest.h>

namespace keel::net {
namespace {

TEST(ConnectionLimit, ClosesABusyConnectionOnlyIfNoneIsIdle) {
  ConnectionLimit limit(3);  // and one in the overflow area
  for (uint64_t number = 1; number <= 4; ++number) EXPECT_EQ(limit.Add(number), std::nullopt);
  limit.NoteUse(1, /*is_idle=*/false);
  limit.NoteUse(2, /*is_idle=*/true);
  limit.NoteUse(4, /*is_idle=*/false);
  EXPECT_EQ(limit.Add(5), 3U) << "it was never used";
  limit.NoteUse(5, /*is_idle=*/false);
  EXPECT_EQ(limit.Add(6), 2U);
  limit.NoteUse(6, /*is_idle=*/false);
  EXPECT_EQ(limit.Add(7), 6U) << "the established connections keep their places";
  limit.Remove(1);
  EXPECT_EQ(limit.Add(8), std::nullopt);
}

TEST(ConnectionLimit, SilentConnectionsDoNotPushOutThoseThatHaveWorked) {
  ConnectionLimit limit(3);
  for (uint64_t number = 1; number <= 4; ++number) EXPECT_EQ(limit.Add(number), std::nullopt);
  limit.NoteUse(2, /*is_idle=*/true);
  limit.NoteUse(1, /*is_idle=*/true);
  for (uint64_t number = 5; number < 20; ++number) EXPECT_EQ(limit.Add(number), number - 2);
  limit.NoteUse(18, /*is_idle=*/true);
  limit.NoteUse(19, /*is_idle=*/true);
  EXPECT_EQ(limit.Add(20), 2U) << "it has been idle the longest";
}

}  // namespace
}  // namespace keel::net
