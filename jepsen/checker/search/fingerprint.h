// Fingerprints of texts that grow, and of sets of calls.
//
// TextFingerprint is a polynomial hash modulo 2^61 - 1 with two bases and has 122 bits. The
// fingerprints of two texts give the fingerprint of their concatenation. SetFingerprint combines
// its members by xor and has 128 bits. With all values that fit in memory the chance of a collision
// is about 2^-100, so the checkers ignore it. These are plain value types.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace keel::jepsen {

struct TextFingerprint {
  uint64_t first = 0;
  uint64_t second = 0;
  // The bases to the power of the length, which a concatenation needs.
  uint64_t first_shift = 1;
  uint64_t second_shift = 1;
  size_t length = 0;

  [[nodiscard]] static TextFingerprint Of(std::string_view text);
  void Append(char byte);
  [[nodiscard]] TextFingerprint Then(const TextFingerprint& piece) const;
  [[nodiscard]] std::string ToKey() const;

  friend bool operator==(const TextFingerprint& a, const TextFingerprint& b) {
    return a.first == b.first && a.second == b.second;
  }

  struct Hash {
    size_t operator()(const TextFingerprint& of) const { return of.first ^ (of.second << 3); }
  };
};

struct SetFingerprint {
  uint64_t high = 0;
  uint64_t low = 0;

  // Adds the member, or removes it if the set contains it.
  void Toggle(uint64_t member);
  // Returns the fingerprint of the set combined with a number.
  [[nodiscard]] SetFingerprint With(uint64_t number) const;

  friend bool operator==(const SetFingerprint&, const SetFingerprint&) = default;
};

}  // namespace keel::jepsen
