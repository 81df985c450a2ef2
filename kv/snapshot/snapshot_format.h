// The format of a snapshot: a stream of chunks, which is sent to another member or written to a
// backup.
//
// A chunk is {length, checksum, body}; length and checksum are little-endian numbers of four and
// eight bytes. The checksum of a body is seeded with the previous chunk's checksum, so that a lost,
// repeated or moved chunk is detected. The first body is a header and the last one an end with the
// number of records. The bodies between them have the engine's records in key order.
// docs/design/kv_layout.md describes every byte. These are pure functions, which any thread may
// call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"

namespace keel::kv {

inline constexpr uint8_t kSnapshotFormat = 2;
// A receiver refuses larger chunks.
inline constexpr size_t kChunkBytesMax = size_t{64} << 20;
inline constexpr size_t kChunkHeaderBytes = 12;

struct SnapshotHeader {
  Index applied;
  Term applied_term;
  Revision revision;
  // A copy of the setting, which a restore must know before it writes the first record.
  bool has_encryption_at_rest = false;

  friend bool operator==(const SnapshotHeader&, const SnapshotHeader&) = default;
};

struct SnapshotRecord {
  std::string_view key;
  std::string_view value;
};

// A decoded chunk; its views point into the chunk's bytes.
struct ChunkBody {
  enum class Kind : uint8_t { kHeader = 1, kRecords = 2, kEnd = 3 };
  Kind kind = Kind::kRecords;
  SnapshotHeader header;
  std::vector<SnapshotRecord> records;
  uint64_t record_count = 0;
};

// Returns whether `bytes` are exactly one chunk, according to its length field.
[[nodiscard]] bool IsOneChunk(std::string_view bytes);
// Returns the kind of a complete chunk without verifying it.
[[nodiscard]] ChunkBody::Kind KindOf(std::string_view chunk);

// Returns the chunk for a body. *chain is the checksum of the previous chunk, and is set to that of
// this one.
[[nodiscard]] std::string SealChunk(std::string_view body, uint64_t* chain);
// Decodes a chunk. Returns DATA_LOSS for bytes that SealChunk and the encoders below could not have
// produced.
Status OpenChunk(std::string_view chunk, uint64_t* chain, ChunkBody* body);

[[nodiscard]] std::string EncodeHeaderBody(const SnapshotHeader& header);
[[nodiscard]] std::string EncodeEndBody(uint64_t record_count);
// A chunk of records is built in place without a copy, because records make up most of a snapshot.
[[nodiscard]] std::string BeginRecords(size_t bytes_expected);
void AppendRecord(std::string* chunk, const SnapshotRecord& record);
// Fills in the header of a chunk that BeginRecords has begun. *chain is used as in SealChunk.
void FinishChunk(std::string* chunk, uint64_t* chain);

}  // namespace keel::kv
