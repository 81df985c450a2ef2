// A thread that runs an event loop, from the constructor until Stop.
//
// The loop must outlive its sockets, and the thread must end before they are destroyed. So an owner
// declares this object before the sockets, and calls Stop in its destructor.
#pragma once

#include <thread>

#include "net/io/event_loop.h"
#include "net/io/system_clock.h"

namespace keel::jepsen {

class LoopThread {
 public:
  LoopThread() = default;
  LoopThread(const LoopThread&) = delete;
  LoopThread& operator=(const LoopThread&) = delete;
  ~LoopThread() { Stop(); }

  [[nodiscard]] net::EventLoop* loop() { return &loop_; }
  [[nodiscard]] const Clock& clock() const { return clock_; }

  void Stop() {
    if (!thread_.joinable()) return;
    // A direct call would be lost if the thread has not begun to run the loop.
    loop_.Post([this] { loop_.Stop(); });
    thread_.join();
  }

 private:
  net::SystemClock clock_;
  net::EventLoop loop_{&clock_};
  std::thread thread_{[this] { loop_.Run(); }};
};

}  // namespace keel::jepsen
