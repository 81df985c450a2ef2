// Writes lines on a thread of its own, so that the threads that produce them never wait for a disk
// or a pipe.
//
// The queue has a limited size; a line that does not fit is dropped and counted. Any thread may add
// lines. The destructor writes those that are queued.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <thread>

#include "base/mutex.h"

namespace keel::server {

// Writes to a file descriptor and returns the number of bytes written: all, unless errno is set.
size_t WriteFully(int output, std::string_view bytes);

class LineWriter {
 public:
  static constexpr size_t kQueuedBytesMax = size_t{4} << 20;

  // Gets whole lines, and the number of lines that were dropped since the last call.
  using Write = std::function<void(std::string lines, uint64_t dropped)>;
  explicit LineWriter(Write write);
  ~LineWriter();
  LineWriter(const LineWriter&) = delete;
  LineWriter& operator=(const LineWriter&) = delete;

  // Returns false if the line was dropped.
  bool Add(std::string_view line);
  // Counts a line that the caller has dropped.
  void CountDropped();
  // Returns whether all lines have been written. It takes no lock.
  [[nodiscard]] bool is_written() const { return is_written_; }

 private:
  void Loop();

  const Write write_;
  Mutex mutex_;
  ConditionVariable wake_;
  std::string lines_ KEEL_GUARDED_BY(mutex_);
  uint64_t dropped_ KEEL_GUARDED_BY(mutex_) = 0;
  bool stopping_ KEEL_GUARDED_BY(mutex_) = false;
  std::atomic<bool> is_written_ = true;
  std::thread thread_;
};

}  // namespace keel::server
