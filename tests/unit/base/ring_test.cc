#include "base/ring.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>

#include "base/prng.h"

namespace keel {
namespace {

TEST(Ring, BehavesLikeADequeWhileItGrowsAndShrinks) {
  Prng prng(1);
  Ring<uint64_t> ring;
  std::deque<uint64_t> expected;
  for (uint64_t step = 0; step < 100'000; ++step) {
    const bool grows = step / 10'000 % 2 == 0;
    if (expected.empty() || prng.Below(10) < (grows ? 8u : 1u)) {
      ring.PushBack(step);
      expected.push_back(step);
    } else if (prng.OneIn(4)) {
      ring.PopBack();
      expected.pop_back();
    } else {
      ASSERT_EQ(ring.PopFront(), expected.front());
      expected.pop_front();
    }
    if (step % 7'001 == 0) {
      const auto is_odd = [](uint64_t number) { return number % 2 == 1; };
      ring.RemoveIf(is_odd);
      std::erase_if(expected, is_odd);
    }
    ASSERT_EQ(ring.size(), expected.size());
    if (expected.empty()) continue;
    const size_t position = prng.Below(expected.size());
    ASSERT_EQ(ring[position], expected[position]);
  }
}

TEST(Ring, ReleasesRemovedElementsAndSpareSlots) {
  const auto owned = std::make_shared<int>();
  Ring<std::shared_ptr<int>> ring;
  EXPECT_EQ(ring.capacity(), 0u);
  for (int i = 0; i < 100'000; ++i) ring.PushBack(owned);
  ring.PopBack();
  while (!ring.empty()) ring.PopFront();
  EXPECT_EQ(owned.use_count(), 1);
  EXPECT_LE(ring.capacity(), 1024u);
}

}  // namespace
}  // namespace keel
