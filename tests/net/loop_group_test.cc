#include "net/loop_group.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <ctime>
#include <functional>
#include <thread>

#include "base/run_on.h"
#include "base/thread_checker.h"
#include "net/system_clock.h"

namespace keel::net {
namespace {

// If the group loses a task or a thread, these tests never end.
class LoopGroupTest : public testing::Test {
 protected:
  // A loop is reserved only if it is idle, which a test cannot see. So the tests repeat.
  static constexpr int kRounds = 200;

  const SystemClock clock_{};
  EventLoop core_{&clock_};
  EventLoop log_{&clock_};
  EventLoop state_{&clock_};
  const std::array<LoopGroup::Member, 3> members_ = {
      {{&core_, "core", /*never_blocks=*/true}, {&log_, "log"}, {&state_, "state"}}};
  LoopGroup group_{members_, {.thread_name = "test-worker", .counts_cpu_time = true}};
  std::atomic<int> done_ = 0;

  void TearDown() override { group_.StopAll(); }
  void AwaitDone(int count) const {
    while (done_ < count) std::this_thread::sleep_for(std::chrono::microseconds(50));
  }
};

TEST_F(LoopGroupTest, ADeferredTaskWaitsForItsCallerAndRunsOnItsThread) {
  std::atomic<bool> has_followed = false;
  for (int round = 1; !has_followed; ++round) {
    log_.Post([&] {
      core_.Defer([&, caller = std::this_thread::get_id()] {
        EXPECT_TRUE(core_.IsCurrent() && !log_.IsCurrent());
        has_followed = caller == std::this_thread::get_id();
        ++done_;
      });
      // Another thread would take the task meanwhile if Defer had woken it.
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    });
    AwaitDone(round);
  }
}

TEST_F(LoopGroupTest, ALoopRunsItsTasksAndTimersWhileAllOthersBlock) {
  for (int round = 1; round <= kRounds; ++round) {
    const auto block = [this, round] {
      ++done_;
      AwaitDone(3 * round);
    };
    core_.Post([this, block] {
      log_.Defer(block);
      state_.Defer(block);
    });
    AwaitDone(3 * round - 1);
    core_.Post([this] { core_.PostAfter(100, [this] { ++done_; }); });
    AwaitDone(3 * round);
  }
}

TEST_F(LoopGroupTest, ADeferredTaskDoesNotWaitForALaterTaskThatBlocks) {
  for (int round = 1; round <= kRounds; ++round) {
    log_.Post([this, round] {
      const bool is_in_same_batch = round % 2 == 0;
      const auto block = [this, round] { AwaitDone(round); };
      log_.Post([=, this] {
        core_.Defer([this] { ++done_; });
        if (!is_in_same_batch) log_.Post(block);
      });
      if (is_in_same_batch) log_.Post(block);
    });
    AwaitDone(round);
  }
}

TEST_F(LoopGroupTest, ADeferredTaskDoesNotWaitForALoopThatStaysBusy) {
  const std::function<void(int)> spin = [&](int round) {
    if (done_ < round) core_.Post([&, round] { spin(round); });
  };
  for (int round = 1; round <= 20; ++round) {
    core_.Post([&, round] {
      log_.Defer([this] { ++done_; });
      spin(round);
    });
    AwaitDone(round);
  }
  group_.StopAll();
}

TEST_F(LoopGroupTest, TasksOfOneLoopKeepTheirOrderAndNeverOverlap) {
  struct Counts {
    ThreadChecker thread;
    std::atomic<bool> is_running = false;
    std::array<int, 3> sent{}, received{};
  };
  std::array<Counts, 3> counts;
  const std::function<void(size_t, int)> hop = [&](size_t from, int hops_left) {
    if (hops_left == 0) return (void)++done_;
    const size_t to = (from + hops_left % 7) % 3;
    Task task = [&, from, to, hops_left, number = ++counts[from].sent[to]] {
      EXPECT_FALSE(counts[to].is_running.exchange(true, std::memory_order_relaxed));
      EXPECT_TRUE(counts[to].thread.IsCurrent());
      EXPECT_EQ(++counts[to].received[from], number);
      hop(to, hops_left - 1);
      counts[to].is_running.store(false, std::memory_order_relaxed);
    };
    EventLoop* const loop = members_[to].loop;
    hops_left % 5 == 0 ? loop->Post(std::move(task)) : loop->Defer(std::move(task));
  };
  for (size_t i = 0; i < 3; ++i) members_[i].loop->Post([&, i] { hop(i, 5'000); });
  AwaitDone(3);
  EXPECT_FALSE(RunOn(&log_, [&] { return counts[0].thread.IsCurrent(); }));
  group_.StopAll();
}

TEST_F(LoopGroupTest, AStoppedLoopRunsNothingMoreAndTheOthersGoOn) {
  LoopGroup::Stop(&log_);
  RunOn(&core_, [this] { log_.Defer([] { ADD_FAILURE(); }); });
  state_.Post([this] { AwaitDone(1); });
  RunOn(&core_, [this] { ++done_; });
}

TEST_F(LoopGroupTest, CpuTimeCountsForTheLoopThatUsedIt) {
  RunOn(&core_, [this] {
    log_.Defer([] {
      for (timespec used{}; used.tv_sec == 0 && used.tv_nsec < 100'000'000;) {
        ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
      }
    });
  });
  group_.StopAll();
  EXPECT_GT(group_.CpuSeconds().at("log"), group_.CpuSeconds().at("core"));
}

}  // namespace
}  // namespace keel::net
