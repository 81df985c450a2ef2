// SipHash-1-3 with a result of 128 bits (Aumasson and Bernstein, 2012). Unlike a checksum, it is
// made for input from an attacker: without the secret, nobody can find two inputs with one result.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <string_view>

#include "base/coding.h"

namespace keel::kv {

using Bits128 = std::array<uint64_t, 2>;

[[nodiscard]] inline Bits128 SipHash(std::string_view bytes, const Bits128& secret) {
  uint64_t a = secret[0] ^ 0x736f6d6570736575;
  uint64_t b = secret[1] ^ 0x646f72616e646f6d ^ 0xee;
  uint64_t c = secret[0] ^ 0x6c7967656e657261;
  uint64_t d = secret[1] ^ 0x7465646279746573;
  const auto mix = [&] {
    a += b;
    c += d;
    b = std::rotl(b, 13) ^ a;
    d = std::rotl(d, 16) ^ c;
    a = std::rotl(a, 32) + d;
    c += b;
    b = std::rotl(b, 17) ^ c;
    d = std::rotl(d, 21) ^ a;
    c = std::rotl(c, 32);
  };
  const auto absorb = [&](uint64_t word) {
    d ^= word;
    mix();
    a ^= word;
  };
  const auto squeeze = [&] {
    for (int round = 0; round < 3; ++round) mix();
    return a ^ b ^ c ^ d;
  };
  uint64_t last_word = uint64_t{bytes.size()} << 56;
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) absorb(DecodeFixed64(bytes.data()));
  for (size_t i = 0; i < bytes.size(); ++i) {
    last_word |= uint64_t{static_cast<uint8_t>(bytes[i])} << (8 * i);
  }
  absorb(last_word);
  c ^= 0xee;
  const uint64_t first = squeeze();
  b ^= 0xdd;
  return {first, squeeze()};
}

}  // namespace keel::kv
