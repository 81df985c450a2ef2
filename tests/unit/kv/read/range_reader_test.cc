// Tests of the memory of a RangeReader. The model test checks its results.
#include "kv/read/range_reader.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

TEST(RangeReader, ASortedRangeKeepsOnlyItsLimitAndNoValues) {
  StoreWorld world;
  for (int i = 100; i < 400; ++i) world.Put("k" + std::to_string(i), std::string(5'000, 'x'));
  const RangeRequest request{.keys = PrefixRange("k"),
                             .limit = 3,
                             .sort_order = SortOrder::kDescend,
                             .sort_target = SortTarget::kMod};
  const auto view = world.store().view();
  RangeReader reader(*view, request, 0);
  std::string keys;
  for (auto step = reader.Next(); step != RangeReader::Step::kEnd; step = reader.Next()) {
    ASSERT_LT(reader.held_bytes(), 1'000u);
    if (step == RangeReader::Step::kKey) keys += reader.entry().key;
  }
  EXPECT_EQ(keys, "k399k398k397");
  EXPECT_EQ(reader.count(), 300u);
}

}  // namespace
}  // namespace keel::kv
