// The error codes of HTTP/2, and a splitter that shows where each frame begins (RFC 9113, 4.1).
//
// The splitter checks nothing and reads no payload: nghttp2 does both. It exists because nghttp2
// drops some frames without reporting them, and the limits against floods must count those too.
// An Http2Codec owns it, on its executor.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "net/rpc/rpc.h"

namespace keel::net {

enum class Http2Error : uint32_t {
  kNoError = 0,
  kProtocolError = 1,
  kInternalError = 2,
  kFlowControlError = 3,
  kStreamClosed = 5,
  kFrameSizeError = 6,
  kRefusedStream = 7,
  kCancel = 8,
  kCompressionError = 9,
  kEnhanceYourCalm = 11,
};

namespace http2 {

inline constexpr std::string_view kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
// The largest id of a stream.
inline constexpr uint32_t kUint31Max = 0x7fff'ffff;

class FrameHeader {
 public:
  static constexpr size_t kBytes = 9;

  [[nodiscard]] size_t payload_bytes() const { return ReadNumber(view().substr(0, 3)); }
  [[nodiscard]] uint8_t type() const { return static_cast<uint8_t>(bytes_[3]); }
  void set_type(uint8_t type) { bytes_[3] = static_cast<char>(type); }
  [[nodiscard]] bool Has(uint8_t flag) const { return (bytes_[4] & flag) != 0; }
  [[nodiscard]] StreamId stream() const {
    return StreamId(ReadNumber(view().substr(5)) & kUint31Max);
  }
  [[nodiscard]] std::string_view view() const { return {bytes_.data(), kBytes}; }

 private:
  friend class FrameSplitter;

  [[nodiscard]] static uint32_t ReadNumber(std::string_view big_endian) {
    uint32_t number = 0;
    for (const char byte : big_endian) number = number << 8 | static_cast<uint8_t>(byte);
    return number;
  }

  std::array<char, kBytes> bytes_{};
};

class FrameSplitter {
 public:
  // The first `preface_bytes` of the input count as a payload.
  explicit FrameSplitter(size_t preface_bytes) : payload_left_(preface_bytes) {}

  // Says which of the two functions below must take the next bytes.
  [[nodiscard]] bool is_in_payload() const { return payload_left_ > 0; }

  // Removes the bytes of the current payload from `input`, and returns them.
  [[nodiscard]] std::string_view TakePayload(std::string_view* input) {
    const std::string_view taken = input->substr(0, payload_left_);
    input->remove_prefix(taken.size());
    payload_left_ -= taken.size();
    return taken;
  }

  // Removes the bytes of the next header from `input`. Returns the header once it is complete.
  [[nodiscard]] std::optional<FrameHeader> TakeHeader(std::string_view* input) {
    const size_t taken = input->copy(&head_.bytes_[head_bytes_], FrameHeader::kBytes - head_bytes_);
    input->remove_prefix(taken);
    head_bytes_ = (head_bytes_ + taken) % FrameHeader::kBytes;
    if (head_bytes_ > 0 || taken == 0) return std::nullopt;
    payload_left_ = head_.payload_bytes();
    return head_;
  }

 private:
  FrameHeader head_;
  size_t head_bytes_ = 0;
  size_t payload_left_;
};

}  // namespace http2
}  // namespace keel::net
