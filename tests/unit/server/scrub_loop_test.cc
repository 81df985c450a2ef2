#include "server/space/scrub_loop.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/kv/values_fixture.h"
#include "tests/support/node/world.h"

namespace keel::server {
namespace {

class ScrubLoopTest : public kv::ValuesTest {
 protected:
  static constexpr uint64_t kBytesPerS = 1 << 20;

  // Runs a process with a scrubber for this long. Returns the number of its passes.
  uint64_t RunProcess(uint64_t seconds, uint64_t bytes_per_s = kBytesPerS) {
    node_test::SimExecutor executor(&world_, {});
    ScrubLoop loop(
        {.executor = &executor, .clock = &clock_, .bytes_per_s = bytes_per_s, .view = [this] {
           return store_->view();
         }});
    CountBytes(simfs::OperationKind::kRead);
    loop.Start();
    world_.RunFor(seconds * kUsPerSecond);
    return loop.passes();
  }

  ScrubLoopTest() {
    for (uint64_t key = 0; key < 100; ++key) Put(key, 100 << 10);
  }

  node_test::World world_{1};
  node_test::SimClock clock_{&world_, 0};
};

TEST_F(ScrubLoopTest, KeepsItsPaceAndRestsAfterASmallStore) {
  EXPECT_EQ(RunProcess(100, 0), 0u);
  EXPECT_EQ(counted_bytes_, 0u);
  EXPECT_EQ(RunProcess(5), 0u);
  EXPECT_GT(counted_bytes_, 3 * kBytesPerS);
  EXPECT_LT(counted_bytes_, 6 * kBytesPerS);
  EXPECT_EQ(RunProcess(5 * ScrubLoop::kPassBytesMin / kBytesPerS / 2), 3u);
}

TEST_F(ScrubLoopTest, ShortRunsAddUpToAPass) {
  int runs = 1;
  while (RunProcess(2) == 0) ASSERT_LT(++runs, 20);
  EXPECT_GT(runs, 3);
}

}  // namespace
}  // namespace keel::server
