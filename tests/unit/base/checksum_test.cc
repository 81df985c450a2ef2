#include "base/checksum.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/prng.h"

namespace keel {
namespace {

std::string RandomBytes(size_t size_bytes) {
  Prng prng(size_bytes);
  std::string bytes;
  while (bytes.size() < size_bytes) bytes.push_back(static_cast<char>(prng.Below(256)));
  return bytes;
}

// One byte at a time takes the table; longer pieces take the processor's instruction.
TEST(Checksum, Crc32cIsTheSameInPiecesOfAnyLength) {
  EXPECT_EQ(Crc32c("123456789"), 0xe3069283u);
  const std::string bytes = RandomBytes(100);
  uint32_t bytewise = 0;
  for (size_t length = 1; length <= bytes.size(); ++length) {
    bytewise = Crc32c(bytes.substr(length - 1, 1), bytewise);
    EXPECT_EQ(Crc32c(bytes.substr(0, length)), bytewise) << length;
    EXPECT_EQ(Crc32c(bytes.substr(length), bytewise), Crc32c(bytes)) << length;
  }
}

// Files and messages contain these checksums, so they must never change.
TEST(Checksum, ValuesNeverChange) {
  EXPECT_EQ(Checksum(""), 0x2d06800538d394c2u);
  EXPECT_EQ(Checksum("a"), 0xe6c632b61e964e1fu);
  EXPECT_EQ(Checksum("a", 1), 0xd2f6d0996f37a720u);
  EXPECT_EQ(Checksum(std::string(1000, 'k')), 0x308ce2f421066779u);
  EXPECT_EQ(Checksum(std::string(1000, 'k'), 7), 0x507d223ebfc0fccdu);
}

TEST(Checksum, Checksum32IsTheLowerHalf) {
  EXPECT_EQ(Checksum32("a"), 0x1e964e1fu);
  EXPECT_EQ(Checksum32("a", 1), 0x6f37a720u);
}

TEST(Checksum, DetectsEveryFlippedBit) {
  const std::string bytes = RandomBytes(64);
  const uint64_t right = Checksum(bytes);
  for (size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    std::string damaged = bytes;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_NE(Checksum(damaged), right) << "bit " << bit;
  }
}

TEST(Checksum, DiffersForZerosOfDifferentLengths) {
  EXPECT_NE(Checksum(std::string(8, '\0')), Checksum(std::string(9, '\0')));
  EXPECT_NE(Checksum(""), Checksum(std::string(1, '\0')));
}

TEST(StreamingChecksum, DoesNotDependOnTheSizeOfThePieces) {
  for (size_t size : {0, 1, 16, 17, 240, 241, 1024, 5000}) {
    const std::string bytes = RandomBytes(size);
    for (size_t piece : {1, 7, 64, 4096}) {
      StreamingChecksum stream(11);
      for (size_t at = 0; at < size; at += piece) {
        stream.Append(std::string_view(bytes).substr(at, piece));
      }
      EXPECT_EQ(stream.Digest(), Checksum(bytes, 11)) << size << " in pieces of " << piece;
    }
  }
}

TEST(StreamingChecksum, ContinuesAfterADigest) {
  StreamingChecksum stream;
  stream.Append("ab");
  EXPECT_EQ(stream.Digest(), Checksum("ab"));
  stream.Append("");
  EXPECT_EQ(stream.Digest(), Checksum("ab"));
  stream.Append("c");
  EXPECT_EQ(stream.Digest(), Checksum("abc"));
}

TEST(StreamingChecksum, ResetStartsANewChecksum) {
  StreamingChecksum stream(3);
  stream.Append("noise");
  stream.Reset(5);
  EXPECT_EQ(stream.Digest(), Checksum("", 5));
  stream.Append("abc");
  EXPECT_EQ(stream.Digest(), Checksum("abc", 5));
}

TEST(StreamingChecksum, MoveKeepsTheState) {
  StreamingChecksum from;
  from.Append("ab");
  StreamingChecksum to = std::move(from);
  to.Append("c");
  EXPECT_EQ(to.Digest(), Checksum("abc"));
}

}  // namespace
}  // namespace keel
