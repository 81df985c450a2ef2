#include "wal/read_plan.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "base/coding.h"
#include "wal/record_scanner.h"
#include "wal/sparse_index.h"

namespace keel::wal {

namespace {

// A small buffer keeps reads of a few entries cheap.
constexpr size_t kReadAheadBytes = 128 * 1024;

// Returns the start for a scan of the records after the first intact header from `*offset` on, and
// moves `*offset` past that header. A record is verified with the checksum that the one before it
// has stored, so the damaged one need not be readable. A wrong guess only fails that scan.
Result<std::optional<RecordScanner::Start>> SkipDamage(const ReadPlan::Extent& extent,
                                                       uint64_t* offset) {
  // The wanted entry begins before this offset, or the index would have had a closer point.
  const uint64_t end = std::min(extent.offset + SparseIndex::kIntervalBytes, extent.end_offset);
  std::string bytes(end - std::min(end, *offset), '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t count,
                        extent.segment->file->ReadAt(*offset, std::span(bytes)));
  for (size_t at = 0; at + kRecordHeaderBytes <= count; at += kRecordAlignment) {
    const std::string_view header = std::string_view(bytes).substr(at, kRecordHeaderBytes);
    const size_t record_bytes = ClaimedRecordBytes(header);
    const Chain chain{DecodeFixed64(header.data() + 8), DecodeFixed64(header.data())};
    if (record_bytes == 0 || chain.incarnation != extent.segment->incarnation) continue;
    const uint64_t found = std::exchange(*offset, *offset + at + kRecordAlignment) + at;
    return std::optional(
        RecordScanner::Start{found + record_bytes, chain, extent.end_offset, kReadAheadBytes});
  }
  return std::optional<RecordScanner::Start>();
}

}  // namespace

Status ReadPlan::Run(const EntryVisitor& visitor) const {
  for (const Extent& extent : extents_) KEEL_RETURN_IF_ERROR(ReadExtent(extent, visitor));
  return {};
}

Status ReadPlan::ReadExtent(const Extent& extent, const EntryVisitor& visitor) {
  RecordScanner scanner(extent.segment->file.get(),
                        {.offset = extent.offset,
                         .chain = {extent.segment->incarnation, extent.checksum},
                         .end_offset = extent.end_offset,
                         .read_ahead_bytes = kReadAheadBytes});
  Index next = extent.first;
  uint64_t searched_offset = 0;
  std::optional<uint64_t> damaged_offset;
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<Record> record, scanner.Next());
    if (!record) {
      if (next != extent.first || !damaged_offset.has_value()) damaged_offset = scanner.offset();
      if (next != extent.first) break;
      // Damage to the earlier entries, which the scan only passes, must not stop the member.
      searched_offset = std::max(searched_offset, *damaged_offset);
      KEEL_ASSIGN_OR_RETURN(const auto start, SkipDamage(extent, &searched_offset));
      if (!start.has_value()) break;
      scanner = RecordScanner(extent.segment->file.get(), *start);
      continue;
    }
    if (record->type != RecordType::kEntry || record->index < extent.first) continue;
    if (damaged_offset.has_value() && record->index != next) break;
    KEEL_RETURN_IF_ERROR(visitor({.term = record->term,
                                  .index = record->index,
                                  .kind = record->kind,
                                  .payload = record->payload}));
    if (record->index == extent.last) return {};
    next = record->index.Next();
  }
  return DataLoss(extent.segment->path + ": damage at offset " + std::to_string(*damaged_offset) +
                  ": the record there was intact when it was written. Restart this member, so "
                  "that its peers repair it; if the disk is failing, replace it: `keelctl "
                  "member replace`");
}

}  // namespace keel::wal
