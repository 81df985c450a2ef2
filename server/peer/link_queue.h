// The frames that wait to be sent to one peer on one link, in order and with a limit in bytes.
//
// If the queue is full, it refuses new frames instead of dropping old ones, so that no frame is
// missing between two that are sent. The class belongs to a link and runs on its executor.
#pragma once

#include <cstddef>
#include <deque>
#include <utility>

#include "server/peer/framing.h"

namespace keel::peers {

class LinkQueue {
 public:
  explicit LinkQueue(size_t bytes_max) : bytes_max_(bytes_max) {}

  // Returns false if the queue is full. An empty queue accepts a frame of any size.
  [[nodiscard]] bool Push(WireFrame frame) {
    if (!frames_.empty() && size_bytes_ + frame.size_bytes() > bytes_max_) return false;
    size_bytes_ += frame.size_bytes();
    frames_.push_back(std::move(frame));
    return true;
  }
  [[nodiscard]] WireFrame Pop() {
    WireFrame frame = std::move(frames_.front());
    frames_.pop_front();
    size_bytes_ -= frame.size_bytes();
    return frame;
  }
  void Clear() {
    frames_.clear();
    size_bytes_ = 0;
  }
  [[nodiscard]] bool empty() const { return frames_.empty(); }
  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }

 private:
  const size_t bytes_max_;
  std::deque<WireFrame> frames_;
  size_t size_bytes_ = 0;
};

}  // namespace keel::peers
