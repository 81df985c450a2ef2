#include "wal/tail_scan.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "base/checksum.h"
#include "base/coding.h"
#include "wal/format.h"
#include "wal/record_scanner.h"

namespace keel::wal {

namespace {

constexpr uint64_t kStepBytesMax = 1 << 20;

class Finder {
 public:
  Finder(const ReadableFile& file, const TailScanOptions& options)
      : file_(file), options_(options), next_offset_(options.from_offset) {}

  Result<TailScan> Run() {
    KEEL_ASSIGN_OR_RETURN(end_offset_, file_.SizeBytes());
    if (options_.from_offset >= end_offset_) return tail_scan_;
    const uint64_t step_bytes = std::min(kStepBytesMax, end_offset_ - options_.from_offset);
    // Each step also reads the beginning of the next one, because a mark may cross the border.
    std::string buffer(step_bytes + kMarkBytes, '\0');
    // Most of a new segment was never written, and reading that would dominate the start.
    KEEL_ASSIGN_OR_RETURN(const uint64_t data_end, file_.FindEndOfData());
    for (uint64_t offset = options_.from_offset; offset < data_end && !IsDone();
         offset += step_bytes) {
      KEEL_ASSIGN_OR_RETURN(const size_t count, file_.ReadAt(offset, buffer));
      KEEL_RETURN_IF_ERROR(Look(std::string_view(buffer).substr(0, count), offset));
    }
    return tail_scan_;
  }

 private:
  // Searches `bytes`, which begin at `offset` of the file, for marks.
  Status Look(std::string_view bytes, uint64_t offset) {
    char wanted[sizeof(uint64_t)];
    EncodeFixed64(wanted, options_.incarnation);
    for (size_t at = 0; at + kRecordHeaderBytes <= bytes.size(); at += kRecordAlignment) {
      // This runs millions of times in a start, and the comparison needs no call.
      const char* const field = bytes.data() + at + 8;
      if (std::memcmp(field, wanted, sizeof(wanted)) != 0 && options_.incarnation != 0) continue;
      const uint64_t incarnation = DecodeFixed64(field);
      if (options_.incarnation != 0) tail_scan_.has_trace = true;
      if (offset + at < next_offset_) continue;
      const std::optional<Mark> mark = DecodeLooseMark(bytes.substr(at), options_.incarnation);
      if (!mark || mark->sequence != options_.sequence || mark->own_offset != offset + at) continue;
      const Chain chain{.incarnation = incarnation, .checksum = DecodeFixed64(bytes.data() + at)};
      TakeMark(*mark, chain);
      KEEL_RETURN_IF_ERROR(FollowChain(offset + at + kMarkBytes, chain));
      if (IsDone()) break;
    }
    return {};
  }

  // Reads the records after a valid mark, as far as their chain continues.
  Status FollowChain(uint64_t offset, const Chain& chain) {
    RecordScanner scanner(&file_, {.offset = offset, .chain = chain, .end_offset = end_offset_});
    while (!IsDone()) {
      KEEL_ASSIGN_OR_RETURN(const std::optional<Record> record, scanner.Next());
      if (!record) break;
      if (record->type == RecordType::kMark) TakeMark(MarkOf(*record), scanner.chain());
      if (record->type == RecordType::kEntry)
        Raise(&tail_scan_.last, {record->index, record->term});
      if (record->type == RecordType::kBase) Raise(&tail_scan_.base, {record->index, record->term});
    }
    next_offset_ = scanner.offset();
    return {};
  }

  [[nodiscard]] bool IsDone() const { return options_.ends_at_proof && tail_scan_.proof; }

  void TakeMark(const Mark& mark, const Chain& chain) {
    if (!tail_scan_.proof && mark.durable_offset > options_.from_offset) {
      tail_scan_.proof = ResumePoint{.offset = mark.own_offset + kMarkBytes,
                                     .checksum = chain.checksum,
                                     .mark = mark,
                                     .last = mark.last};
    }
    Raise(&tail_scan_.last, mark.last);
  }

  static void Raise(Position* furthest, const Position& seen) {
    if (seen.index > furthest->index) *furthest = seen;
  }

  const ReadableFile& file_;
  TailScanOptions options_;
  uint64_t end_offset_ = 0;
  // Everything before this offset has been scanned.
  uint64_t next_offset_;
  TailScan tail_scan_;
};

}  // namespace

Result<TailScan> ScanTail(const ReadableFile& file, const TailScanOptions& options) {
  return Finder(file, options).Run();
}

// The length of the damaged record may be wrong, so the next one is found by its incarnation. Its
// seed is either the stored checksum of the damaged record or, if that is the damaged part, the
// computed one.
Result<std::optional<ResumePoint>> FindNextEntry(const ReadableFile& file,
                                                 const DamagedBytes& damaged) {
  std::string buffer(damaged.end_offset - std::min(damaged.offset, damaged.end_offset), '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t count, file.ReadAt(damaged.offset, buffer));
  const std::string_view bytes(buffer.data(), count);
  for (size_t at = kRecordHeaderBytes; at + kRecordHeaderBytes <= count; at += kRecordAlignment) {
    if (DecodeFixed64(bytes.data() + at + 8) != damaged.chain.incarnation) continue;
    const std::string_view next = bytes.substr(at, ClaimedRecordBytes(bytes.substr(at)));
    for (const uint64_t seed :
         {DecodeFixed64(bytes.data()), Checksum(bytes.substr(8, at - 8), damaged.chain.checksum)}) {
      Chain chain{.incarnation = damaged.chain.incarnation, .checksum = seed};
      const std::optional<Record> record = DecodeRecord(next, &chain);
      if (!record || record->type != RecordType::kEntry || record->index.IsNone()) continue;
      return std::optional(ResumePoint{.offset = damaged.offset + at,
                                       .checksum = seed,
                                       .last = {record->index.Prev(), record->term}});
    }
    break;
  }
  return std::optional<ResumePoint>();
}

}  // namespace keel::wal
