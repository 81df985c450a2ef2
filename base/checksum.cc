#include "base/checksum.h"

#include <array>

#include <xxhash.h>
// Where the library has this header, its functions use the widest vector instructions of the CPU.
// The checksums are the same.
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

#include "base/check.h"
#include "base/coding.h"

namespace keel {

namespace {

uint32_t UpdateCrcByTable(std::string_view bytes, uint32_t crc) {
  static constexpr std::array<uint32_t, 256> kTable = [] {
    std::array<uint32_t, 256> table{};
    for (uint32_t i = 0; i < table.size(); ++i) {
      uint32_t entry = i;
      for (int bit = 0; bit < 8; ++bit) entry = (entry >> 1) ^ ((entry & 1) != 0 ? 0x82f63b78u : 0);
      table[i] = entry;
    }
    return table;
  }();
  for (const char c : bytes) {
    crc = kTable[(crc ^ static_cast<unsigned char>(c)) & 0xff] ^ (crc >> 8);
  }
  return crc;
}

#if defined(__x86_64__)
// The processor's instruction is twenty times as fast as the table.
[[gnu::target("sse4.2")]] uint32_t UpdateCrcByProcessor(std::string_view bytes, uint64_t crc) {
  for (; bytes.size() >= sizeof(uint64_t); bytes.remove_prefix(sizeof(uint64_t))) {
    crc = __builtin_ia32_crc32di(crc, DecodeFixed64(bytes.data()));
  }
  return UpdateCrcByTable(bytes, static_cast<uint32_t>(crc));
}
#endif

}  // namespace

uint32_t Crc32c(std::string_view bytes, uint32_t before) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("sse4.2")) return ~UpdateCrcByProcessor(bytes, ~before);
#endif
  return ~UpdateCrcByTable(bytes, ~before);
}

uint64_t Checksum(std::string_view bytes, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

uint32_t Checksum32(std::string_view bytes, uint64_t seed) {
  return static_cast<uint32_t>(Checksum(bytes, seed));
}

void StreamingChecksum::Free::operator()(XXH3_state_s* state) const { XXH3_freeState(state); }

StreamingChecksum::StreamingChecksum(uint64_t seed) : state_(XXH3_createState()) {
  KEEL_CHECK(state_ != nullptr) << "cannot allocate the state of a checksum: out of memory";
  Reset(seed);
}

void StreamingChecksum::Append(std::string_view bytes) {
  if (bytes.empty()) return;
  KEEL_CHECK(XXH3_64bits_update(state_.get(), bytes.data(), bytes.size()) == XXH_OK);
}

uint64_t StreamingChecksum::Digest() const { return XXH3_64bits_digest(state_.get()); }

void StreamingChecksum::Reset(uint64_t seed) {
  KEEL_CHECK(XXH3_64bits_reset_withSeed(state_.get(), seed) == XXH_OK);
}

}  // namespace keel
