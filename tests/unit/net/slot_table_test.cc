#include "net/slot_table.h"

#include <gtest/gtest.h>

#include "net/rpc/rpc.h"

namespace keel::net {
namespace {

TEST(SlotTable, TheIdOfARemovedValueNeverFindsItsSuccessor) {
  SlotTable<ConnectionId, int> table;
  const ConnectionId kept = table.Add(1);
  const ConnectionId removed = table.Add(2);
  table.Remove(removed);
  const ConnectionId successor = table.Add(3);
  table.Remove(removed);
  EXPECT_EQ(table.Find(removed), nullptr);
  EXPECT_EQ(*table.Find(kept), 1);
  EXPECT_EQ(*table.Find(successor), 3);
  EXPECT_EQ(table.size(), 2u);
}

TEST(SlotTable, SmallIdsFindNothing) {
  SlotTable<ConnectionId, int> table;
  EXPECT_EQ(table.Find(ConnectionId(1)), nullptr);
  (void)table.Add(1);
  EXPECT_EQ(table.Find(ConnectionId()), nullptr);
}

}  // namespace
}  // namespace keel::net
