// The data of one HTTP/2 stream that waits for its frames.
//
// Each message is a short head, which is copied, and a body, which is shared with its sender until
// the socket has taken it. A stream owns the queue, on its executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/payload.h"
#include "base/ring.h"
#include "net/output_queue.h"

namespace keel::net {

class SendQueue {
 public:
  static constexpr size_t kHeadBytesMax = 8;

  void Push(std::string_view head, Payload body);
  // Moves the first `bytes` to the end of `out`.
  void MoveTo(size_t bytes, OutputQueue* out);

  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }
  [[nodiscard]] bool empty() const { return size_bytes_ == 0; }
  // The moved part of the first message, whose memory is freed only with the rest.
  [[nodiscard]] size_t retained_bytes() const { return front_moved_bytes_; }

 private:
  struct Message {
    char head[kHeadBytesMax] = {};
    uint8_t head_bytes = 0;
    Payload body;
  };

  Ring<Message> messages_;
  size_t front_moved_bytes_ = 0;
  size_t size_bytes_ = 0;
};

}  // namespace keel::net
