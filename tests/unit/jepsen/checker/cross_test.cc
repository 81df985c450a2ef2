// Compares the checkers with the naive checker on thousands of small random histories of each
// model.
#include <gtest/gtest.h>

#include "jepsen/checker/check.h"
#include "jepsen/checker/print.h"
#include "tests/unit/jepsen/checker/generate.h"
#include "tests/unit/jepsen/checker/naive.h"

namespace keel::jepsen {
namespace {

constexpr int kCrossHistories = 1000;

std::string ToText(const std::vector<Event>& events) {
  std::string text;
  for (const Event& event : events) text += ToEdn(event) + "\n";
  return text;
}

class Cross : public testing::TestWithParam<Shape> {};

TEST_P(Cross, CheckerAgreesWithTheNaiveChecker) {
  const Shape& shape = GetParam();
  Prng prng(20260101);
  int impossible_count = 0;
  for (int i = 0; i < kCrossHistories; i++) {
    std::vector<Event> events = Generate(shape, &prng);
    const bool is_mutated = prng.Chance(4, 5);
    if (is_mutated) Mutate(shape, &events, &prng);
    const std::string text = ToText(events);
    const auto history = ParseHistory(text);
    ASSERT_TRUE(history.ok()) << history.status() << "\n" << text;
    const auto paired = PairOperations(*history);
    ASSERT_TRUE(paired.ok()) << paired.status() << "\n" << text;
    const bool expected = NaivelyLinearizable(shape.model, paired->operations);
    ASSERT_TRUE(expected || is_mutated) << "an unmutated history must be linearizable:\n" << text;
    const auto report = Check(*paired, {.model = shape.model});
    ASSERT_TRUE(report.ok()) << report.status() << "\n" << text;
    ASSERT_EQ(report->verdict, expected ? Verdict::kLinearizable : Verdict::kNotLinearizable)
        << PrintReport(*report) << text;
    if (expected) continue;
    impossible_count++;
    // The counterexample must be impossible by itself.
    for (const Judgement& judgement : report->judgements) {
      // the counterexample shows the reads without all adds
      if (shape.model == "set" && !shape.has_removes) break;
      if (!judgement.anomaly.empty()) break;
      EXPECT_FALSE(NaivelyLinearizable(shape.model, judgement.counterexample))
          << PrintReport(*report) << text;
    }
  }
  // Both verdicts must be common, or the test proves nothing.
  EXPECT_GT(impossible_count, kCrossHistories / 20);
  EXPECT_LT(impossible_count, kCrossHistories * 9 / 10);
}

INSTANTIATE_TEST_SUITE_P(
    Models, Cross,
    testing::Values(Shape{.model = "register"}, Shape{.model = "cas-register"},
                    Shape{.model = "mutex"}, Shape{.model = "set"},
                    Shape{.model = "set", .has_removes = true},
                    Shape{.model = "kv", .operation_count = 8, .key_count = 2},
                    Shape{.model = "multi-register", .operation_count = 6, .key_count = 2},
                    Shape{.model = "append", .operation_count = 6, .key_count = 2}),
    [](const auto& shape) {
      std::string name = shape.param.model;
      std::erase(name, '-');
      return name + (shape.param.has_removes ? "_removes" : "");
    });

}  // namespace
}  // namespace keel::jepsen
