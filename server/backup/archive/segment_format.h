// The format of an archive segment's header, trailer and entries; docs/design/backup_format.md
// describes it.
//
// A segment has a run of committed entries without a gap. Between header and trailer there are
// blocks (server/backup/blocks.h), whose raw bytes are the entries. The hash of each entry is
// chained to the previous entry, not to the previous file. So two files fit together if the hash at
// the end of one equals the hash at the start of the other, no matter which leaders wrote them or
// where they divided the log. These are pure functions, which any thread may call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/coding.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel::backup {

inline constexpr uint32_t kSegmentFormat = 5;
// The version of the commands' encoding and effects. Readers refuse greater levels than they know.
inline constexpr uint8_t kArchiveLevel = 1;
inline constexpr size_t kSegmentHeaderBytes = 128;
inline constexpr size_t kSegmentTrailerBytes = 136;

// A position between two entries of the log, with the chain hash there.
struct ArchivePosition {
  Index index;           // of the last entry before the position
  Term term;             // of the same entry
  uint64_t time_ms = 0;  // the log time (kv/index/log_time.h)
  uint64_t chain = 0;

  friend bool operator==(const ArchivePosition&, const ArchivePosition&) = default;
};
// Returns the start of a chain after a base. Every member computes the same hash for it.
[[nodiscard]] ArchivePosition BeginChain(uint64_t cluster_id, const ArchivePosition& base);

struct ArchivedEntry {
  uint8_t kind = 0;  // the kind in the log
  Term term;
  uint64_t time_ms = 0;  // the log time after the entry
  std::string payload;

  friend bool operator==(const ArchivedEntry&, const ArchivedEntry&) = default;
};
// Moves `at` to the position after the entry.
void Advance(const ArchivedEntry& entry, ArchivePosition* at);

void AppendArchivedEntry(std::string* out, const ArchivedEntry& entry);
[[nodiscard]] bool ReadArchivedEntry(ByteReader* reader, ArchivedEntry* entry);

struct SegmentHeader {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;     // the leader that wrote the segment
  ArchivePosition previous;   // the position before its first entry
  bool begins_chain = false;  // the segment follows a base, so it needs no earlier segment
  uint64_t written_ms = 0;
  // An encrypted segment also masks its two chain hashes with the file's key. They are computed
  // from the entries, so an attacker could otherwise use them to check a guess of an entry's
  // content.
  bool is_encrypted = false;
  std::string salt;  // kSaltBytes bytes; empty unless encrypted
  uint32_t key_check = 0;
  uint64_t key_id = 0;

  friend bool operator==(const SegmentHeader&, const SegmentHeader&) = default;
};
[[nodiscard]] std::string EncodeSegmentHeader(const SegmentHeader& header);
// Returns FAILED_PRECONDITION for another format or a newer level, and DATA_LOSS for
// damage.
[[nodiscard]] Result<SegmentHeader> DecodeSegmentHeader(std::string_view bytes);
[[nodiscard]] uint64_t SegmentChainSeed(std::string_view header_bytes);

struct SegmentTrailer {
  uint64_t blocks = 0;
  uint64_t raw_bytes = 0;
  uint64_t entries = 0;
  uint64_t first_time_ms = 0;
  ArchivePosition last;
  Revision revision;  // after the last entry; none: unknown
  uint64_t file_bytes = 0;
  uint64_t block_chain = 0;
  std::string sum;  // SHA-256 of all bytes before the trailer

  friend bool operator==(const SegmentTrailer&, const SegmentTrailer&) = default;
};
[[nodiscard]] std::string EncodeSegmentTrailer(const SegmentTrailer& trailer);
[[nodiscard]] Result<SegmentTrailer> DecodeSegmentTrailer(std::string_view bytes);

}  // namespace keel::backup
