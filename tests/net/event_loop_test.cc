#include "net/event_loop.h"

#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/run_on.h"
#include "net/asio_io.h"
#include "net/system_clock.h"

namespace keel::net {
namespace {

// A clock that any thread can move, and that stands still otherwise.
class HandClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override {
    ++reads;
    return now_us.load();
  }
  [[nodiscard]] uint64_t WallUs() const override { return now_us.load(); }
  std::atomic<uint64_t> now_us = 1'000'000;
  mutable std::atomic<uint64_t> reads = 0;
};

class EventLoopTest : public testing::TestWithParam<EventLoop::Loop> {};
INSTANTIATE_TEST_SUITE_P(Loops, EventLoopTest,
                         testing::Values(EventLoop::Loop::kOwn, EventLoop::Loop::kAsio));

TEST_P(EventLoopTest, RunsTasksInOrderAndNeverInsidePost) {
  const SystemClock clock;
  EventLoop executor(&clock, GetParam());
  std::vector<int> order;
  for (int i = 0; i < 5; ++i) {
    executor.Post([&order, i] { order.push_back(i); });
  }
  executor.Post([&] {
    EXPECT_TRUE(executor.IsCurrent());
    executor.Post([&order] { order.push_back(6); });
    order.push_back(5);
  });
  EXPECT_TRUE(order.empty());
  EXPECT_FALSE(executor.IsCurrent());
  executor.RunReady();
  EXPECT_EQ(order, (std::vector<int>{0, 1, 2, 3, 4, 5, 6}));
}

TEST(EventLoopAwake, ServesOtherThreadsAndSleepsAgainAfterItsTime) {
  HandClock clock;
  EventLoop executor(&clock);
  const std::jthread thread([&] { executor.Run(); });
  const pid_t id = RunOn(&executor, [&] {
    executor.StayAwake(1'000);
    return ::gettid();
  });
  const auto is_sleeping = [id] {
    std::string status;
    std::getline(std::ifstream("/proc/self/task/" + std::to_string(id) + "/stat"), status);
    return status.find(") S ") != std::string::npos;
  };
  // A loop that sleeps would keep this one waiting for ever.
  for (int awake = 0; awake < 1'000;) awake = is_sleeping() ? 0 : awake + 1;
  EXPECT_EQ(RunOn(&executor, [] { return 7; }), 7);
  clock.now_us += 1'000;
  while (!is_sleeping()) std::this_thread::yield();
  executor.Stop();
}

// Counts its notifications. An eventfd stands in for its socket.
struct BusySocket final : EpollSet::Member {
  void OnReady(EpollSet::Event /*event*/) override { ++*notified; }
  std::atomic<size_t>* notified = nullptr;
  const int descriptor = ::eventfd(1, EFD_CLOEXEC);
  EpollSet::Id id;
};

TEST(EventLoopCoalescing, SleepsForShortTimesOnlyWhileManySocketsAreBusy) {
  HandClock clock;
  EventLoop executor(&clock);
  executor.CoalesceWakeUps();
  const std::jthread thread([&] { executor.Run(); });
  // After each short sleep the loop reads the clock. If it does the wrong thing, these never
  // return.
  const auto await_short_sleeps = [&] {
    for (const uint64_t reads = clock.reads; clock.reads < reads + 100;) std::this_thread::yield();
  };
  const auto await_long_sleep = [&] {
    RunOn(&executor, [] {});
    for (uint64_t reads = 0; std::exchange(reads, clock.reads) != clock.reads;) {
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
    }
  };
  std::atomic<size_t> notified = 0;
  std::vector<BusySocket> sockets(100);
  EpollSet& set = executor.io().sockets;
  RunOn(&executor, [&] {
    for (BusySocket& socket : sockets) {
      socket.notified = &notified;
      socket.id = set.Add(socket.descriptor, &socket);
    }
  });
  const auto run_period = [&](size_t busy_sockets, int repeats) {
    for (int i = 0; i < repeats; ++i) {
      notified = 0;
      RunOn(&executor, [&] {
        for (size_t at = 0; at < busy_sockets; ++at)
          set.WaitFor(sockets[at].id, EpollSet::kReadable);
      });
      while (notified < busy_sockets) std::this_thread::yield();
    }
    clock.now_us += 8'000;
  };
  run_period(16, 20);
  await_long_sleep();
  for (int i = 0; i < 2; ++i) {
    run_period(100, 1);
    RunOn(&executor, [] {});
    await_short_sleeps();
  }
  EXPECT_EQ(RunOn(&executor, [&] { return executor.CountBusySockets(); }), 100u);
  run_period(1, 1);
  await_long_sleep();
  EXPECT_EQ(RunOn(&executor, [&] { return executor.CountBusySockets(); }), 0u);
  RunOn(&executor, [&] {
    for (BusySocket& socket : sockets) {
      set.Remove(socket.id);
      ::close(socket.descriptor);
    }
  });
  executor.Stop();
}

TEST_P(EventLoopTest, RunsTasksFromOtherThreads) {
  const SystemClock clock;
  EventLoop executor(&clock, GetParam());
  int count = 0;
  std::vector<std::jthread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 1000; ++i) {
        executor.Post([&] {
          if (++count == 4000) executor.Stop();
        });
      }
    });
  }
  executor.Run();
  EXPECT_EQ(count, 4000);
}

// Each task arrives while the other loop is about to sleep. A lost wake-up would stop both.
TEST_P(EventLoopTest, LosesNoWakeUp) {
  const SystemClock clock;
  EventLoop left(&clock, GetParam());
  EventLoop right(&clock, GetParam());
  int hops = 0;
  std::function<void()> hop = [&] {
    if (++hops < 4000) return (hops % 2 == 0 ? left : right).Post([&] { hop(); });
    left.Stop();
    right.Stop();
  };
  left.Post([&] { hop(); });
  std::thread other([&] { right.Run(); });
  left.Run();
  other.join();
  EXPECT_EQ(hops, 4000);
}

TEST_P(EventLoopTest, TimersFollowTheGivenClockInOrder) {
  HandClock clock;
  EventLoop executor(&clock, GetParam());
  std::vector<int> order;
  executor.PostAfter(200, [&] { order.push_back(2); });
  executor.PostAfter(100, [&] { order.push_back(0); });
  executor.PostAfter(100, [&] { order.push_back(1); });
  const TimerId far = executor.PostAfter(3'600'000'000, [&] { order.push_back(9); });
  // The machine's time passes, but the executor's clock stands still.
  for (int i = 0; i < 1000; ++i) executor.RunReady();
  EXPECT_TRUE(order.empty());
  clock.now_us += 100;
  while (order.size() < 2) executor.RunReady();
  EXPECT_EQ(order, (std::vector<int>{0, 1}));
  clock.now_us += 100;
  while (order.size() < 3) executor.RunReady();
  EXPECT_EQ(order.back(), 2);
  EXPECT_TRUE(executor.Cancel(far));
}

TEST_P(EventLoopTest, CancelReportsWhetherTheTimerHadRun) {
  HandClock clock;
  EventLoop executor(&clock, GetParam());
  int ran = 0;
  const TimerId first = executor.PostAfter(10, [&] { ++ran; });
  const TimerId second = executor.PostAfter(10, [&] {
    ++ran;
    EXPECT_FALSE(executor.Cancel(first)) << "the timer has already run";
  });
  TimerId third;
  executor.PostAfter(
      10, [&] { EXPECT_TRUE(executor.Cancel(third)) << "the timer is due, but has not run yet"; });
  third = executor.PostAfter(10, [&] { ADD_FAILURE() << "a cancelled timer ran"; });
  bool done = false;
  executor.PostAfter(10, [&] { done = true; });
  EXPECT_FALSE(first.IsNone());
  EXPECT_FALSE(executor.Cancel(TimerId()));
  clock.now_us += 10;
  while (!done) executor.RunReady();
  EXPECT_EQ(ran, 2);
  EXPECT_FALSE(executor.Cancel(second));
  EXPECT_FALSE(executor.Cancel(third));
}

TEST_P(EventLoopTest, ATimerWithoutDelayDoesNotStarveTheRest) {
  const SystemClock clock;
  EventLoop executor(&clock, GetParam());
  int rounds = 0;
  std::function<void()> again = [&] {
    if (++rounds < 1000) executor.PostAfter(0, [&] { again(); });
  };
  executor.PostAfter(0, [&] { again(); });
  bool posted_ran = false;
  executor.PostAfter(0, [&] { executor.Post([&] { posted_ran = rounds < 1000; }); });
  while (rounds < 1000) executor.RunReady();
  EXPECT_TRUE(posted_ran);
}

TEST_P(EventLoopTest, WakesForAnEarlierTimerFromAnotherThread) {
  const SystemClock clock;
  EventLoop executor(&clock, GetParam());
  executor.PostAfter(3'600'000'000, [] {});
  std::jthread other([&] { executor.PostAfter(1000, [&] { executor.Stop(); }); });
  executor.Run();
}

TEST_P(EventLoopTest, StopKeepsTheRemainingTasksInOrder) {
  const SystemClock clock;
  EventLoop executor(&clock, GetParam());
  std::vector<int> order;
  executor.Post([&] { order.push_back(0); });
  executor.Post([&] {
    executor.Post([&] { order.push_back(4); });
    executor.Stop();
    order.push_back(1);
  });
  executor.Post([&] { order.push_back(2); });
  executor.Post([&] { order.push_back(3); });
  executor.Run();
  EXPECT_EQ(order, (std::vector<int>{0, 1}));
  executor.RunReady();
  EXPECT_EQ(order, (std::vector<int>{0, 1, 2, 3, 4}));
}

TEST_P(EventLoopTest, DestroyedTasksMayStillPost) {
  const SystemClock clock;
  const auto owned = std::make_shared<int>(1);
  struct PostsAtItsEnd {
    EventLoop* executor;
    std::shared_ptr<int> owned;
    PostsAtItsEnd(EventLoop* on, std::shared_ptr<int> what)
        : executor(on), owned(std::move(what)) {}
    PostsAtItsEnd(const PostsAtItsEnd&) = delete;
    PostsAtItsEnd& operator=(const PostsAtItsEnd&) = delete;
    ~PostsAtItsEnd() {
      executor->Post([owned = owned] { (void)*owned; });
      executor->Cancel(executor->PostAfter(1, [owned = owned] { (void)*owned; }));
    }
  };
  {
    EventLoop executor(&clock, GetParam());
    executor.Post([last = std::make_unique<PostsAtItsEnd>(&executor, owned)] { (void)*last; });
  }
  EXPECT_EQ(owned.use_count(), 1);
}

TEST_P(EventLoopTest, DestroysTasksThatNeverRan) {
  const SystemClock clock;
  const auto owned = std::make_shared<int>(1);
  {
    EventLoop executor(&clock, GetParam());
    executor.Post([owned] { (void)*owned; });
    executor.PostAfter(0, [owned] { (void)*owned; });
    EXPECT_EQ(owned.use_count(), 3);
  }
  EXPECT_EQ(owned.use_count(), 1);
}

}  // namespace
}  // namespace keel::net
