// Begins a log from the result of a recovery.
#include <algorithm>
#include <utility>

#include "base/file_system.h"
#include "wal/log.h"

namespace keel::wal {

Result<std::unique_ptr<Log>> Log::Begin(FileSystem* files, const LogOptions& options, Start start) {
  Recovered recovered = start.recovered;
  const std::optional<Position> reset_to = start.reset_to;
  std::unique_ptr<Log> log(new Log(files, options, std::move(start)));
  KEEL_RETURN_IF_ERROR(log->MakeDirectory());
  KEEL_RETURN_IF_ERROR(log->ContinueRecovered(std::move(recovered)));
  if (reset_to.has_value()) KEEL_RETURN_IF_ERROR(log->BeginAnew(*reset_to));
  return log;
}

Log::Log(FileSystem* files, const LogOptions& options, Start start)
    : files_(files),
      options_(options),
      salt_(start.salt),
      pool_(files, options, std::move(start.recovered.spares)),
      map_(std::move(start.recovered.map)),
      next_sequence_(start.recovered.next_sequence) {}

Log::~Log() = default;

Status Log::MakeDirectory() {
  KEEL_ASSIGN_OR_RETURN(const bool exists, files_->Exists(options_.directory));
  if (!exists) KEEL_RETURN_IF_ERROR(files_->CreateDirectory(options_.directory));
  // The directory is also synced if it exists, because an earlier start may have crashed before
  // this sync.
  return files_->SyncDirectory(DirectoryOf(options_.directory));
}

Status Log::ContinueRecovered(Recovered recovered) {
  NewSegment wanted = {.last = map_.last(), .base = map_.base()};
  std::vector<RecoveredSegment>& found = recovered.segments;
  bool has_known_end = !recovered.report.damage && !recovered.report.torn_tail;
  if (!found.empty() && found.back().end_offset == kFirstRecordOffset) {
    // The newest segment has no records. It is replaced, so that repeated restarts do not add
    // segments.
    wanted.previous = found.back().header.previous;
    recovered.garbage.push_back(found.back().header.sequence);
    found.pop_back();
    has_known_end = false;  // an earlier start may have cut the log
  } else if (!found.empty()) {
    const RecoveredSegment& newest = found.back();
    wanted.previous = {newest.header.sequence, newest.end_offset, newest.end_checksum};
  }
  for (const RecoveredSegment& segment : found) {
    segments_.push_back({segment.header, segment.path, segment.size_bytes, nullptr});
  }
  const uint64_t abandoned_end = found.empty() ? 0 : found.back().end_offset;
  if (!found.empty()) KEEL_RETURN_IF_ERROR(MakeDurable(found.back()));
  KEEL_RETURN_IF_ERROR(BeginSegment(wanted, nullptr));
  for (uint64_t sequence : recovered.garbage) KEEL_RETURN_IF_ERROR(pool_.GiveUp({sequence}));
  for (const std::string& name : recovered.unusable_spares) {
    KEEL_RETURN_IF_ERROR(files_->Remove(pool_.PathOf(name)));
  }
  KEEL_RETURN_IF_ERROR(pool_.SyncNames());
  return abandoned_end == 0 ? Status() : ShrinkAbandoned(has_known_end);
}

// Writes and syncs the last batch again. The process that wrote it may have died before the sync,
// or because the sync failed. Then recovery has read the batch from the page cache, and a power
// failure would still lose it, although the log treats it as durable from now on. A sync alone
// would not be enough: after a failed sync the kernel considers the pages clean.
Status Log::MakeDurable(const RecoveredSegment& newest) {
  std::string bytes(newest.end_offset - std::min(newest.proven_offset, newest.end_offset), '\0');
  const uint64_t offset = newest.end_offset - bytes.size();
  KEEL_ASSIGN_OR_RETURN(const auto found,
                        files_->OpenReadable(newest.path, AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const size_t count, found->ReadAt(offset, bytes));
  if (count != bytes.size()) {
    return DataLoss(
        newest.path +
        " became shorter after it was read: make sure that no other process uses the directory");
  }
  KEEL_ASSIGN_OR_RETURN(const auto file, files_->OpenWritable(newest.path, OpenMode::kExisting));
  const std::string_view piece = bytes;
  if (!bytes.empty()) KEEL_RETURN_IF_ERROR(file->WriteAt(offset, {&piece, 1}));
  return file->Sync();
}

}  // namespace keel::wal
