#include "net/http2/send_queue.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace keel::net {

void SendQueue::Push(std::string_view head, Payload body) {
  KEEL_CHECK(head.size() <= kHeadBytesMax)
      << "the head of a message is too long, in bytes: " << head.size();
  if (head.empty() && body.empty()) return;
  size_bytes_ += head.size() + body.size();
  Message message;
  message.head_bytes = static_cast<uint8_t>(head.copy(message.head, kHeadBytesMax));
  message.body = std::move(body);
  messages_.PushBack(std::move(message));
}

void SendQueue::MoveTo(size_t bytes, OutputQueue* out) {
  KEEL_CHECK(bytes <= size_bytes_) << "MoveTo was called for more bytes than are queued";
  size_bytes_ -= bytes;
  while (bytes > 0) {
    const Message& front = messages_.front();
    const std::string_view head(front.head, front.head_bytes);
    std::string_view part;
    if (front_moved_bytes_ < head.size()) {
      part = head.substr(front_moved_bytes_, bytes);
      out->Append(part);
    } else {
      part = front.body.view().substr(front_moved_bytes_ - head.size(), bytes);
      out->AppendShared(front.body, part);
    }
    bytes -= part.size();
    front_moved_bytes_ += part.size();
    if (front_moved_bytes_ < head.size() + front.body.size()) continue;
    (void)messages_.PopFront();
    front_moved_bytes_ = 0;
  }
}

}  // namespace keel::net
