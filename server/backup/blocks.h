// The blocks of backup files: parts of a byte stream, compressed by zstd, optionally encrypted, and
// chained by checksums.
//
// A block is {stored bytes, raw bytes, checksum, data}; the first three are little-endian numbers
// of four, four and eight bytes. The checksum covers the two lengths and the data, and is seeded
// with the previous checksum, so that every changed, lost, repeated or moved block is detected. One
// thread at a time uses these classes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/crypto/crypt.h"
#include "base/result.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace keel::backup {

inline constexpr size_t kBlockHeaderBytes = 16;
// Raw bytes per block; the last block of a file is shorter.
inline constexpr size_t kBlockRawBytes = size_t{1} << 20;
// The largest block that a reader accepts: zstd's worst case plus the authentication tag.
inline constexpr size_t kStoredBytesMax = kBlockRawBytes + (size_t{64} << 10);

// The start of a chain of blocks.
struct ChainStart {
  uint64_t seed = 0;
  std::unique_ptr<Cipher> cipher;  // null: not encrypted
};

class BlockSealer {
 public:
  explicit BlockSealer(ChainStart start);
  ~BlockSealer();
  BlockSealer(const BlockSealer&) = delete;
  BlockSealer& operator=(const BlockSealer&) = delete;

  // Encodes at most kBlockRawBytes bytes.
  [[nodiscard]] std::string Seal(std::string_view raw);
  [[nodiscard]] uint64_t chain() const { return chain_; }
  [[nodiscard]] uint64_t count() const { return count_; }

 private:
  std::unique_ptr<Cipher> cipher_;
  ZSTD_CCtx_s* const context_;
  std::string packed_;  // a buffer that is large enough for any block
  uint64_t chain_;
  uint64_t count_ = 0;
};

class BlockOpener {
 public:
  explicit BlockOpener(ChainStart start);
  ~BlockOpener();
  BlockOpener(const BlockOpener&) = delete;
  BlockOpener& operator=(const BlockOpener&) = delete;

  // Returns the number of stored bytes after a block's header, or DATA_LOSS if the number is
  // impossible.
  [[nodiscard]] static Result<size_t> StoredBytes(std::string_view header);
  // Returns the raw bytes of a complete block.
  [[nodiscard]] Result<std::string> Open(std::string_view block);
  [[nodiscard]] uint64_t chain() const { return chain_; }
  [[nodiscard]] uint64_t count() const { return count_; }

 private:
  std::unique_ptr<Cipher> cipher_;
  ZSTD_DCtx_s* const context_;
  uint64_t chain_;
  uint64_t count_ = 0;
};

}  // namespace keel::backup
