#include "kv/store/value_collector.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "base/mutant.h"
#include "kv/read/bulk_reader.h"

namespace keel::kv {

namespace {

constexpr uint64_t kRecordsPerIdleCall = 100;
// A record counts as this many bytes, because a round must read it.
constexpr uint64_t kMeasuredBytesPerRecord = 64;
// About five seconds.
constexpr uint64_t kCallsBetweenRepairsMin = 100;
// A round frees nothing before its end, so it copies at most this much, and at most a quarter of
// the free space.
constexpr uint64_t kCopiedBytesPerRound = uint64_t{1} << 30;

// Calls visit(key, record) for the data records from *next_key on, and sets *next_key to the first
// one for which `is_full` was true instead. Returns true if there are no more records.
template <class IsFull, class Visit>
Result<bool> VisitVersions(EngineIterator* iterator, std::string* next_key, const IsFull& is_full,
                           const Visit& visit) {
  const std::string family = next_key->substr(0, kFamilyPrefixBytes);
  DataRecord record;
  for (iterator->Seek(*next_key); iterator->Valid() && iterator->key().starts_with(family);
       iterator->Next()) {
    if (is_full()) {
      *next_key = iterator->key();
      return false;
    }
    if (!DecodeData(iterator->value(), &record)) return UndecodableRecord(iterator->key());
    KEEL_RETURN_IF_ERROR(visit(iterator->key(), record));
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  return true;
}

}  // namespace

ValueCollector::ValueCollector(Engine* engine)
    : engine_(engine), values_(engine->values()), writer_(engine) {}

bool ValueCollector::IsDue() {
  if (values_ == nullptr) return false;
  if (values_->is_collection_requested_ || wants_another_round()) return true;
  const uint64_t garbage_bytes = values_->garbage_bytes_;
  if (garbage_bytes != 0 &&
      garbage_bytes >= (values_->SizeBytes() + records_ * kMeasuredBytesPerRecord) / 4) {
    return true;
  }
  const uint64_t garbage = values_->garbage_records_;
  if (garbage == 0 && values_->FindDamagedFiles().count == 0) return false;
  const uint64_t calls = ++calls_;
  if (garbage == 0 && calls < kCallsBetweenRepairsMin) return false;
  return garbage + kRecordsPerIdleCall * calls >= records_ / 4;
}

Status ValueCollector::Begin(Effort effort) {
  pass_ = Pass::kNone;
  has_more_garbage_ = has_skipped_files_ = false;
  if (values_ == nullptr) return {};
  if (effort == Effort::kThorough || values_->FindDamagedFiles().has_open) writer_.CloseFiles();
  effort_ = effort;
  values_->garbage_records_ = 0;
  values_->garbage_bytes_ = 0;
  values_->is_collection_requested_ = false;
  calls_ = 0;
  KEEL_ASSIGN_OR_RETURN(const auto closed, values_->ListClosed());
  files_.clear();
  for (const auto& [number, usage] : closed) files_[number].usage = usage;
  if (!files_.empty()) pass_ = Pass::kMeasure;
  next_key_ = layout::Prefix(Family::kData);
  measured_records_ = 0;
  if (KEEL_MUTANT(kMoveUndoesCompaction)) stale_snapshot_ = engine_->Snapshot();
  return {};
}

Status ValueCollector::Step(size_t records_max) {
  Status status = Continue(records_max);
  if (status.ok()) return status;
  pass_ = Pass::kNone;
  writer_.CloseFiles();
  // If it was the engine that found the disk full, its next write fails too.
  return status.code() == Code::kResourceExhausted ? Status() : status;
}

Status ValueCollector::Continue(size_t records_max) {
  if (pass_ == Pass::kNone) return {};
  KEEL_ASSIGN_OR_RETURN(const bool has_ended,
                        pass_ == Pass::kMeasure ? Measure(records_max) : Move(records_max));
  if (!has_ended) return {};
  if (pass_ == Pass::kMove) return Finish();
  records_ = measured_records_;
  // If a record points to a missing file, the store may have lost newer pointers. Then a file to
  // which nothing points may have the only copy of those values.
  const auto is_missing = [](const auto& entry) { return entry.second.has_unread_values; };
  if (std::ranges::any_of(files_, is_missing)) files_.clear();
  pass_ = Pass::kMove;
  next_key_ = layout::Prefix(Family::kData);
  return ChooseFiles() == 0 ? Finish() : Status();
}

Result<bool> ValueCollector::Measure(size_t records_max) {
  const uint64_t end = measured_records_ + records_max;
  std::set<uint64_t> open_files;
  return VisitVersions(
      engine_->Iterate({.fill_cache = false}).get(), &next_key_,
      [&] { return measured_records_ == end; },
      [&](std::string_view key, const DataRecord& record) {
        ++measured_records_;
        const uint64_t number = record.pointer.file;
        if (!record.has_pointer() || open_files.contains(number)) return Status();
        const auto found = files_.find(number);
        if (found == files_.end() || found->second.usage.disk_bytes == 0) {
          // The file is open or missing. A read that fails also asks for the value's repair. If the
          // process still has a missing file open, the round can rescue its values.
          const bool is_read = ValueReader(engine_).Read(key, record.pointer).ok();
          if (is_read && found == files_.end()) {
            open_files.insert(number);
            return Status();
          }
          files_[number].has_unread_values |= !is_read;
        }
        files_[number].live_bytes += record.pointer.size_bytes;
        return Status();
      });
}

uint64_t ValueCollector::ChooseFiles() {
  std::vector<std::pair<double, uint64_t>> by_share;  // the live share and the number of each file
  uint64_t live_bytes = 0;
  uint64_t disk_bytes = 0;
  for (const auto& [number, file] : files_) {
    values_->RaiseSize(number, file.live_bytes);
    live_bytes += file.live_bytes;
    disk_bytes += file.usage.disk_bytes;
    const auto size = static_cast<double>(std::max<uint64_t>(file.usage.disk_bytes, 1));
    by_share.emplace_back(static_cast<double>(file.live_bytes) / size, number);
  }
  std::ranges::sort(by_share);
  const uint64_t budget_bytes = std::min(kCopiedBytesPerRound, values_->AvailableBytes() / 4);
  // Copying from a file that a slow reader keeps frees none of the disk, but it does free the
  // quota.
  const bool frees_quota =
      effort_ == Effort::kThorough && values_->AvailableBytes() / 4 > live_bytes;
  const uint64_t newest_kept = frees_quota ? 0 : values_->NewestPinnedRetired();
  uint64_t copied_bytes = 0;
  for (const auto& [share, number] : by_share) {
    const File& file = files_.at(number);
    const bool has_dead_values = file.live_bytes < file.usage.value_bytes / 50 * 49;
    const bool is_wanted = share < 0.02 || (share < 0.5 && disk_bytes > 2 * live_bytes) ||
                           file.usage.is_damaged ||
                           (effort_ == Effort::kThorough && (share < 0.5 || has_dead_values));
    const bool may_copy = number > newest_kept && copied_bytes + file.live_bytes <= budget_bytes;
    if (is_wanted && (may_copy || file.live_bytes == 0)) {
      copied_bytes += file.live_bytes;
      disk_bytes = disk_bytes - file.usage.disk_bytes + file.live_bytes;
      continue;
    }
    has_skipped_files_ |= is_wanted;
    files_.erase(number);
  }
  return copied_bytes;
}

Result<bool> ValueCollector::Move(size_t records_max) {
  BulkReader window;
  size_t records = 0;
  const auto is_full = [&] { return records++ == records_max || !window.has_room(); };
  const auto add = [&](std::string_view key, const DataRecord& record) {
    if (files_.contains(record.pointer.file)) window.Add(key, record);
    return Status();
  };
  const auto iterator = engine_->Iterate({.snapshot = stale_snapshot_, .fill_cache = false});
  KEEL_ASSIGN_OR_RETURN(const bool has_ended,
                        VisitVersions(iterator.get(), &next_key_, is_full, add));
  WriteBatch batch;
  for (ValueReader reader(engine_); !window.empty();) {
    const BulkReader::Record record = window.Take(&reader);
    const Result<std::string_view> value = record.ReadValue(&reader);
    // The file stays until the value is repaired.
    files_.at(record.data.pointer.file).has_unread_values |= !value.ok();
    if (!value.ok()) continue;
    KEEL_ASSIGN_OR_RETURN(const ValuePointer pointer, writer_.Add(*value));
    batch.Put(record.key, EncodeData(record.data.With(pointer)));
  }
  if (!batch.empty()) KEEL_RETURN_IF_ERROR(writer_.Write(batch, Index()));
  return has_ended;
}

// The sync covers the new pointers, and also the deletions that have made the other values garbage.
Status ValueCollector::Finish() {
  pass_ = Pass::kNone;
  std::vector<uint64_t> unused;
  for (const auto& [number, file] : files_) {
    if (!file.has_unread_values) unused.push_back(number);
  }
  has_more_garbage_ = has_skipped_files_ && (!unused.empty() || values_->has_retired());
  if (unused.empty()) return {};
  if (!KEEL_MUTANT(kDeletesBeforeSync)) KEEL_RETURN_IF_ERROR(engine_->Sync());
  values_->Retire(unused);
  return {};
}

Result<bool> ValueCollector::Repair(std::string_view key, Revision mod, std::string_view value) {
  const std::string at = layout::DataKey(key, mod);
  std::string bytes;
  DataRecord record;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine_->Get(at, &bytes));
  if (!found || !DecodeData(bytes, &record) || !record.has_pointer()) return false;
  if (!record.pointer.Matches(value)) return false;
  if (std::string_view intact; ValueReader(engine_).TryRead(record.pointer, &intact)) return false;
  const Result<ValuePointer> pointer = writer_.Add(value);
  WriteBatch batch;
  if (pointer.ok()) batch.Put(at, EncodeData(record.With(*pointer)));
  const Status written = pointer.ok() ? writer_.Write(batch, Index()) : pointer.status();
  if (written.code() == Code::kResourceExhausted) return false;
  KEEL_RETURN_IF_ERROR(written);
  values_->RequestCollection();
  return true;
}

}  // namespace keel::kv
