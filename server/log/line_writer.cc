#include "server/log/line_writer.h"

#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <utility>

namespace keel::server {

size_t WriteFully(int output, std::string_view bytes) {
  size_t at = 0;
  while (at < bytes.size()) {
    const ssize_t written = ::write(output, bytes.data() + at, bytes.size() - at);
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) break;
    at += static_cast<size_t>(written);
  }
  return at;
}

LineWriter::LineWriter(Write write) : write_(std::move(write)), thread_([this] { Loop(); }) {}

LineWriter::~LineWriter() {
  {
    const MutexLock lock(&mutex_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  thread_.join();
}

bool LineWriter::Add(std::string_view line) {
  {
    const MutexLock lock(&mutex_);
    if (lines_.size() >= kQueuedBytesMax) {
      ++dropped_;
      return false;
    }
    lines_ += line;
    is_written_ = false;
  }
  wake_.NotifyOne();
  return true;
}

void LineWriter::CountDropped() {
  const MutexLock lock(&mutex_);
  ++dropped_;
}

void LineWriter::Loop() {
  while (true) {
    MutexLock lock(&mutex_);
    is_written_ = lines_.empty();
    while (!stopping_ && lines_.empty()) wake_.Wait(&mutex_);
    if (lines_.empty()) return;
    std::string lines = std::exchange(lines_, {});
    const uint64_t dropped = std::exchange(dropped_, 0);
    lock.Unlock();
    write_(std::move(lines), dropped);
    // Sleep so that lines accumulate, and this thread does not wake up for each one.
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

}  // namespace keel::server
