// The format of a snapshot file's header and trailer; docs/design/backup_format.md describes it.
//
// Between them there are blocks (server/backup/blocks.h), whose raw bytes are the chunks of a
// snapshot (kv/snapshot/snapshot_format.h). These are pure functions, which any thread may call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/crypto/crypt.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel::backup {

inline constexpr uint32_t kFileFormat = 5;
inline constexpr size_t kFileHeaderBytes = 128;
inline constexpr size_t kFileTrailerBytes = 104;

struct FileHeader {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;  // the member that sent the snapshot
  Index applied;
  Term applied_term;
  Revision revision;
  bool has_encryption_at_rest = false;  // the cluster; the file itself may be plain
  uint64_t saved_ms = 0;                // from the wall clock of the program that saved it
  bool is_encrypted = false;
  std::string salt;  // kSaltBytes bytes; zeros unless encrypted
  uint32_t key_check = 0;
  uint64_t key_id = 0;

  friend bool operator==(const FileHeader&, const FileHeader&) = default;
};
[[nodiscard]] std::string EncodeFileHeader(const FileHeader& header);
// Returns FAILED_PRECONDITION for another format, and DATA_LOSS for all other bytes that are no
// header. A restore from an archive then tries an older base.
[[nodiscard]] Result<FileHeader> DecodeFileHeader(std::string_view bytes);
// Returns the seed of the blocks' checksum chain, which is the header's own checksum.
[[nodiscard]] uint64_t ChainSeed(std::string_view header_bytes);

struct FileTrailer {
  uint64_t blocks = 0;
  uint64_t raw_bytes = 0;
  uint64_t records = 0;
  uint64_t versions = 0;  // versions of all keys, counted as in etcd
  Revision compacted;
  uint64_t file_bytes = 0;  // including the trailer
  uint64_t chain = 0;       // the checksum of the last block
  std::string sum;          // SHA-256 of all bytes before the trailer

  friend bool operator==(const FileTrailer&, const FileTrailer&) = default;
};
[[nodiscard]] std::string EncodeFileTrailer(const FileTrailer& trailer);
[[nodiscard]] Result<FileTrailer> DecodeFileTrailer(std::string_view bytes);

}  // namespace keel::backup
