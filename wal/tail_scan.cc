#include "wal/tail_scan.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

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
    for (uint64_t offset = options_.from_offset; offset < data_end; offset += step_bytes) {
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
      TakeMark(*mark);
      KEEL_RETURN_IF_ERROR(
          FollowChain(offset + at + kMarkBytes,
                      {.incarnation = incarnation, .checksum = DecodeFixed64(bytes.data() + at)}));
    }
    return {};
  }

  // Reads the records after a valid mark, as far as their chain continues.
  Status FollowChain(uint64_t offset, const Chain& chain) {
    RecordScanner scanner(&file_, {.offset = offset, .chain = chain, .end_offset = end_offset_});
    while (true) {
      KEEL_ASSIGN_OR_RETURN(const std::optional<Record> record, scanner.Next());
      if (!record) break;
      if (record->type == RecordType::kMark) TakeMark(MarkOf(*record));
      if (record->type == RecordType::kEntry)
        Raise(&tail_scan_.last, {record->index, record->term});
      if (record->type == RecordType::kBase) Raise(&tail_scan_.base, {record->index, record->term});
    }
    next_offset_ = scanner.offset();
    return {};
  }

  void TakeMark(const Mark& mark) {
    if (mark.durable_offset > options_.from_offset) tail_scan_.proves_loss = true;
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

}  // namespace keel::wal
