#include "tests/support/raft/step_fuzz.h"

#include <gtest/gtest.h>

#include <vector>

#include "base/prng.h"

namespace keel::raft {
namespace {

TEST(Step, SurvivesAMillionRandomInputs) {
  Prng prng(2014);
  FuzzProgress all;
  size_t stories = 0;
  for (; all.inputs < 1'000'000; ++stories) {
    std::vector<uint8_t> bytes(prng.Between(20, 3'000));
    for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(prng.Next());
    const FuzzProgress progress = FuzzSteps(bytes);
    all.inputs += progress.inputs;
    all.terms_led += progress.terms_led;
    all.entries_applied += progress.entries_applied;
  }
  EXPECT_GT(all.terms_led, stories / 4) << "too few cores became leader to test anything";
  EXPECT_GT(all.entries_applied, 3 * stories) << "too few entries were applied to test anything";
}

TEST(Step, SurvivesEmptyAndZeroInput) {
  EXPECT_EQ(FuzzSteps({}).inputs, 0u);
  const std::vector<uint8_t> zeros(10'000, 0);
  FuzzSteps(zeros);
}

}  // namespace
}  // namespace keel::raft
