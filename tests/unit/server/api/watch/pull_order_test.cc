#include "server/api/watch/pull_order.h"

#include <gtest/gtest.h>

#include <vector>

namespace keel::server_api {
namespace {

TEST(PullOrder, ScatteredWatchersReadEachPartOfTheHistoryInOneSeries) {
  constexpr uint64_t kPart = 10'000;
  constexpr uint64_t kParts = 50;
  const Revision newest((kParts + 1) * kPart);
  PullOrder<size_t> order;
  std::vector<uint64_t> parts;
  for (size_t id = 0; id < 200; ++id) {
    parts.push_back(id * 37 % kParts);
    order.Push(id, Revision(parts[id] * kPart), newest);
  }
  uint64_t cached = kParts;
  uint64_t loads = 0;
  while (!order.empty()) {
    const size_t id = order.Pop();
    if (parts[id] != cached) ++loads;
    cached = parts[id];
    if (++parts[id] < kParts) order.Push(id, Revision(parts[id] * kPart), newest);
  }
  EXPECT_EQ(loads, kParts);
}

TEST(PullOrder, NobodyWaitsForWatchersThatNeverCatchUp) {
  const Revision newest(1'000'000);
  PullOrder<char> order;
  order.Push('s', Revision(100), newest);
  ASSERT_EQ(order.Pop(), 's');
  order.Push('s', newest + 1, newest + 5'000);
  order.Push('o', Revision(5), newest);
  for (int i = 0; i < 2; ++i) order.Push('r', newest, newest);
  for (const char id : {'r', 'o', 'r', 's'}) EXPECT_EQ(order.Pop(), id);
}

}  // namespace
}  // namespace keel::server_api
