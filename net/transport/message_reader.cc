#include "net/transport/message_reader.h"

#include <algorithm>

#include "api/errors/list.h"
#include "net/transport/gzip.h"

namespace keel::net {

namespace {

// An idle stream frees its buffer if the buffer is larger than this.
constexpr size_t kKeptBytes = 16 * 1024;
// Limits the memory reserved for the rest of a message, per byte that has arrived.
constexpr size_t kRoomPerByte = 8;

uint32_t ReadBigEndian32(std::string_view bytes) {
  uint32_t value = 0;
  for (const char byte : bytes.substr(0, 4)) value = (value << 8) | static_cast<uint8_t>(byte);
  return value;
}

// Returns the size of the message at the start of `bytes`, including its prefix.
std::optional<size_t> ReadAnnouncedBytes(std::string_view bytes) {
  if (bytes.size() < MessageHead::kBytes) return std::nullopt;
  return MessageHead::kBytes + ReadBigEndian32(bytes.substr(1));
}

}  // namespace

MessageHead::MessageHead(size_t size, bool compressed)
    : bytes{static_cast<char>(compressed ? 1 : 0), static_cast<char>(size >> 24),
            static_cast<char>(size >> 16), static_cast<char>(size >> 8), static_cast<char>(size)} {}

void MessageReader::Append(std::string_view bytes) {
  Compact();
  const size_t needed = buffer_.size() + bytes.size();
  if (needed > buffer_.capacity()) {
    // Announcing a large message costs the peer nothing, so reserve memory only in proportion to
    // the bytes that have arrived.
    const auto announced = buffer_.empty() ? ReadAnnouncedBytes(bytes) : announced_bytes();
    const size_t whole = offset_ + announced.value_or(0);
    if (whole >= needed) {
      // A string that already has a buffer would at least double it.
      std::string larger;
      larger.reserve(std::min(whole, needed * kRoomPerByte));
      larger.append(buffer_).swap(buffer_);
    }
  }
  buffer_.append(bytes);
}

void MessageReader::Compact() {
  if (offset_ == 0) return;
  if (offset_ < buffer_.size()) {
    // Move the rest only if it is shorter than the part that was already read.
    if (offset_ < buffer_.size() - offset_) return;
    buffer_.erase(0, offset_);
    // Otherwise one byte of the next message would keep the memory of the last one.
    if (buffer_.capacity() > kKeptBytes) buffer_.shrink_to_fit();
  } else if (buffer_.capacity() > kKeptBytes) {
    std::string().swap(buffer_);
  } else {
    buffer_.clear();
  }
  offset_ = 0;
}

void MessageReader::Clear() {
  std::string().swap(buffer_);
  offset_ = 0;
  DropMessage();
}

Status MessageReader::CheckHead() const {
  const std::string_view rest = std::string_view(buffer_).substr(offset_);
  if (rest.empty()) return {};
  const auto flag = static_cast<uint8_t>(rest[0]);
  if (flag > 1) return Internal("a message has an unknown compression flag");
  if (flag == 1 && options_.encoding == Encoding::kIdentity) {
    return Internal("a message is compressed, but no grpc-encoding was announced");
  }
  if (rest.size() < MessageHead::kBytes) return {};
  const size_t size = ReadBigEndian32(rest.substr(1));
  if (size <= options_.message_bytes_max) return {};
  return StatusOf(ApiError::kMessageTooLarge, " (" + std::to_string(size) + " vs. " +
                                                  std::to_string(options_.message_bytes_max) + ")");
}

void MessageReader::DropMessage() {
  Compact();
  if (!decoded_.empty()) std::string().swap(decoded_);
}

std::optional<size_t> MessageReader::announced_bytes() const {
  return ReadAnnouncedBytes(std::string_view(buffer_).substr(offset_));
}

Result<MessageReader::Next> MessageReader::Read(std::string_view* message) {
  if (failure_.ok()) failure_ = CheckHead();
  if (!failure_.ok()) return failure_;
  Compact();
  const std::string_view rest = std::string_view(buffer_).substr(offset_);
  if (rest.size() < MessageHead::kBytes) return Next::kNeedMore;
  const size_t size = ReadBigEndian32(rest.substr(1));
  if (rest.size() - MessageHead::kBytes < size) return Next::kNeedMore;
  offset_ += MessageHead::kBytes + size;
  const std::string_view body = rest.substr(MessageHead::kBytes, size);
  if (rest[0] == 1) return Decode(body, message);
  *message = body;
  return Next::kMessage;
}

Result<MessageReader::Next> MessageReader::Decode(std::string_view body,
                                                  std::string_view* message) {
  Result<std::string> decoded = Gunzip(body, options_.message_bytes_max);
  inflated_bytes_ += decoded.ok() ? decoded->size() : options_.message_bytes_max;
  if (!decoded.ok()) {
    failure_ = decoded.status();
    return failure_;
  }
  decoded_ = std::move(decoded).value();
  *message = decoded_;
  return Next::kMessage;
}

}  // namespace keel::net
