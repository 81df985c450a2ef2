// The frames on a connection between members: each has a length, a kind and a checksum.
//
//   length of the body (fixed32) | kind (one byte) | checksum of the other three (fixed32) | body
//
// The checksum detects errors that TCP's own checksum misses, and data that does not come from a
// member: its seed has the protocol's magic number. After an invalid frame, the connection ends. A
// reader copies each body once, into memory of its own that decoded messages can share. It holds at
// most one incomplete body, within a size limit. The class belongs to a session and runs on its
// executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "base/payload.h"
#include "base/status.h"

namespace keel::peers {

enum class FrameKind : uint8_t {
  kHello = 1,            // the first frame of the dialer
  kHelloReply = 2,       // the reply to it: accepted, or the reason for the refusal
  kMessage = 3,          // a peer::Frame from the dialer
  kPing = 4,             // asks for a pong
  kPong = 5,             // the reply, with the body of the ping
  kIdentityRequest = 6,  // sent instead of a Hello: asks for the member's identity
  kAnswer = 7,           // a peer::MemberDescription
  kReceipt = 8,  // says that the dialer's bytes arrive, while its ping waits behind messages
};

inline constexpr size_t kFrameHeaderBytes = 9;
// Limit for all kinds except kMessage.
inline constexpr size_t kSmallBodyBytesMax = size_t{256} << 10;

// A frame to send. Its body is in pieces, which it may share with other frames.
struct WireFrame {
  std::string header;
  std::vector<Payload> body;

  [[nodiscard]] size_t size_bytes() const;
};
[[nodiscard]] WireFrame MakeWireFrame(FrameKind kind, std::vector<Payload> body);
void AppendWireFrame(FrameKind kind, std::string_view body, std::string* out);

class FrameReader {
 public:
  struct Frame {
    FrameKind kind = FrameKind::kPing;
    Payload body;
  };
  enum class Outcome : uint8_t { kFrame, kNeedsMore, kBroken };

  explicit FrameReader(size_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

  // Adds received bytes. Then call Next() until it returns kNeedsMore.
  void Append(std::string_view bytes);
  [[nodiscard]] Outcome Next(Frame* frame);
  // The error, if the stream is broken.
  [[nodiscard]] const Status& reason() const { return reason_; }
  // The number of received bytes that Next() has not returned yet.
  [[nodiscard]] size_t buffered_bytes() const { return buffered_bytes_; }

 private:
  // These two functions move bytes from the front of *bytes to the incomplete frame.
  [[nodiscard]] Status ReadHeader(std::string_view* bytes);
  [[nodiscard]] Status ReadBody(std::string_view* bytes);

  const size_t message_bytes_max_;
  std::deque<Frame> complete_;
  // The parts of the incomplete frame.
  std::string header_;
  std::string body_;
  size_t buffered_bytes_ = 0;
  Status reason_;
};

}  // namespace keel::peers
