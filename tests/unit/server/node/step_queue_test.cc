#include "server/node/step_queue.h"

#include <gtest/gtest.h>

#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

class StepQueueTest : public testing::Test {
 protected:
  void Step() {
    const auto inputs = queue_.Take(std::exchange(proposals_, std::nullopt));
    steps_.emplace_back(inputs.begin(), inputs.end());
  }

  World world_{1};
  SimClock clock_{&world_, 0};
  SimExecutor role_{&world_, {}};
  std::optional<raft::Propose> proposals_;
  std::vector<std::vector<raft::Input>> steps_;
  node::StepQueue queue_{{.node = &role_, .clock = &clock_, .step = [this] { Step(); }}};
};

TEST_F(StepQueueTest, InputsOfQueuedTasksJoinOneStepBeforeTheProposals) {
  proposals_ = raft::Propose{.batch = 1};
  for (uint64_t i = 1; i <= 3; ++i) role_.Post([this, i] { queue_.Add(raft::Applied{Index(i)}); });
  world_.RunFor(0);
  ASSERT_EQ(steps_.size(), 1u);
  ASSERT_EQ(steps_[0].size(), 4u);
  EXPECT_EQ(std::get<raft::Applied>(steps_[0][2].event).index, Index(3));
  EXPECT_TRUE(std::holds_alternative<raft::Propose>(steps_[0][3].event));
}

TEST_F(StepQueueTest, ReadsShareAnEventUnlessAnotherInputIsBetweenThem) {
  queue_.AddRead({.sequence = 1});
  queue_.AddRead({.sequence = 2});
  queue_.Add(raft::Tick{});
  queue_.AddRead({.sequence = 3});
  world_.RunFor(0);
  ASSERT_EQ(steps_.at(0).size(), 3u);
  EXPECT_EQ(std::get<raft::ReadRequest>(steps_[0][0].event).ids.size(), 2u);
}

TEST_F(StepQueueTest, OnlyTheEarliestTickComes) {
  const uint64_t now_ms = queue_.NowMs();
  for (const uint64_t delay_ms : {50, 20, 80}) queue_.TickAt(raft::Instant(now_ms + delay_ms));
  world_.RunFor(1'000'000);
  ASSERT_EQ(steps_.size(), 1u);
  EXPECT_EQ(steps_[0].at(0).now, raft::Instant(now_ms + 20));
}

TEST_F(StepQueueTest, NoStepRunsAfterTheShutdown) {
  queue_.Add(raft::Tick{});
  queue_.TickAt(raft::Instant(queue_.NowMs() + 1));
  queue_.Shutdown();
  queue_.ScheduleStep();
  world_.RunFor(1'000'000);
  EXPECT_TRUE(steps_.empty());
}

}  // namespace
}  // namespace keel::node_test
