#include "backup/archive/base_writer.h"

#include <utility>

namespace keel::backup {

BaseWriter::BaseWriter(Options options)
    : options_(std::move(options)), reader_(options_.view, {}) {}

Result<bool> BaseWriter::Step() {
  if (writer_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(auto file, options_.store->Create(name()));
    writer_ = std::make_unique<SnapshotWriter>(
        std::move(file), SnapshotWriter::Options{.cluster_id = options_.cluster_id,
                                                 .member_id = options_.member_id,
                                                 .saved_ms = options_.stamp.written_ms,
                                                 .key = options_.key});
  }
  KEEL_ASSIGN_OR_RETURN(const std::string chunk, reader_.Next());
  if (!chunk.empty()) {
    bytes_written_ += chunk.size();
    KEEL_RETURN_IF_ERROR(writer_->AddChunk(chunk));
    return false;
  }
  KEEL_RETURN_IF_ERROR(writer_->Complete());
  return true;
}

}  // namespace keel::backup
