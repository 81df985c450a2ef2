#include "base/coding.h"

#include <bit>
#include <limits>

namespace keel {

namespace {

template <class Int>
void AppendLittleEndian(std::string* out, Int value) {
  char bytes[sizeof(Int)];
  EncodeLittleEndian(bytes, value);
  out->append(bytes, sizeof(Int));
}

}  // namespace

void AppendFixed32(std::string* out, uint32_t value) { AppendLittleEndian(out, value); }
void AppendFixed64(std::string* out, uint64_t value) { AppendLittleEndian(out, value); }

void AppendVarint32(std::string* out, uint32_t value) { AppendVarint64(out, value); }

void AppendVarint64(std::string* out, uint64_t value) {
  char bytes[kVarint64BytesMax];
  out->append(bytes, static_cast<size_t>(EncodeVarint64(bytes, value) - bytes));
}

void AppendLengthPrefixed(std::string* out, std::string_view bytes) {
  AppendVarint64(out, bytes.size());
  out->append(bytes);
}

size_t VarintLength(uint64_t value) {
  const auto bits = static_cast<size_t>(std::bit_width(value | 1));
  return (bits + 6) / 7;
}

bool ByteReader::Fail() {
  ok_ = false;
  rest_ = {};
  return false;
}

bool ByteReader::ReadFixed32(uint32_t* value) {
  std::string_view bytes;
  if (!ReadBytes(sizeof(*value), &bytes)) return false;
  *value = DecodeFixed32(bytes.data());
  return true;
}

bool ByteReader::ReadFixed64(uint64_t* value) {
  std::string_view bytes;
  if (!ReadBytes(sizeof(*value), &bytes)) return false;
  *value = DecodeFixed64(bytes.data());
  return true;
}

bool ByteReader::ReadVarint32(uint32_t* value) {
  uint64_t wide = 0;
  if (!ReadVarint64(&wide)) return false;
  if (wide > std::numeric_limits<uint32_t>::max()) return Fail();
  *value = static_cast<uint32_t>(wide);
  return true;
}

bool ByteReader::ReadBytes(size_t size_bytes, std::string_view* value) {
  // A failed reader is empty, so reading zero bytes would succeed without the check of ok_.
  if (!ok_ || size_bytes > rest_.size()) return Fail();
  *value = rest_.substr(0, size_bytes);
  rest_.remove_prefix(size_bytes);
  return true;
}

bool ByteReader::ReadLengthPrefixed(std::string_view* value) {
  uint64_t size_bytes = 0;
  if (!ReadVarint64(&size_bytes)) return false;
  if (size_bytes > rest_.size()) return Fail();
  return ReadBytes(static_cast<size_t>(size_bytes), value);
}

}  // namespace keel
