// Compares the store with a simple model on both engines: random commands, reads of current and old
// revisions, and crashes.
//
// Usage: kv_model_test [--operations N] [--seed S]. A failed run prints the seed that repeats it.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "tests/support/kv/model_world.h"

namespace keel::kv {
namespace {

uint64_t operations_wanted = 12'000;
uint64_t seed_wanted = 1;

class ModelTest : public testing::TestWithParam<EngineKind> {};

TEST_P(ModelTest, StoreAgreesWithTheModel) {
  constexpr uint64_t kOperationsOfOneWorld = 6'000;
  uint64_t seed = seed_wanted;
  for (uint64_t done = 0; done < operations_wanted; done += kOperationsOfOneWorld, ++seed) {
    ModelWorld world({.engine = GetParam(), .seed = seed, .checks_invariants = true});
    const std::string failure = world.Run(kOperationsOfOneWorld);
    ASSERT_EQ(failure, "") << "replay with: kv_model_test --operations 1 --seed " << seed;
  }
}

INSTANTIATE_TEST_SUITE_P(Both, ModelTest, testing::ValuesIn(TestedEngines()),
                         [](const auto& tested) {
                           return tested.param == EngineKind::kMemory ? "Memory" : "Level";
                         });

}  // namespace
}  // namespace keel::kv

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  for (int i = 1; i + 1 < argc; i += 2) {
    const std::string flag = argv[i];
    const uint64_t number = std::strtoull(argv[i + 1], nullptr, 10);
    if (flag == "--operations") keel::kv::operations_wanted = number;
    if (flag == "--seed") keel::kv::seed_wanted = number;
  }
  return RUN_ALL_TESTS();
}
