#include "net/transport/connection_limit.h"

#include <gtest/gtest.h>

namespace keel::net {
namespace {

TEST(ConnectionLimit, ClosesABusyConnectionOnlyIfNoneIsIdle) {
  ConnectionLimit limit(3);  // and one in the overflow area
  for (uint64_t number = 1; number <= 4; ++number) EXPECT_EQ(limit.Add(number), std::nullopt);
  limit.NoteUse(1, ConnectionLimit::Use::kBusy);
  limit.NoteUse(2, ConnectionLimit::Use::kIdle);
  limit.NoteUse(4, ConnectionLimit::Use::kBusy);
  EXPECT_EQ(limit.Add(5), 3U) << "it was never used";
  limit.NoteUse(5, ConnectionLimit::Use::kBusy);
  EXPECT_EQ(limit.Add(6), 2U);
  limit.NoteUse(6, ConnectionLimit::Use::kBusy);
  EXPECT_EQ(limit.Add(7), 6U) << "the established connections keep their places";
  limit.Remove(1);
  EXPECT_EQ(limit.Add(8), std::nullopt);
}

TEST(ConnectionLimit, SilentConnectionsDoNotPushOutThoseThatHaveWorked) {
  ConnectionLimit limit(3);
  for (uint64_t number = 1; number <= 4; ++number) EXPECT_EQ(limit.Add(number), std::nullopt);
  limit.NoteUse(2, ConnectionLimit::Use::kIdle);
  limit.NoteUse(1, ConnectionLimit::Use::kIdle);
  for (uint64_t number = 5; number < 20; ++number) EXPECT_EQ(limit.Add(number), number - 2);
  limit.NoteUse(18, ConnectionLimit::Use::kIdle);
  limit.NoteUse(19, ConnectionLimit::Use::kIdle);
  EXPECT_EQ(limit.Add(20), 2U) << "it has been idle the longest";
}

TEST(ConnectionLimit, BusyConnectionsWithoutAUserGiveWayToOneWithAUser) {
  ConnectionLimit limit(2);
  for (uint64_t number = 1; number <= 3; ++number) EXPECT_EQ(limit.Add(number), std::nullopt);
  limit.NoteUse(1, ConnectionLimit::Use::kBusyForUser);
  limit.NoteUse(2, ConnectionLimit::Use::kBusy);
  limit.NoteUse(3, ConnectionLimit::Use::kBusyForUser);
  EXPECT_EQ(limit.Add(4), 2U);
  limit.NoteUse(4, ConnectionLimit::Use::kBusy);
  EXPECT_EQ(limit.Add(5), 4U);
  limit.NoteUse(5, ConnectionLimit::Use::kBusyForUser);
  EXPECT_EQ(limit.Add(6), 5U) << "the established users keep their places";
}

}  // namespace
}  // namespace keel::net
