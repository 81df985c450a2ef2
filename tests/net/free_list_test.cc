#include "net/free_list.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <set>
#include <thread>
#include <vector>

namespace keel::net {
namespace {

struct Reused final : UsesFreeList<Reused> {
  std::array<size_t, 37> numbers{};  // no other class has this size
};

TEST(FreeList, KeepsALimitedNumberOfBlocksAndReturnsTheNewestFirst) {
  std::thread([] {
    std::vector<std::unique_ptr<Reused>> objects(kFreeBlocksMax + 10);
    std::vector<const Reused*> freed;
    for (auto& object : objects) object = std::make_unique<Reused>();
    for (auto& object : objects) {
      freed.push_back(object.get());
      object.reset();
    }
    freed.resize(kFreeBlocksMax);
    for (; !freed.empty(); freed.pop_back()) {
      ASSERT_EQ(objects.emplace_back(std::make_unique<Reused>()).get(), freed.back());
    }
  }).join();
}

TEST(FreeList, LetsObjectsOutliveTheirThread) {
  std::vector<std::shared_ptr<Reused>> objects;
  for (size_t round = 0; round < 4; ++round) {
    std::thread([&objects] {
      for (size_t i = 0; i < 100; ++i) {
        objects.push_back(std::allocate_shared<Reused>(FreeListAllocator<Reused>()));
        if (i % 3 == 0) objects.erase(objects.begin());
      }
    }).join();
  }
  EXPECT_EQ(std::set(objects.begin(), objects.end()).size(), objects.size());
}

TEST(FreeList, ServesAVectorThatGrows) {
  FreeListVector<size_t> numbers;
  for (size_t i = 0; i < 100; ++i) numbers.push_back(i);
  for (size_t i = 0; i < 100; ++i) ASSERT_EQ(numbers[i], i);
}

}  // namespace
}  // namespace keel::net
