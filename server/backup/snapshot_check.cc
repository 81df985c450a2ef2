#include "server/backup/snapshot_check.h"

namespace keel::backup {

Status SnapshotCheck::Add(std::string_view chunk) {
  kv::ChunkBody body;
  KEEL_RETURN_IF_ERROR(kv::OpenChunk(chunk, &chain_, &body));
  if ((body.kind == kv::ChunkBody::Kind::kHeader) != (chunks_ == 0) || ended_) {
    return DataLoss("a snapshot chunk is out of order: the header must be first and the end last");
  }
  if (chunks_++ == 0) header_ = body.header;
  if (body.kind == kv::ChunkBody::Kind::kEnd) {
    if (body.record_count != records_) return DataLoss("records of the snapshot are missing");
    ended_ = true;
  }
  for (const kv::SnapshotRecord& record : body.records) {
    if (records_++ > 0 && record.key <= last_key_) {
      return DataLoss("the records of the snapshot are out of order");
    }
    last_key_ = record.key;
    KEEL_RETURN_IF_ERROR(state_.Add(record));
  }
  return {};
}

Result<SnapshotFindings> SnapshotCheck::Finish() const {
  if (!ended_) return DataLoss("the snapshot is incomplete");
  KEEL_RETURN_IF_ERROR(state_.Finish(header_));
  return SnapshotFindings{.header = header_,
                          .state = state_.state(),
                          .records = records_,
                          .versions = state_.versions(),
                          .leases = state_.leases()};
}

Result<SnapshotFindings> CheckSnapshot(SnapshotFileReader* source, const ChunkVisitor& visit) {
  SnapshotCheck check(source->summary().compacted);
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const std::string chunk, source->Next());
    if (chunk.empty()) {
      const Result<SnapshotFindings> found = check.Finish();
      return found.ok() ? found : source->Damaged(found.status());
    }
    KEEL_RETURN_IF_ERROR(source->Damaged(check.Add(chunk)));
    if (visit) KEEL_RETURN_IF_ERROR(visit(chunk));
  }
}

}  // namespace keel::backup
