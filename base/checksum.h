// Checksums for stored and sent bytes. They detect accidental damage, not deliberate changes.
//
// All checksums are 64-bit XXH3; formats that save space use the low 32 bits. The values are part
// of the disk and wire formats and never change. The seed distinguishes streams whose bytes may be
// equal, and links a record to its predecessor.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

struct XXH3_state_s;

namespace keel {

// Returns the CRC-32C that the files of LevelDB and etcd use. `before` is that of the earlier
// bytes.
[[nodiscard]] uint32_t Crc32c(std::string_view bytes, uint32_t before = 0);

[[nodiscard]] uint64_t Checksum(std::string_view bytes, uint64_t seed = 0);
[[nodiscard]] uint32_t Checksum32(std::string_view bytes, uint64_t seed = 0);

// Computes the same checksum over bytes that arrive in pieces of any size. Only one thread at a
// time may use an object.
class StreamingChecksum {
 public:
  explicit StreamingChecksum(uint64_t seed = 0);

  void Append(std::string_view bytes);
  // Returns the checksum of all bytes appended so far; the caller may append more.
  [[nodiscard]] uint64_t Digest() const;
  void Reset(uint64_t seed = 0);

 private:
  struct Free {
    void operator()(XXH3_state_s* state) const;
  };

  std::unique_ptr<XXH3_state_s, Free> state_;
};

}  // namespace keel
