#include "server/backup/archive/base_writer.h"

#include <utility>

#include "base/mutant.h"

namespace keel::backup {

BaseWriter::BaseWriter(Options options) : options_(std::move(options)), reader_(options_.view, {}) {
  const kv::ReadView& view = *options_.view;
  options_.base.at = {
      .index = KEEL_MUTANT(kArchiveBaseAhead) ? view.applied().Next() : view.applied(),
      .term = view.applied_term(),
      .revision = view.revision(),
      .time_ms = view.clock().time_ms,
      .state_hash = view.chain_hash()};
}

Result<bool> BaseWriter::Step() {
  Base& base = options_.base;
  if (writer_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(auto file, options_.folder->Create(base.id().Name()));
    writer_ = std::make_unique<SnapshotWriter>(
        std::move(file), SnapshotWriter::Options{.cluster_id = options_.cluster_id,
                                                 .member_id = options_.member_id,
                                                 .saved_ms = base.written_ms,
                                                 .keys = options_.keys});
  }
  KEEL_ASSIGN_OR_RETURN(const std::string chunk, reader_.Next());
  if (!chunk.empty()) {
    base.raw_bytes += chunk.size();
    KEEL_RETURN_IF_ERROR(writer_->AddChunk(chunk));
    return false;
  }
  KEEL_RETURN_IF_ERROR(writer_->Complete());
  base.size_bytes = writer_->trailer().file_bytes;
  return true;
}

}  // namespace keel::backup
