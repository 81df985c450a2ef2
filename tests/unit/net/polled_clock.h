// A clock for tests on real sockets, which moves only while the test waits.
//
// Each round of a wait runs everything that is ready, and then adds a millisecond. So no timeout
// expires, and no measured time grows, because a busy machine has paused the test. One thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <thread>

#include "base/clock.h"
#include "net/io/event_loop.h"

namespace keel::net {

class PolledClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return now_us_; }
  [[nodiscard]] uint64_t WallUs() const override { return 1'700'000'000'000'000 + now_us_; }

  // Runs `loop`, which must use this clock. Returns false if `done` is false after `timeout_us`.
  bool RunUntil(EventLoop* loop, const std::function<bool()>& done,
                uint64_t timeout_us = UINT64_MAX) {
    const uint64_t began_us = now_us_;
    while (!done()) {
      if (now_us_ - began_us >= timeout_us) return false;
      loop->RunReady();
      if (done()) break;
      // The loop sets the system's timers, so at least as much real time must pass.
      std::this_thread::sleep_for(std::chrono::microseconds(kRoundUs));
      now_us_ += kRoundUs;
    }
    return true;
  }

 private:
  static constexpr uint64_t kRoundUs = 1'000;

  uint64_t now_us_ = 10'000'000;
};

}  // namespace keel::net
