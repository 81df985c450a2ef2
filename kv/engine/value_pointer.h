// The two ways to say where a large value is: in a value file, and in the Raft log. Plain values.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/checksum.h"

namespace keel::kv {

struct ValuePointer {
  uint64_t file = 0;  // 0: there is no pointer
  uint64_t offset = 0;
  uint32_t size_bytes = 0;
  uint32_t checksum = 0;

  [[nodiscard]] static uint32_t ChecksumOf(std::string_view value) {
    return static_cast<uint32_t>(Checksum(value));
  }
  [[nodiscard]] bool Matches(std::string_view value) const {
    return value.size() == size_bytes && ChecksumOf(value) == checksum;
  }

  friend bool operator==(const ValuePointer&, const ValuePointer&) = default;
};

// Bytes in a segment of the log. They are durable, and never change while the file has another
// name.
struct LogPlace {
  std::string_view path;  // empty: the place is unknown
  uint64_t offset = 0;

  [[nodiscard]] LogPlace Plus(uint64_t bytes) const { return {path, offset + bytes}; }
};

}  // namespace keel::kv
