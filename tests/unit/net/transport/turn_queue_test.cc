#include "net/transport/turn_queue.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/unit/net/manual_executor.h"

namespace keel::net {
namespace {

TEST(TurnQueue, LetsOtherTasksRunBetweenLongTurns) {
  ManualExecutor executor;
  TurnQueue turns(&executor, &executor);
  std::string order;
  for (int i = 0; i < 40; ++i) {
    turns.Add([&] {
      executor.Spend(150);
      order += 'L';
    });
  }
  executor.Post([&] { order += 's'; });
  executor.Run();
  EXPECT_EQ(order, "LLs" + std::string(38, 'L'));
}

TEST(TurnQueue, FewConnectionsGetLongerTurns) {
  ManualExecutor executor;
  TurnQueue turns(&executor, &executor);
  turns.Add([] {});
  EXPECT_GT(turns.TurnUs(), TurnQueue::kTurnUs);
  for (int i = 0; i < 100; ++i) turns.Add([] {});
  EXPECT_EQ(turns.TurnUs(), TurnQueue::kTurnUs);
}

TEST(TurnQueue, ATurnMayAddTheNext) {
  ManualExecutor executor;
  TurnQueue turns(&executor, &executor);
  std::string order;
  turns.Add([&] {
    order += '1';
    turns.Add([&] { order += '3'; });
  });
  turns.Add([&] { order += '2'; });
  executor.Run();
  EXPECT_EQ(order, "123");
}

}  // namespace
}  // namespace keel::net
