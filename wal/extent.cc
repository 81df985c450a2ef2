#include "wal/extent.h"

#include <optional>

#include "wal/record_scanner.h"

namespace keel::wal {

namespace {

Status ScanExtent(const Extent& extent) {
  // A read that bypasses the kernel's cache makes the writer of the same file wait.
  const AccessPattern pattern =
      extent.is_closed ? AccessPattern::kUncached : AccessPattern::kRandom;
  KEEL_ASSIGN_OR_RETURN(const auto file, extent.files->OpenReadable(extent.path, pattern));
  RecordScanner scanner(
      file.get(),
      {.offset = extent.offset, .chain = extent.chain, .end_offset = extent.end_offset});
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<Record> record, scanner.Next());
    if (!record) {
      return DataLoss(extent.path + ": damage at offset " + std::to_string(scanner.offset()));
    }
    if (record->type == RecordType::kEntry && record->index == extent.last) return {};
  }
}

}  // namespace

Status VerifyExtent(const Extent& extent) {
  Status scanned = ScanExtent(extent);
  if (scanned.ok()) return {};
  // The file may have been recycled during the scan, so its name is checked afterwards.
  KEEL_ASSIGN_OR_RETURN(const bool is_in_log, extent.files->Exists(extent.path));
  return is_in_log ? scanned : Status();
}

}  // namespace keel::wal
