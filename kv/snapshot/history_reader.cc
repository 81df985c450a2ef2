#include "kv/snapshot/history_reader.h"

#include <algorithm>

#include "base/file_system.h"
#include "kv/index/layout.h"
#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

constexpr size_t kHistoryStepRecords = 10'000;
constexpr size_t kHistoryStepBytes = size_t{256} << 10;

}  // namespace

HistoryReader::HistoryReader(std::shared_ptr<const ReadView> view, Options options)
    : view_(std::move(view)), options_(std::move(options)), values_(view_->engine()) {}

Status HistoryReader::Step(const Visitor& visit) {
  return scan_ == nullptr && has_unvisited() ? VisitSome(visit) : Scan();
}

Status HistoryReader::Scan() {
  const std::string family = layout::Prefix(Family::kData);
  if (scan_ == nullptr) {
    scan_ = view_->Iterate(false);
    scan_->Seek(family);
    end_.reset();
    compacted_key_.clear();
    found_bytes_ = 0;
  }
  for (size_t records = 0; scan_->Valid() && scan_->key().starts_with(family); scan_->Next()) {
    if (++records > kHistoryStepRecords) return {};
    KEEL_RETURN_IF_ERROR(Consider(scan_->key(), scan_->value()));
  }
  KEEL_RETURN_IF_ERROR(scan_->status());
  scan_.reset();
  is_last_scan_ = !end_.has_value();
  std::sort(found_.rbegin(), found_.rend());
  return {};
}

Status HistoryReader::Consider(std::string_view record_key, std::string_view record) {
  Revision mod;
  DataRecord data;
  if (!ParseDataKey(record_key, &key_, &mod) || !DecodeData(record, &data)) {
    return UndecodableRecord(record_key);
  }
  // The compactor may not have deleted these versions yet. The newest version comes first.
  if (mod <= view_->compacted()) {
    const std::string_view prefix = record_key.substr(0, record_key.size() - sizeof(uint64_t));
    if (prefix == compacted_key_) return {};
    compacted_key_ = prefix;
    if (data.deleted && mod != view_->compacted()) return {};
  }
  if (options_.on_found && visited_ == Position()) options_.on_found(key_, mod, data);
  const Position at(mod, data.sub);
  if (at <= visited_ || (end_.has_value() && at > *end_)) return {};
  Found& found = found_.emplace_back(Found{at, static_cast<uint32_t>(record_key.size()), {}});
  found.bytes.reserve(record_key.size() + record.size());
  found.bytes.append(record_key).append(record);
  found_bytes_ += found.cost_bytes();
  std::push_heap(found_.begin(), found_.end());
  while (found_bytes_ > options_.memory_bytes_max && found_.size() > 1) {
    std::pop_heap(found_.begin(), found_.end());
    end_ = found_.back().at;
    found_bytes_ -= found_.back().cost_bytes();
    found_.pop_back();
  }
  return {};
}

Status HistoryReader::VisitSome(const Visitor& visit) {
  for (; !found_.empty() && window_.has_room(); found_.pop_back()) {
    const std::string_view found = found_.back().bytes;
    const std::string_view record_key = found.substr(0, found_.back().key_bytes);
    DataRecord data;
    if (!DecodeData(found.substr(record_key.size()), &data)) return UndecodableRecord(record_key);
    window_.Add(record_key, data);
  }
  for (size_t bytes = 0; bytes < kHistoryStepBytes && !window_.empty();) {
    if (window_.has_reads()) {
      bytes += std::max<size_t>(window_.Read(&values_).total_bytes, kFilePageBytes);
      continue;
    }
    const BulkReader::Record record = window_.Take(&values_);
    Revision mod;
    if (!ParseDataKey(record.key, &key_, &mod)) return UndecodableRecord(record.key);
    KeyValue version = MetadataOf(key_, record.data.MetadataAt(mod));
    KEEL_ASSIGN_OR_RETURN(version.value, record.ReadValue(&values_));
    bytes += sizeof(Found) + record.key.size() + version.value.size();
    visited_ = {mod, record.data.sub};
    KEEL_RETURN_IF_ERROR(visit(std::move(version), record.data.sub));
  }
  return {};
}

}  // namespace keel::kv
