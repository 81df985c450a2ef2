#include "net/free_list.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <set>
#include <thread>
#include <vector>

#include "net/event_loop.h"
#include "net/system_clock.h"

namespace keel::net {
namespace {

struct Reused final : UsesFreeList<Reused> {
  std::array<size_t, 37> numbers{};
};

TEST(FreeList, KeepsALimitedNumberOfBlocksAndReturnsTheNewestFirst) {
  const SystemClock clock{};
  EventLoop loop(&clock);
  std::vector<std::unique_ptr<Reused>> objects(kFreeBlocksMax + 10);
  for (auto& object : objects) object = std::make_unique<Reused>();
  std::vector<const Reused*> freed;
  loop.Post([&] {
    for (auto& object : objects) {
      freed.push_back(object.get());
      object.reset();
    }
  });
  loop.RunReady();
  freed.resize(kFreeBlocksMax);
  // The lists belong to the loop, whichever thread runs it.
  loop.Post([&] {
    for (; !freed.empty(); freed.pop_back()) {
      ASSERT_EQ(objects.emplace_back(std::make_unique<Reused>()).get(), freed.back());
    }
  });
  std::thread([&] { loop.RunReady(); }).join();
  EXPECT_TRUE(freed.empty());
}

TEST(FreeList, LetsObjectsOutliveTheirLoop) {
  const SystemClock clock{};
  std::vector<std::shared_ptr<Reused>> objects;
  for (size_t round = 0; round < 4; ++round) {
    EventLoop loop(&clock);
    loop.Post([&objects] {
      for (size_t i = 0; i < 100; ++i) {
        objects.push_back(std::allocate_shared<Reused>(FreeListAllocator<Reused>()));
        if (i % 3 == 0) objects.erase(objects.begin());
      }
    });
    loop.RunReady();
  }
  EXPECT_EQ(std::set(objects.begin(), objects.end()).size(), 4 * 66u);
}

TEST(FreeList, ServesAVectorThatGrows) {
  FreeListVector<size_t> numbers;
  for (size_t i = 0; i < 100; ++i) numbers.push_back(i);
  for (size_t i = 0; i < 100; ++i) ASSERT_EQ(numbers[i], i);
}

}  // namespace
}  // namespace keel::net
