#include "base/once_callback.h"
#include "base/executor.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <string>
#include <utility>

namespace keel {
namespace {

// Some of these tests check what is left after a move.
// NOLINTBEGIN(bugprone-use-after-move, clang-analyzer-cplusplus.Move)

TEST(Task, RunsItsWorkOnce) {
  int runs = 0;
  Task task = [&runs] { ++runs; };
  EXPECT_TRUE(static_cast<bool>(task));
  std::move(task)();
  EXPECT_EQ(runs, 1);
  EXPECT_FALSE(static_cast<bool>(task));
}

TEST(Task, CanOwnMoveOnlyObjects) {
  int seen = 0;
  Task task = [box = std::make_unique<int>(7), &seen] { seen = *box; };
  Task moved = std::move(task);
  std::move(moved)();
  EXPECT_EQ(seen, 7);
}

TEST(Task, ReleasesItsObjectsWithAndWithoutARun) {
  const auto owned = std::make_shared<int>(7);
  {
    const Task never_run = [owned] {};
    EXPECT_EQ(owned.use_count(), 2);
  }
  EXPECT_EQ(owned.use_count(), 1);
  Task task = [owned] {};
  std::move(task)();
  EXPECT_EQ(owned.use_count(), 1);
}

TEST(Task, MayReplaceItselfWhileItRuns) {
  int runs = 0;
  Task task;
  task = [&] {
    ++runs;
    task = [&] { ++runs; };
  };
  std::move(task)();
  std::move(task)();
  EXPECT_EQ(runs, 2);
}

template <size_t kPaddingBytes>
void ExpectOneOwner() {
  const auto owned = std::make_shared<int>(7);
  auto task = std::make_unique<Task>();
  Task first = [owned = owned, padding = std::array<char, kPaddingBytes>()] { (void)padding; };
  Task second = [owned = owned] {};
  second = std::move(first);
  EXPECT_EQ(owned.use_count(), 2);
  std::move(second)();
  EXPECT_EQ(owned.use_count(), 1);
  *task = [&task, box = std::make_unique<std::array<char, 2>>(),
           padding = std::array<char, kPaddingBytes>()] {
    (void)padding;
    task.reset();
    EXPECT_NE(box, nullptr) << "the function must outlive its callback while it runs";
  };
  std::move (*task)();
}

TEST(Task, SmallAndLargeFunctionsAreDestroyedOnce) {
  ExpectOneOwner<1>();
  ExpectOneOwner<100>();
}

TEST(OnceCallback, PassesItsArgumentsOn) {
  std::string seen;
  OnceCallback<std::string, std::unique_ptr<int>> callback = [&seen](std::string text,
                                                                     std::unique_ptr<int> number) {
    seen = std::move(text) + std::to_string(*number);
  };
  std::move(callback)("seven: ", std::make_unique<int>(7));
  EXPECT_EQ(seen, "seven: 7");
  EXPECT_FALSE(static_cast<bool>(callback));
}

TEST(OnceCallbackDeathTest, CallingAnEmptyCallbackIsABug) {
  EXPECT_DEATH(Task()(), "an empty callback was called");
  Task task = [] {};
  std::move(task)();
  EXPECT_DEATH(std::move(task)(), "an empty callback was called");
}

// NOLINTEND(bugprone-use-after-move, clang-analyzer-cplusplus.Move)

}  // namespace
}  // namespace keel
