// Helpers for the headers and trailers of all backup files: their checksum, and the codes for
// compression and encryption.
//
// These are pure functions, which any thread may call.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace keel::backup {

inline constexpr size_t kChecksumBytes = 8;
// The codes for a file's compression and encryption; 0 means none.
inline constexpr uint8_t kZstd = 1;
inline constexpr uint8_t kAes256Gcm = 1;

// Appends the checksum of all bytes.
void AppendChecksum(std::string* bytes);
// Returns `bytes` without the checksum at their end, or an empty text if the checksum is wrong.
[[nodiscard]] std::string_view WithoutChecksum(std::string_view bytes);
// Returns the checksum at the end of `bytes`.
[[nodiscard]] uint64_t ChecksumAtEnd(std::string_view bytes);

}  // namespace keel::backup
