#include "kv/engine/value_files.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/coding.h"
#include "base/mutant.h"
#include "base/numbers.h"

namespace keel::kv {

namespace {

constexpr std::string_view kValueFileSuffix = ".values";
// Limits of the queue of damaged values. Others are queued when they are read again.
constexpr size_t kDamagedMax = 4096;
constexpr uint64_t kDamagedBytesMax = uint64_t{4} << 20;
// This many bytes of garbage count as one record.
constexpr uint64_t kBytesPerRecord = 4096;
constexpr size_t kWriteBufferBytes = size_t{256} << 10;
// Two values follow each other if no more than the rest of a log entry lies between them.
constexpr uint64_t kGapBytesMax = 512;
constexpr size_t kValueReadAheadBytesMax = size_t{128} << 10;

}  // namespace

// ---- ValueFiles ----

std::string ValueFiles::PathOf(uint64_t file) const {
  return options_.directory + "/" + std::to_string(file) + std::string(kValueFileSuffix);
}

uint64_t ValueFiles::EndNumber() const {
  const MutexLock lock(&mutex_);
  // A record may point to a file that is lost, and whose number a crash has made the store forget.
  return files_.empty() ? next_number_ : std::max(next_number_, files_.rbegin()->first + 1);
}

Status ValueFiles::Load(std::string_view sizes) {
  KEEL_ASSIGN_OR_RETURN(const auto names, options_.files->List(options_.directory));
  const MutexLock lock(&mutex_);
  for (std::string_view name : names) {
    if (!name.ends_with(kValueFileSuffix)) continue;
    name.remove_suffix(kValueFileSuffix.size());
    if (const auto number = ParseNumber<uint64_t>(name)) files_.try_emplace(*number);
  }
  ByteReader reader(sizes);
  reader.ReadVarint64(&next_number_);
  uint64_t number = 0;
  uint64_t value_bytes = 0;
  while (reader.ReadVarint64(&number) && reader.ReadVarint64(&value_bytes)) {
    if (files_.contains(number)) files_[number].value_bytes = value_bytes;
  }
  if (!files_.empty()) next_number_ = std::max(next_number_, files_.rbegin()->first + 1);
  pin_ = nullptr;
  return {};
}

std::string ValueFiles::TakeSizes() {
  const MutexLock lock(&mutex_);
  std::string sizes;
  if (!std::exchange(sizes_changed_, false)) return sizes;
  AppendVarint64(&sizes, next_number_);
  for (const auto& [number, file] : files_) {
    AppendVarint64(&sizes, number);
    AppendVarint64(&sizes, file.value_bytes);
  }
  return sizes;
}

uint64_t ValueFiles::SizeBytes() const {
  const MutexLock lock(&mutex_);
  uint64_t size_bytes = 0;
  for (const auto& [number, file] : files_) size_bytes += file.is_retired() ? 0 : file.value_bytes;
  return size_bytes;
}

uint64_t ValueFiles::AvailableBytes() const {
  const Result<DiskSpace> space = options_.files->Space(options_.directory);
  return space.ok() ? space->available_bytes : UINT64_MAX;
}

uint64_t ValueFiles::AddFile() {
  const MutexLock lock(&mutex_);
  files_[next_number_].is_open = true;
  pin_ = nullptr;
  return next_number_++;
}

void ValueFiles::CountValues(uint64_t file, uint64_t value_bytes) {
  if (value_bytes == 0) return;
  added_bytes_ += value_bytes;
  const MutexLock lock(&mutex_);
  files_[file].value_bytes += value_bytes;
  sizes_changed_ = true;
}

void ValueFiles::RaiseSize(uint64_t file, uint64_t value_bytes) {
  const MutexLock lock(&mutex_);
  uint64_t& known_bytes = files_.at(file).value_bytes;
  sizes_changed_ |= known_bytes < value_bytes;
  known_bytes = std::max(known_bytes, value_bytes);
}

void ValueFiles::CloseFile(uint64_t number) {
  const MutexLock lock(&mutex_);
  File& file = files_[number];
  file.is_open = false;
  if (file.is_damaged) RequestCollection();
  // A segment with few values is mostly garbage from the start.
  const bool is_sparse = file.value_bytes < options_.file_bytes / 2;
  if (is_sparse) CountGarbage(1 + options_.file_bytes / kBytesPerRecord);
}

void ValueFiles::NoteAppend(const std::shared_ptr<AppendableFile>& file) {
  const MutexLock lock(&mutex_);
  if (std::ranges::find(unsynced_, file) == unsynced_.end()) unsynced_.push_back(file);
  ++appends_;
}

Status ValueFiles::Sync() {
  const MutexLock one_at_a_time(&sync_mutex_);
  MutexLock lock(&mutex_);
  const auto files = std::exchange(unsynced_, {});
  const uint64_t covered = appends_.load();
  lock.Unlock();
  for (const auto& file : files) {
    if (sync_failure_.ok()) sync_failure_ = file->Sync();
  }
  if (sync_failure_.ok()) synced_appends_ = covered;
  return sync_failure_;
}

Result<std::map<uint64_t, ValueFiles::Usage>> ValueFiles::ListClosed() const {
  std::map<uint64_t, Usage> closed;
  MutexLock lock(&mutex_);
  for (const auto& [number, file] : files_) {
    if ((file.is_open && !KEEL_MUTANT(kCollectsOpenFile)) || file.is_retired()) continue;
    closed[number] = {.value_bytes = file.value_bytes, .is_damaged = file.is_damaged};
  }
  lock.Unlock();
  for (auto& [number, usage] : closed) {
    const Result<uint64_t> size_bytes = options_.files->SizeBytes(PathOf(number));
    if (!size_bytes.ok() && size_bytes.status().code() != Code::kNotFound) {
      return size_bytes.status();
    }
    usage.disk_bytes = size_bytes.ok() ? *size_bytes : 0;
  }
  return closed;
}

std::shared_ptr<const void> ValueFiles::Pin() const {
  const MutexLock lock(&mutex_);
  if (pin_ != nullptr) return pin_;
  auto tokens = std::make_shared<std::vector<std::shared_ptr<const void>>>();
  for (const auto& [number, file] : files_) tokens->push_back(file.token);
  return pin_ = std::move(tokens);
}

void ValueFiles::Retire(const std::vector<uint64_t>& files) {
  const MutexLock lock(&mutex_);
  for (const uint64_t number : files) retired_[number] = std::exchange(files_.at(number).token, {});
  pin_ = nullptr;
}

bool ValueFiles::has_retired() const {
  const MutexLock lock(&mutex_);
  return !retired_.empty();
}

uint64_t ValueFiles::NewestPinnedRetired() const {
  const MutexLock lock(&mutex_);
  uint64_t newest = 0;
  for (const auto& [number, token] : retired_) {
    if (!token.expired()) newest = number;
  }
  return newest;
}

uint64_t ValueFiles::FindDeletable() const {
  for (const auto& [number, token] : retired_) {
    if (token.expired() || KEEL_MUTANT(kDeletesFileInUse)) return number;
  }
  return 0;
}

bool ValueFiles::CanDelete() const {
  const MutexLock lock(&mutex_);
  return FindDeletable() != 0;
}

// One call deletes one file, because that can take long. Its space is free only after the sync.
Status ValueFiles::DeleteRetired() {
  MutexLock lock(&mutex_);
  const uint64_t number = FindDeletable();
  if (number == 0) return {};
  retired_.erase(number);
  const auto file = files_.extract(number);  // its handle is closed without the lock
  std::erase(with_handle_, number);
  sizes_changed_ = true;
  lock.Unlock();
  const Status removed = options_.files->Remove(PathOf(number));
  if (!removed.ok()) return removed.code() == Code::kNotFound ? Status() : removed;
  return options_.files->SyncDirectory(options_.directory);
}

Result<std::shared_ptr<const ReadableFile>> ValueFiles::OpenHandle(uint64_t number) {
  MutexLock lock(&mutex_);
  auto found = files_.find(number);
  if (found != files_.end() && found->second.handle != nullptr) return found->second.handle;
  lock.Unlock();
  KEEL_ASSIGN_OR_RETURN(std::shared_ptr<const ReadableFile> handle,
                        options_.files->OpenReadable(PathOf(number), AccessPattern::kRandom));
  lock.Lock();
  found = files_.find(number);
  if (found == files_.end() || found->second.handle != nullptr) return handle;
  found->second.handle = handle;
  with_handle_.push_back(number);
  if (with_handle_.size() > options_.handles_max) {
    files_.at(with_handle_.front()).handle = nullptr;
    with_handle_.pop_front();
  }
  return handle;
}

// A read that bypasses the kernel's cache makes writers of the same file wait, such as the log.
Result<std::shared_ptr<const ReadableFile>> ValueFiles::OpenUncached(uint64_t number) {
  MutexLock lock(&mutex_);
  const bool is_open = files_.contains(number) && files_.at(number).is_open;
  lock.Unlock();
  KEEL_ASSIGN_OR_RETURN(
      std::shared_ptr<const ReadableFile> handle,
      options_.files->OpenReadable(PathOf(number),
                                   is_open ? AccessPattern::kRandom : AccessPattern::kUncached));
  return handle;
}

void ValueFiles::NoteDamage(std::string_view record_key, const ValuePointer& pointer) {
  ++damaged_reads_;
  const MutexLock lock(&mutex_);
  // A file that is missing gets an entry too, so that the collector finds its other values.
  if (!std::exchange(files_[pointer.file].is_damaged, true)) RequestCollection();
  if (damaged_.size() >= kDamagedMax || damaged_bytes_ >= kDamagedBytesMax) return;
  if (damaged_.emplace(record_key).second) damaged_bytes_ += record_key.size() + pointer.size_bytes;
}

ValueFiles::DamagedFiles ValueFiles::FindDamagedFiles() const {
  DamagedFiles damaged;
  const MutexLock lock(&mutex_);
  for (const auto& [number, file] : files_) {
    damaged.count += file.is_damaged && !file.is_retired();
    damaged.has_open |= file.is_damaged && file.is_open;
  }
  return damaged;
}

std::set<std::string> ValueFiles::TakeDamaged() {
  const MutexLock lock(&mutex_);
  damaged_bytes_ = 0;
  return std::exchange(damaged_, {});
}

// ---- ValueWriter ----

Result<ValuePointer> ValueWriter::Add(std::string_view value, const LogPlace& place) {
  ValuePointer pointer{.size_bytes = static_cast<uint32_t>(value.size()),
                       .checksum = ValuePointer::ChecksumOf(value)};
  if (!place.path.empty() && place.path != segment_path_) {
    KEEL_RETURN_IF_ERROR(LinkSegment(place.path));
  }
  if (!place.path.empty() && segment_.number != 0) {
    pointer.file = segment_.number;
    pointer.offset = place.offset;
    segment_.uncounted_bytes += value.size();
    return pointer;
  }
  if (own_file_ == nullptr || own_bytes_ >= values_->options_.file_bytes) {
    KEEL_RETURN_IF_ERROR(CreateFile());
  }
  pointer.file = own_.number;
  pointer.offset = own_bytes_;
  own_bytes_ += value.size();
  own_.uncounted_bytes += value.size();
  buffer_.append(value);
  if (buffer_.size() >= kWriteBufferBytes) KEEL_RETURN_IF_ERROR(AppendBuffer());
  return pointer;
}

Status ValueWriter::LinkSegment(std::string_view path) {
  StopAdding(&segment_);
  segment_path_ = path;
  segment_.number = values_->AddFile();
  const Status linked = values_->options_.files->Link(
      {.from = segment_path_, .to = values_->PathOf(segment_.number)});
  if (linked.ok()) return KEEL_MUTANT(kLinkUnsynced) ? Status() : SyncNames();
  // Probably the log is on another disk. The values of this segment are copied.
  StopAdding(&segment_);
  return {};
}

Status ValueWriter::CreateFile() {
  KEEL_RETURN_IF_ERROR(AppendBuffer());
  StopAdding(&own_);
  own_file_ = nullptr;
  own_bytes_ = 0;
  own_.number = values_->AddFile();
  KEEL_ASSIGN_OR_RETURN(own_file_, values_->options_.files->OpenAppendable(
                                       values_->PathOf(own_.number), OpenMode::kCreateNew));
  return SyncNames();
}

// A failed sync is final even if the disk was only full, so it gets another code.
Status ValueWriter::SyncNames() {
  Status synced = values_->options_.files->SyncDirectory(values_->options_.directory);
  if (synced.code() != Code::kResourceExhausted) return synced;
  return Unavailable(std::string(synced.message()));
}

Status ValueWriter::AppendBuffer() {
  if (buffer_.empty()) return {};
  Status appended = own_file_->Append(buffer_);
  buffer_.clear();
  if (buffer_.capacity() > 4 * kWriteBufferBytes) buffer_.shrink_to_fit();
  if (!appended.ok()) {
    own_file_ = nullptr;  // its length is unknown now
    return appended;
  }
  values_->NoteAppend(own_file_);
  return {};
}

Status ValueWriter::Write(const WriteBatch& batch, Index applied) {
  KEEL_RETURN_IF_ERROR(AppendBuffer());
  for (OpenFile* file : {&segment_, &own_}) {
    const uint64_t bytes = std::exchange(file->uncounted_bytes, 0);
    if (bytes != 0) values_->CountValues(file->number, bytes);
  }
  KEEL_RETURN_IF_ERROR(engine_->Write(batch, applied));
  CloseStopped();
  return {};
}

void ValueWriter::StopAdding(OpenFile* file) {
  if (file->number == 0) return;
  values_->CountValues(file->number, file->uncounted_bytes);
  stopped_.push_back(std::exchange(*file, {}).number);
}

void ValueWriter::CloseStopped() {
  for (const uint64_t file : stopped_) values_->CloseFile(file);
  stopped_.clear();
}

void ValueWriter::CloseFiles() {
  StopAdding(&segment_);
  StopAdding(&own_);
  segment_path_.clear();
  own_file_ = nullptr;
  buffer_.clear();
  CloseStopped();
}

// ---- ValueReader ----

Result<std::string_view> ValueReader::Read(std::string_view record_key,
                                           const ValuePointer& pointer) {
  if (values_ == nullptr) return DataLoss("a record points to a value file, but there are none");
  std::string_view value;
  // The buffer may have been filled before the value was written, so a mismatch proves nothing yet.
  const Status filled = Find(pointer, &value) ? Status() : Fill(pointer);
  last_end_ = pointer.offset + pointer.size_bytes;
  if (value.data() != nullptr || (filled.ok() && Find(pointer, &value))) return value;
  const Code code = filled.code();
  if (!filled.ok() && code != Code::kNotFound && code != Code::kDataLoss) return filled;
  values_->NoteDamage(record_key, pointer);
  return DataLoss(values_->PathOf(pointer.file) + " at offset " + std::to_string(pointer.offset) +
                  ": a value is damaged" +
                  (filled.ok() ? "" : " (" + std::string(filled.message()) + ")") +
                  "; this member asks its peers for a copy, so try again");
}

bool ValueReader::ReadCached(const ValuePointer& pointer, std::string_view* value) {
  if (values_ == nullptr) return false;
  const bool is_found =
      Find(pointer, value) || (Fill(pointer, /*may_wait=*/false).ok() && Find(pointer, value));
  if (is_found) last_end_ = pointer.offset + pointer.size_bytes;
  return is_found;
}

bool ValueReader::Find(const ValuePointer& pointer, std::string_view* value) const {
  if (pointer.file != file_ || pointer.offset < offset_ ||
      pointer.offset - offset_ > filled_bytes_) {
    return false;
  }
  const std::string_view found = std::string_view(buffer_.data(), filled_bytes_)
                                     .substr(pointer.offset - offset_, pointer.size_bytes);
  if (!pointer.Matches(found)) return false;
  *value = found;
  return true;
}

Status ValueReader::Fill(const ValuePointer& pointer, bool may_wait) {
  const bool follows = pointer.file == file_ && pointer.offset - last_end_ <= kGapBytesMax;
  const size_t ahead_bytes = follows ? std::min(4 * filled_bytes_, kValueReadAheadBytesMax) : 0;
  FileExtent extent{.file = pointer.file, .offset = pointer.offset, .size_bytes = ahead_bytes};
  if (ahead_bytes > pointer.size_bytes) {
    // A bad sector behind the value does not make the value damaged.
    if (Status read = Load(extent, may_wait); read.code() != Code::kDataLoss) return read;
  }
  extent.size_bytes = pointer.size_bytes;
  return Load(extent, may_wait);
}

void ValueReader::Prefetch(const FileExtent& extent) {
  if (values_ == nullptr || bypasses_caches_) return;
  const auto handle = values_->OpenHandle(extent.file);
  if (handle.ok()) (*handle)->Prefetch(extent.offset, extent.size_bytes);
}

Status ValueReader::Load(const FileExtent& extent, bool may_wait) {
  if (values_ == nullptr) return NotFound("the engine has no value files");
  filled_bytes_ = 0;
  if (extent.file != file_) {
    KEEL_ASSIGN_OR_RETURN(handle_, bypasses_caches_ ? values_->OpenUncached(extent.file)
                                                    : values_->OpenHandle(extent.file));
    file_ = extent.file;
  }
  if (buffer_.size() < extent.size_bytes) buffer_.resize(extent.size_bytes);
  offset_ = extent.offset;
  const std::span into(buffer_.data(), extent.size_bytes);
  KEEL_ASSIGN_OR_RETURN(filled_bytes_, may_wait ? handle_->ReadAt(offset_, into)
                                                : handle_->ReadCachedAt(offset_, into));
  return {};
}

}  // namespace keel::kv
