#include "server/backup/archive/verify.h"

#include <utility>

#include "server/backup/archive/archive_reader.h"
#include "server/backup/snapshot_check.h"

namespace keel::backup {

namespace {

using OnBytes = std::function<Status(uint64_t bytes_read)>;

Status VerifyBase(const Archive& archive, const Base& base, const OnBytes& on_bytes) {
  KEEL_ASSIGN_OR_RETURN(const auto file, OpenBase(archive, base));
  const auto found =
      CheckSnapshot(file.get(), [&](const std::string&) { return on_bytes(file->offset()); });
  return found.ok() ? CheckBaseState(base, found->state) : found.status();
}

Status VerifyRun(const Archive& archive, const Run& run, const OnBytes& on_bytes) {
  ArchiveReader reader(archive, {&run, 1});
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const auto entries, reader.Next());
    if (entries.empty()) return {};
    KEEL_RETURN_IF_ERROR(on_bytes(reader.bytes_read()));
  }
}

}  // namespace

Result<std::unique_ptr<SnapshotFileReader>> OpenBase(const Archive& archive, const Base& base) {
  auto file = SnapshotFileReader::Open(archive.folder.get(), base.id().Path(), archive.keys);
  if (file.status().code() == Code::kNotFound) return ReportMissing(base.id());
  // The manifest has shown that this is an archive, so a foreign file in it is damage.
  if (file.status().code() == Code::kInvalidArgument)
    return DataLoss(std::string(file.status().message()));
  return file;
}

Status CheckBaseState(const Base& base, const kv::StoreState& state) {
  if (BasePosition::Of(state) == base.at) return {};
  return DataLoss(base.id().Path() + ": it holds another state than the archive's manifest says");
}

Result<Verified> VerifyArchive(const Archive& archive, const VerifyOptions& options) {
  Verified verified;
  uint64_t done_bytes = 0;
  const OnBytes on_bytes = [&](uint64_t bytes) {
    return options.on_progress ? options.on_progress(done_bytes + bytes) : Status();
  };
  const auto note = [&](const Status& status, const auto& part) {
    done_bytes += part.size_bytes;
    if (status.code() != Code::kDataLoss) return status;
    verified.problems.emplace_back(status.message());
    verified.damaged.push_back(part.id());
    return Status();
  };
  const auto skips = [&](const auto& part, Index last) {
    return (part.is_lost && options.skips_lost) ||
           (options.includes && !options.includes(part.id(), last));
  };
  for (const Base& base : archive.catalogue().bases) {
    if (skips(base, base.at.index)) continue;
    KEEL_RETURN_IF_ERROR(note(VerifyBase(archive, base, on_bytes), base));
  }
  for (const Run& run : archive.catalogue().runs) {
    if (skips(run, run.end.index)) continue;
    KEEL_RETURN_IF_ERROR(note(VerifyRun(archive, run, on_bytes), run));
    verified.entries += run.end.index - run.begin.index;
  }
  return verified;
}

}  // namespace keel::backup
