// The numbers and the byte layout of HTTP/2's frames (RFC 9113, 4 to 7).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "net/rpc.h"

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
// Every peer accepts frames of this size, and this side neither sends nor accepts larger ones.
inline constexpr size_t kFrameBytesMax = 16'384;
inline constexpr int64_t kDefaultWindowBytes = 65'535;
// The largest window and the largest id of a stream.
inline constexpr uint32_t kUint31Max = 0x7fff'ffff;

enum class Type : uint8_t {
  kData = 0,
  kHeaders = 1,
  kPriority = 2,
  kReset = 3,
  kSettings = 4,
  kPushPromise = 5,
  kPing = 6,
  kGoAway = 7,
  kWindowUpdate = 8,
  kContinuation = 9,
};

inline constexpr uint8_t kEndStream = 0x01;
inline constexpr uint8_t kAck = 0x01;
inline constexpr uint8_t kEndHeaders = 0x04;
inline constexpr uint8_t kPadded = 0x08;
inline constexpr uint8_t kHasPriority = 0x20;

enum class Setting : uint16_t {
  kHeaderTableSize = 1,
  kEnablePush = 2,
  kMaxConcurrentStreams = 3,
  kInitialWindowSize = 4,
  kMaxFrameSize = 5,
  kMaxHeaderListSize = 6,
  kNoPriorities = 9,  // RFC 9218
};

// Reads a big-endian number of up to four bytes.
[[nodiscard]] inline uint32_t ReadNumber(std::string_view bytes) {
  uint32_t number = 0;
  for (const char byte : bytes) number = number << 8 | static_cast<uint8_t>(byte);
  return number;
}

[[nodiscard]] inline std::string EncodeNumber(uint64_t number) {
  return {static_cast<char>(number >> 24), static_cast<char>(number >> 16),
          static_cast<char>(number >> 8), static_cast<char>(number)};
}

struct FrameHeader {
  static constexpr size_t kBytes = 9;

  Type type = Type::kData;
  uint8_t flags = 0;
  StreamId stream = {};

  // These two require at least kBytes.
  [[nodiscard]] static size_t PayloadBytesOf(std::string_view frame) {
    return ReadNumber({frame.data(), 3});
  }
  [[nodiscard]] static FrameHeader Of(std::string_view frame) {
    return {.type = static_cast<Type>(frame[3]),
            .flags = static_cast<uint8_t>(frame[4]),
            .stream = StreamId(ReadNumber({frame.data() + 5, 4}) & kUint31Max)};
  }
  [[nodiscard]] std::array<char, kBytes> Encode(size_t payload_bytes) const {
    const auto byte = [](uint64_t number) { return static_cast<char>(number); };
    const uint64_t id = stream.value();
    return {byte(payload_bytes >> 16),
            byte(payload_bytes >> 8),
            byte(payload_bytes),
            static_cast<char>(type),
            byte(flags),
            byte(id >> 24),
            byte(id >> 16),
            byte(id >> 8),
            byte(id)};
  }
  [[nodiscard]] bool Has(uint8_t flag) const { return (flags & flag) != 0; }
};

}  // namespace http2
}  // namespace keel::net
