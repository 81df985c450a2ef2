#include "kv/snapshot/snapshot_reader.h"

#include <utility>

#include "kv/index/kept_history.h"
#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/index/settings.h"

namespace keel::kv {

SnapshotReader::SnapshotReader(std::shared_ptr<const ReadView> view, const Options& options)
    : view_(std::move(view)), options_(options), marks_(1), values_(view_->engine()) {}

Status SnapshotReader::ResumeAt(uint64_t chunk) {
  if (chunk >= marks_.size()) {
    return OutOfRange("chunk " + std::to_string(chunk) + " of a snapshot was not read yet");
  }
  marks_.resize(chunk + 1);
  iterator_.reset();
  return Status::Ok();
}

Result<std::string> SnapshotReader::Next() {
  Mark mark = marks_.back();
  if (mark.ended) return std::string();
  std::string chunk;
  if (marks_.size() == 1) {
    chunk = SealChunk(
        EncodeHeaderBody({.applied = view_->applied(),
                          .applied_term = view_->applied_term(),
                          .revision = view_->revision(),
                          .has_encryption_at_rest = view_->settings().has_encryption_at_rest()}),
        &mark.chain);
    mark.next_key = std::string(1, '\0');  // the lowest key
  } else if (mark.next_key.empty()) {
    chunk = SealChunk(EncodeEndBody(mark.record_count), &mark.chain);
    mark.ended = true;
  } else {
    Result<std::string> records = NextRecords(&mark);
    if (!records.ok()) iterator_.reset();  // another try begins at the mark
    KEEL_ASSIGN_OR_RETURN(chunk, std::move(records));
  }
  marks_.push_back(std::move(mark));
  return chunk;
}

Result<std::string> SnapshotReader::NextRecords(Mark* mark) {
  if (iterator_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(compacted_to_, ReadCompactorCursor(view_->engine(), view_->snapshot()));
    iterator_ = view_->Iterate(false);
    iterator_->Seek(mark->next_key);
    window_ = {};
  }
  const size_t bytes_wanted = kChunkHeaderBytes + options_.chunk_bytes;
  // The last record usually makes the chunk a little larger than requested.
  std::string chunk = BeginRecords(options_.chunk_bytes + options_.chunk_bytes / 16);
  mark->next_key.clear();
  while (!window_.empty() || (iterator_->Valid() && !IsEngineKey(iterator_->key()))) {
    if (chunk.size() >= bytes_wanted) {
      mark->next_key = window_.empty() ? iterator_->key() : window_.next_key();
      break;
    }
    if (window_.empty() || (window_.has_room() && iterator_->Valid() &&
                            iterator_->key().starts_with(static_cast<char>(Family::kData)))) {
      KEEL_RETURN_IF_ERROR(AppendCurrent(&chunk, mark));
      iterator_->Next();
    } else {
      KEEL_RETURN_IF_ERROR(AppendFromWindow(&chunk, mark));
    }
  }
  KEEL_RETURN_IF_ERROR(iterator_->status());
  FinishChunk(&chunk, &mark->chain);
  return chunk;
}

Status SnapshotReader::AppendCurrent(std::string* chunk, Mark* mark) {
  const std::string_view key = iterator_->key();
  if (IsLocalRecord(key, iterator_->value())) return {};
  const auto append = [&](std::string_view record_key, std::string_view record) {
    AppendRecord(chunk, {.key = record_key, .value = record});
    ++mark->record_count;
  };
  const auto family = static_cast<Family>(key.front());
  if (family == Family::kRevisions) {
    ChangeUnpacker changes;
    for (changes.Reset(key, iterator_->value()); changes.Next();) {
      if (changes.revision() < compacted_to_) continue;
      SetRevision(changes.change(), &record_);
      append(layout::RevisionKey(changes.revision(), changes.sub()), record_);
    }
    return changes.has_failed() ? UndecodableRecord(key) : Status();
  }
  DataRecord data;
  if (family == Family::kData && !DecodeData(iterator_->value(), &data))
    return UndecodableRecord(key);
  if (window_.empty() && !data.has_pointer()) {
    append(key, iterator_->value());
  } else {
    window_.Add(key, data);
  }
  return {};
}

Status SnapshotReader::AppendFromWindow(std::string* chunk, Mark* mark) {
  const BulkReader::Record record = window_.Take(&values_);
  KEEL_ASSIGN_OR_RETURN(const std::string_view value, record.ReadValue(&values_));
  SetData(record.data.With(value), &record_);
  AppendRecord(chunk, {.key = record.key, .value = record_});
  ++mark->record_count;
  return {};
}

}  // namespace keel::kv
