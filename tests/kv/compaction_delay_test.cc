#include "kv/engine/compaction_delay.h"

#include <gtest/gtest.h>

namespace keel::kv {
namespace {

class CompactionDelayTest : public testing::Test {
 protected:
  // Asks after another 100 ms, in which this much was written.
  bool WaitsAfter(uint64_t bytes, size_t new_tables, bool has_full_buffer = false) {
    return delay_.ShouldWait({now_us_ += 100'000, bytes_ += bytes, new_tables, has_full_buffer});
  }

  static constexpr uint64_t kMuch = 300'000;
  CompactionDelay delay_;
  uint64_t now_us_ = 0;
  uint64_t bytes_ = 0;
};

TEST_F(CompactionDelayTest, UnderLoadOnlyFullBuffersPassUntilThereAreTenTables) {
  for (size_t tables = 4; tables < 10; ++tables) {
    EXPECT_TRUE(WaitsAfter(kMuch, tables));
    EXPECT_FALSE(WaitsAfter(kMuch, tables, true));
  }
  EXPECT_FALSE(WaitsAfter(kMuch, 10));
  EXPECT_FALSE(WaitsAfter(kMuch, 5)) << "LevelDB is behind with the other levels";
  delay_.NoteIdle();
  EXPECT_TRUE(WaitsAfter(kMuch, 5));
}

TEST_F(CompactionDelayTest, TheDelayEndsASecondAfterTheLoad) {
  EXPECT_TRUE(WaitsAfter(kMuch, 6));
  for (int i = 1; i < 10; ++i) EXPECT_TRUE(WaitsAfter(1'000, 6));
  EXPECT_FALSE(WaitsAfter(1'000, 6));
}

}  // namespace
}  // namespace keel::kv
