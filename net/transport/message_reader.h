// Splits a stream of DATA bytes into gRPC's length-prefixed messages.
//
// Bytes arrive in pieces of any size, and complete messages come out in order. The reader refuses a
// message above the size limit when it sees the length prefix, before it stores the message. After
// a failure the reader stays failed. One call owns the reader, on its executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace keel::net {

class MessageReader {
 public:
  enum class Encoding : uint8_t { kIdentity, kGzip };
  struct Options {
    size_t message_bytes_max = 0;
    // How to decode messages whose compressed flag is set.
    Encoding encoding = Encoding::kIdentity;
  };

  explicit MessageReader(Options options) : options_(options) {}

  // Drops all bytes and frees their memory.
  void Clear();

  void Append(std::string_view bytes);

  enum class Next : uint8_t { kMessage, kNeedMore };
  // On kMessage, `message` is valid until the next non-const call.
  [[nodiscard]] Result<Next> Read(std::string_view* message);

  // Frees the memory of the message that Read returned last.
  void DropMessage();

  // Checks the message that has begun to arrive, as far as its first bytes allow.
  [[nodiscard]] Status CheckHead() const;

  // Size of the message that has begun to arrive, including its five-byte prefix. Empty until the
  // prefix is complete.
  [[nodiscard]] std::optional<size_t> announced_bytes() const;

  // Bytes that were received and not yet returned by Read.
  [[nodiscard]] size_t buffered_bytes() const { return buffer_.size() - offset_; }
  [[nodiscard]] size_t kept_bytes() const { return buffer_.capacity() + decoded_.size(); }
  // Returns the number of bytes that were decompressed since the last call.
  [[nodiscard]] size_t TakeInflatedBytes() { return std::exchange(inflated_bytes_, 0); }

 private:
  [[nodiscard]] Result<Next> Decode(std::string_view body, std::string_view* message);
  void Compact();

  Options options_;
  std::string buffer_;
  size_t offset_ = 0;
  std::string decoded_;
  size_t inflated_bytes_ = 0;
  Status failure_;
};

// The five-byte prefix of each message.
struct MessageHead {
  static constexpr size_t kBytes = 5;
  char bytes[kBytes];

  MessageHead(size_t size, bool compressed);
  [[nodiscard]] std::string_view view() const { return {bytes, kBytes}; }
};

}  // namespace keel::net
