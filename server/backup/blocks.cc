#include "server/backup/blocks.h"

// ZSTD_c_literalCompressionMode is an experimental parameter of zstd.
#define ZSTD_STATIC_LINKING_ONLY
#include <zstd.h>

#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"

namespace keel::backup {

namespace {

constexpr size_t kLengthsBytes = 8;

// A backup should not be slower than the network, nor take much processor time from its member.
// Compared with level 1, this level compresses 5 % less and takes 10 to 20 % less time. Its hash
// table fits in a processor's first cache.
constexpr int kLevel = -2;
constexpr int kHashLog = 13;

ZSTD_CCtx* NewContext() {
  ZSTD_CCtx* const context = ZSTD_createCCtx();
  KEEL_CHECK(context != nullptr) << "cannot create a zstd context: out of memory";
  (void)ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, kLevel);
  (void)ZSTD_CCtx_setParameter(context, ZSTD_c_hashLog, kHashLog);
  // Levels below 1 do not compress literals by default, but most of the savings in values come from
  // there. A zstd that does not know the parameter writes larger but valid files.
  (void)ZSTD_CCtx_setParameter(context, ZSTD_c_literalCompressionMode, ZSTD_lcm_huffman);
  return context;
}

uint64_t SumOf(std::string_view lengths, std::string_view stored, uint64_t seed) {
  return Checksum(stored, Checksum(lengths, seed));
}

}  // namespace

BlockSealer::BlockSealer(ChainStart start)
    : cipher_(std::move(start.cipher)), context_(NewContext()), chain_(start.seed) {}

BlockSealer::~BlockSealer() { ZSTD_freeCCtx(context_); }

std::string BlockSealer::Seal(std::string_view raw) {
  KEEL_CHECK(raw.size() <= kBlockRawBytes) << "a block of " << raw.size() << " bytes";
  packed_.resize(ZSTD_compressBound(kBlockRawBytes));
  const size_t size =
      ZSTD_compress2(context_, packed_.data(), packed_.size(), raw.data(), raw.size());
  KEEL_CHECK(ZSTD_isError(size) == 0) << "zstd: " << ZSTD_getErrorName(size);
  std::string_view stored = std::string_view(packed_).substr(0, size);
  std::string encrypted;
  if (cipher_ != nullptr) {
    encrypted = cipher_->Seal({.number = count_, .bytes = stored});
    stored = encrypted;
  }
  std::string block;
  block.reserve(kBlockHeaderBytes + stored.size());
  AppendFixed32(&block, static_cast<uint32_t>(stored.size()));
  AppendFixed32(&block, static_cast<uint32_t>(raw.size()));
  chain_ = SumOf(block, stored, chain_);
  AppendFixed64(&block, chain_);
  ++count_;
  return block.append(stored);
}

BlockOpener::BlockOpener(ChainStart start)
    : cipher_(std::move(start.cipher)), context_(ZSTD_createDCtx()), chain_(start.seed) {}

BlockOpener::~BlockOpener() { ZSTD_freeDCtx(context_); }

Result<size_t> BlockOpener::StoredBytes(std::string_view header) {
  if (header.size() < kBlockHeaderBytes) return DataLoss("the file ends within a block");
  const size_t stored = DecodeFixed32(header.data());
  const size_t raw = DecodeFixed32(header.data() + 4);
  if (stored > kStoredBytesMax || raw > kBlockRawBytes) {
    return DataLoss("a block's header is damaged");
  }
  return stored;
}

Result<std::string> BlockOpener::Open(std::string_view block) {
  KEEL_ASSIGN_OR_RETURN(const size_t stored_bytes, StoredBytes(block));
  std::string_view stored = block.substr(kBlockHeaderBytes);
  if (stored.size() != stored_bytes) return DataLoss("the file ends within a block");
  const uint64_t sum = SumOf(block.substr(0, kLengthsBytes), stored, chain_);
  if (DecodeFixed64(block.data() + kLengthsBytes) != sum) {
    return DataLoss("a block is damaged, missing or out of order");
  }
  std::string plain;
  if (cipher_ != nullptr) {
    KEEL_ASSIGN_OR_RETURN(plain, cipher_->Open({.number = count_, .bytes = stored}));
    stored = plain;
  }
  std::string raw(DecodeFixed32(block.data() + 4), '\0');
  const size_t size =
      ZSTD_decompressDCtx(context_, raw.data(), raw.size(), stored.data(), stored.size());
  if (ZSTD_isError(size) != 0 || size != raw.size())
    return DataLoss("a block cannot be decompressed");
  chain_ = sum;
  ++count_;
  return raw;
}

}  // namespace keel::backup
