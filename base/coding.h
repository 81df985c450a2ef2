// Encodes numbers and byte strings, and decodes bytes that may be damaged.
//
// Fixed-width numbers are little-endian on every machine. A varint holds seven bits per byte,
// lowest first; the top bit says that more bytes follow. Only the shortest form is valid, so that
// equal values have equal bytes and equal checksums. A length-prefixed string is a varint length
// followed by the bytes.
//
// Appending cannot fail. Decoders read through ByteReader, which never looks outside its input and
// remembers the first failure, so that a decoder may read all its fields and call ok() once at the
// end. Nothing here is shared between threads; readers borrow their input.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace keel {

// A varint has at most ceil(64 / 7) bytes.
inline constexpr size_t kVarint64BytesMax = 10;

void AppendFixed32(std::string* out, uint32_t value);
void AppendFixed64(std::string* out, uint64_t value);
void AppendVarint32(std::string* out, uint32_t value);
void AppendVarint64(std::string* out, uint64_t value);
void AppendLengthPrefixed(std::string* out, std::string_view bytes);

// Returns the number of bytes that AppendVarint64 would append.
[[nodiscard]] size_t VarintLength(uint64_t value);

// Writes the varint at `at`, where the caller has made room, and returns the position behind it. It
// serves encoders that collect many numbers before they append.
inline char* EncodeVarint64(char* at, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>((value & 0x7f) | 0x80);
  *at++ = static_cast<char>(value);
  return at;
}

// Reads a varint from [at, end) and returns the position behind it. Returns null if the bytes are
// no valid varint, or if `at` is null, so that a decoder may check only its last call.
inline const char* DecodeVarint64(const char* at, const char* end, uint64_t* value) {
  if (at == nullptr) return nullptr;
  uint64_t result = 0;
  for (int shift = 0; at != end && shift < 64; shift += 7) {
    const uint64_t byte = static_cast<unsigned char>(*at++);
    result |= (byte & 0x7f) << shift;
    if (byte >= 0x80) continue;
    // A last byte of zero is not the shortest form. The tenth byte can hold only the 64th bit.
    if (shift != 0 && (byte == 0 || (shift == 63 && byte > 1))) return nullptr;
    *value = result;
    return at;
  }
  return nullptr;
}

// Writes the same bytes on little-endian and big-endian machines.
template <class Int>
void EncodeLittleEndian(char* at, Int value) {
  if constexpr (std::endian::native == std::endian::little) {
    std::memcpy(at, &value, sizeof(Int));
  } else {
    for (size_t i = 0; i < sizeof(Int); ++i) at[i] = static_cast<char>(value >> (8 * i));
  }
}

template <class Int>
Int DecodeLittleEndian(const char* at) {
  Int value = 0;
  if constexpr (std::endian::native == std::endian::little) {
    std::memcpy(&value, at, sizeof(Int));
    return value;
  }
  for (size_t i = 0; i < sizeof(Int); ++i) {
    value |= static_cast<Int>(static_cast<unsigned char>(at[i])) << (8 * i);
  }
  return value;
}

// Reads or writes a number in place, for records whose checksum or length is known only after their
// body. The caller guarantees that 4 or 8 bytes are at the pointer.
inline void EncodeFixed32(char* at, uint32_t value) { EncodeLittleEndian(at, value); }
inline void EncodeFixed64(char* at, uint64_t value) { EncodeLittleEndian(at, value); }
[[nodiscard]] inline uint32_t DecodeFixed32(const char* at) {
  return DecodeLittleEndian<uint32_t>(at);
}
[[nodiscard]] inline uint64_t DecodeFixed64(const char* at) {
  return DecodeLittleEndian<uint64_t>(at);
}

// A cursor over bytes from a disk or a network.
//
// A failed read returns false, leaves *value unchanged, and makes every later read fail too, so
// that a decoder never takes damaged bytes for data.
class ByteReader {
 public:
  // Borrows `input`; the string views that it returns point into `input`.
  explicit ByteReader(std::string_view input) : rest_(input) {}

  bool ReadByte(uint8_t* value);
  bool ReadFixed32(uint32_t* value);
  bool ReadFixed64(uint64_t* value);
  bool ReadVarint32(uint32_t* value);
  bool ReadVarint64(uint64_t* value);
  bool ReadBytes(size_t size_bytes, std::string_view* value);
  bool ReadLengthPrefixed(std::string_view* value);

  // Returns false after the first failed read.
  [[nodiscard]] bool ok() const { return ok_; }
  // Returns whether every byte was read without a failure. A decoder of a whole message checks this
  // last.
  [[nodiscard]] bool AtEnd() const { return ok_ && rest_.empty(); }
  // Returns the bytes that are not yet read; they are empty after a failure.
  [[nodiscard]] std::string_view rest() const { return rest_; }

 private:
  bool Fail();

  std::string_view rest_;
  bool ok_ = true;
};

inline bool ByteReader::ReadByte(uint8_t* value) {
  if (rest_.empty()) return Fail();
  *value = static_cast<uint8_t>(rest_.front());
  rest_.remove_prefix(1);
  return true;
}

inline bool ByteReader::ReadVarint64(uint64_t* value) {
  const char* const end = rest_.data() + rest_.size();
  const char* const next = DecodeVarint64(rest_.data(), end, value);
  if (next == nullptr) return Fail();
  rest_ = {next, end};
  return true;
}

}  // namespace keel
