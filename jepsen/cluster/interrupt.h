// Sleeps that SIGINT, SIGTERM and SIGHUP interrupt. These signals no longer end the process, so
// that the tool can stop its servers in an orderly way. Create one object, before any thread, and
// use it on the main thread only.
#pragma once

#include <chrono>
#include <future>

namespace keel::jepsen {

class Interrupt {
 public:
  Interrupt();

  // Returns false if a signal arrived during this sleep or earlier.
  [[nodiscard]] bool Sleep(std::chrono::milliseconds time);
  // Returns true once Sleep has returned false. A signal after the last sleep does not count,
  // because the run is complete.
  [[nodiscard]] bool has_come() const { return has_come_; }

 private:
  std::future<void> first_signal_;
  bool has_come_ = false;
};

}  // namespace keel::jepsen
