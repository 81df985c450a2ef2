// Runs the actions of a simulation at their times, always between the world's tasks and never
// inside one. So an action may end processes.
//
// Actions with the same time run in the order in which they were added. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "tests/support/node/world.h"

namespace keel::nodesim {

class Timeline {
 public:
  explicit Timeline(node_test::World* world) : world_(world) {}

  void After(uint64_t delay_us, std::function<void()> action) {
    actions_.emplace(world_->now_us() + delay_us, std::move(action));
  }

  // Runs the world and the due actions until `until_us`, or until `ends` returns true.
  void RunUntil(uint64_t until_us, const std::function<bool()>& ends) {
    while (!ends() && world_->now_us() < until_us) {
      const uint64_t next_us = std::min(until_us, NextUs());
      if (next_us > world_->now_us()) {
        (void)world_->RunUntil([&] { return NextUs() <= world_->now_us() || ends(); },
                               next_us - world_->now_us());
      }
      while (!ends() && NextUs() <= world_->now_us()) {
        const auto action = actions_.extract(actions_.begin());
        action.mapped()();
      }
    }
  }

 private:
  [[nodiscard]] uint64_t NextUs() const {
    return actions_.empty() ? UINT64_MAX : actions_.begin()->first;
  }

  node_test::World* const world_;
  std::multimap<uint64_t, std::function<void()>> actions_;
};

}  // namespace keel::nodesim
