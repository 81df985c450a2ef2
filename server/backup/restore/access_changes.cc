#include "server/backup/restore/access_changes.h"

#include "kv/auth/auth_state.h"
#include "server/backup/restore/replay.h"

namespace keel::restore {

Result<std::string> ReadSealedCa(backup::SnapshotFileReader* file, const OnProgress& on_progress) {
  const std::string key = kv::layout::NameKey(kv::Family::kAuth, kv::SetupRecords::kSealedCaName);
  for (uint64_t chain = 0;;) {
    KEEL_RETURN_IF_ERROR(on_progress({file->offset(), file->summary().file_bytes}));
    KEEL_ASSIGN_OR_RETURN(const std::string chunk, file->Next());
    if (chunk.empty()) return std::string();
    kv::ChunkBody body;
    KEEL_RETURN_IF_ERROR(kv::OpenChunk(chunk, &chain, &body));
    for (const kv::SnapshotRecord& record : body.records) {
      if (record.key == key) return std::string(record.value);
    }
  }
}

Result<bool> ForEachArchivedOperation(
    const backup::Archive& archive, Index after,
    const std::function<void(const kv::Operation&, uint64_t time_ms)>& visit,
    const OnProgress& on_progress) {
  const backup::Catalogue& catalogue = archive.catalogue();
  const uint64_t total = std::max(catalogue.EndAfter(catalogue.bases.back()).index, after) - after;
  bool is_complete = true;
  Index seen = after;
  for (const backup::Run& run : catalogue.runs) {
    if (run.end.index <= seen) continue;
    is_complete &= run.begin.index <= seen;
    backup::ArchiveReader reader(archive, {&run, 1});
    for (Index index = run.begin.index; index < run.end.index;) {
      KEEL_ASSIGN_OR_RETURN(const auto entries, reader.Next());
      if (entries.empty()) return false;
      for (const backup::ArchivedEntry& entry : entries) {
        index = index.Next();
        const auto command = index > seen ? DecodeArchived(entry) : std::nullopt;
        if (command.has_value()) visit(command->operation, entry.time_ms);
      }
      KEEL_RETURN_IF_ERROR(on_progress({std::max(index, after) - after, total}));
    }
    seen = run.end.index;
  }
  return is_complete && seen >= catalogue.bases.back().at.index;
}

}  // namespace keel::restore
