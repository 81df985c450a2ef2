// The format of the log on disk: segment headers and records. docs/design/wal_format.md describes
// it in full.
//
// A segment is a file of preallocated length. It begins with a header, stored twice; records follow
// from kFirstRecordOffset on, each at a multiple of eight bytes. The checksum of a record is seeded
// with that of the previous record, and the first one with the header's, which covers the segment's
// incarnation. So bytes left over from an earlier use of the file never verify.
//
// Encoding appends to a buffer. Decoding accepts damaged bytes and never reads outside of its
// input. These are pure functions, which any thread may call.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/result.h"
#include "wal/types.h"

namespace keel::wal {

inline constexpr uint32_t kFormatVersion = 1;

inline constexpr size_t kHeaderBytes = 128;
inline constexpr uint64_t kHeaderCopyOffset = 2048;
inline constexpr uint64_t kFirstRecordOffset = 4096;

inline constexpr size_t kRecordHeaderBytes = 40;
inline constexpr size_t kRecordAlignment = 8;
inline constexpr size_t kMarkPayloadBytes = 40;
inline constexpr size_t kMarkBytes = kRecordHeaderBytes + kMarkPayloadBytes;

// Links a segment to its predecessor: the record that ends at `offset` of segment `sequence`.
struct Link {
  uint64_t sequence = 0;  // 0: there is no predecessor, the log begins here
  uint64_t offset = 0;
  uint64_t checksum = 0;
};

struct SegmentHeader {
  uint32_t format_version = kFormatVersion;
  NodeId member;
  uint64_t sequence = 0;
  // A new number for every use of a file, so that old records in a recycled file are never read as
  // new ones.
  uint64_t incarnation = 0;
  Link previous;
  Position last;  // the last entry when this segment was begun
  Position base;  // the base when this segment was begun
  uint64_t segment_bytes = 0;
  uint64_t checksum = 0;  // set by encoding and by decoding
};

// Returns the first kFirstRecordOffset bytes of a segment. Sets header->checksum.
[[nodiscard]] std::string EncodeSegmentHeader(SegmentHeader* header);

struct HeaderCopies {
  std::optional<SegmentHeader> header;
  bool both_valid = false;
};
// Decodes the header from the first bytes of a file, which may be too few. Returns
// FAILED_PRECONDITION if they have a newer format, or one from before the first published version.
[[nodiscard]] Result<HeaderCopies> DecodeSegmentHeader(std::string_view bytes);

enum class RecordType : uint8_t {
  kEntry = 1,
  kMark = 2,  // begins a batch, or seals the log
  kBase = 3,  // the log begins after this position from now on
};

struct Record {
  RecordType type = RecordType::kEntry;
  uint8_t kind = 0;  // the kind of the entry, or the MarkKind of the mark
  // The position of the entry, of the base, or of the last entry before a mark.
  Term term;
  Index index;
  std::string_view payload;
};

[[nodiscard]] constexpr size_t RecordBytes(size_t payload_bytes) {
  const size_t bare = kRecordHeaderBytes + payload_bytes;
  return (bare + kRecordAlignment - 1) / kRecordAlignment * kRecordAlignment;
}

// Appends the record, chained to the record whose checksum is *chain, and sets *chain to its
// checksum.
struct Chain {
  uint64_t incarnation = 0;
  uint64_t checksum = 0;
};
void AppendRecord(std::string* out, const Record& record, Chain* chain);

// Returns the size of the record at the front of `bytes` according to its header, or 0 if the size
// is impossible or the header is incomplete.
[[nodiscard]] size_t ClaimedRecordBytes(std::string_view bytes);
// Decodes `bytes` as one record that follows *chain, and sets *chain to its checksum. The payload
// points into `bytes`.
[[nodiscard]] std::optional<Record> DecodeRecord(std::string_view bytes, Chain* chain);

enum class MarkKind : uint8_t {
  kBatch = 0,  // a batch follows
  kIdle = 1,   // the writer had no more work and confirms its last batch
  kClose = 2,  // the writer closed the log; no record follows in this segment
};

// The content of a mark. Besides the chained checksum it has one of its own, so that a reader can
// still verify it after damage has broken the chain.
struct Mark {
  MarkKind kind = MarkKind::kBatch;
  Position last;
  // All bytes of this segment below this offset were synced before the mark was written.
  uint64_t durable_offset = 0;
  uint64_t own_offset = 0;
  uint64_t sequence = 0;
  uint32_t batch_bytes = 0;  // size of the batch, including the mark
};
void AppendMark(std::string* out, const Mark& mark, Chain* chain);
[[nodiscard]] Mark MarkOf(const Record& record);
// Decodes the mark at the front of `bytes` if its own checksum is correct; ignores the chain. An
// `incarnation` of 0 accepts every mark.
[[nodiscard]] std::optional<Mark> DecodeLooseMark(std::string_view bytes, uint64_t incarnation);

// ---- file names ----
[[nodiscard]] std::string SegmentName(uint64_t sequence);
[[nodiscard]] std::string SpareName(uint64_t number);
[[nodiscard]] std::optional<uint64_t> ParseSegmentName(std::string_view name);
[[nodiscard]] std::optional<uint64_t> ParseSpareName(std::string_view name);

}  // namespace keel::wal
