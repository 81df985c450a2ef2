// Verifies a snapshot as etcd's clients save it: a database whose size is a multiple of 512 bytes,
// followed by its SHA-256. One thread at a time uses the object.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/crypto/crypt.h"
#include "base/status.h"

namespace keel::backup {

class StreamSum {
 public:
  // Adds the next bytes of the stream and returns those that cannot be part of the checksum.
  [[nodiscard]] std::string Add(std::string_view bytes);
  // Called after the last Add. Returns DATA_LOSS if the checksum is wrong.
  Status Check();
  [[nodiscard]] uint64_t size_bytes() const { return size_bytes_; }
  // Returns the last 32 bytes.
  [[nodiscard]] const std::string& sum() const { return tail_; }

 private:
  Sha256 sha256_;
  std::string tail_;
  uint64_t size_bytes_ = 0;
};

}  // namespace keel::backup
