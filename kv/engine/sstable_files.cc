#include "kv/engine/sstable_files.h"

#include <leveldb/env.h>
#include <leveldb/iterator.h>
#include <leveldb/options.h>
#include <leveldb/table.h>

#include <algorithm>
#include <span>

#include "api/errors/errors.h"
#include "base/check.h"

namespace keel::kv {

namespace {

constexpr size_t kSSTableWindowBytes = size_t{256} << 10;

// Serves LevelDB's reads of small blocks from large reads, because the kernel does not read ahead
// in a file that bypasses its cache.
class WindowedSSTable final : public leveldb::RandomAccessFile {
 public:
  explicit WindowedSSTable(const ReadableFile* file) : file_(file) {}

  leveldb::Status Read(uint64_t offset, size_t n, leveldb::Slice* result,
                       char* scratch) const override {
    last_offset_ = offset;
    if (offset < window_offset_ || offset - window_offset_ + n > window_.size()) {
      window_offset_ = offset;
      window_.resize(std::max(n, kSSTableWindowBytes));
      const Result<size_t> read = file_->ReadAt(offset, std::span(window_));
      window_.resize(read.ok() ? *read : 0);
      if (!read.ok()) {
        failure_ = read.status();
        return leveldb::Status::IOError(failure_.ToString());
      }
    }
    *result = leveldb::Slice(scratch, window_.copy(scratch, n, offset - window_offset_));
    return leveldb::Status::OK();
  }
  [[nodiscard]] uint64_t last_offset() const { return last_offset_; }
  [[nodiscard]] const Status& failure() const { return failure_; }

 private:
  const ReadableFile* const file_;
  mutable std::string window_;
  mutable uint64_t window_offset_ = 0;
  mutable uint64_t last_offset_ = 0;
  mutable Status failure_;
};

// Reads the index and all data blocks. LevelDB does without a filter whose checksum is wrong.
Status ReadWholeSSTable(FileSystem* files, const std::string& path, uint64_t size_bytes) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kUncached));
  WindowedSSTable window(file.get());
  leveldb::Options options;
  options.paranoid_checks = true;
  leveldb::Table* opened = nullptr;
  leveldb::Status status = leveldb::Table::Open(options, &window, size_bytes, &opened);
  if (const std::unique_ptr<leveldb::Table> sstable(opened); status.ok()) {
    leveldb::ReadOptions read;
    read.verify_checksums = true;
    const std::unique_ptr<leveldb::Iterator> at(sstable->NewIterator(read));
    at->SeekToFirst();
    while (at->Valid() && at->status().ok()) at->Next();
    status = at->status();
  }
  if (status.ok() || !window.failure().ok()) return window.failure();
  return DataLoss(path + " near offset " + std::to_string(window.last_offset()) + ": " +
                  status.ToString());
}

constexpr std::string_view kStoreDamaged = "StoreDamaged";
constexpr std::string_view kStoreDamageAdvice =
    "; this member's store is damaged. If they are healthy, its peers send it a new copy, or else "
    "the archive does. If it has "
    "neither, delete nothing, and save a snapshot before you restart it "
    "(docs/reference/recovery.md)";

bool MeansDamage(const Status& failure) {
  return failure.code() == Code::kDataLoss || failure.code() == Code::kNotFound;
}

}  // namespace

Status StoreDamage(const std::string& description) {
  return WithKind(DataLoss(description + std::string(kStoreDamageAdvice)), ErrorKind::kOther,
                  kStoreDamaged);
}

bool IsStoreDamage(const Status& failure) {
  return failure.details() != nullptr && failure.details()->reason == kStoreDamaged;
}

void SSTableFiles::BeginManifest(std::string path, std::unique_ptr<AppendableFile> file) {
  const MutexLock file_lock(&file_mutex_);
  path_ = std::move(path);
  file_ = std::move(file);
  manifest_bytes_ = 0;
  const MutexLock lock(&mutex_);
  manifest_ = {};
}

Status SSTableFiles::AddEdits(const std::vector<std::string>& records) {
  const MutexLock file_lock(&file_mutex_);
  KEEL_RETURN_IF_ERROR(failure_);
  std::string bytes;
  for (const std::string& record : records) {
    bytes += FrameLevelRecord(record, manifest_bytes_ + bytes.size());
    const MutexLock lock(&mutex_);
    KEEL_CHECK(manifest_.Apply(record)) << "LevelDB has written an unknown record to its MANIFEST";
  }
  if (file_ == nullptr || manifest_bytes_ + bytes.size() >
                              2 * manifest().needed_bytes + options_.manifest_slack_bytes) {
    const Status rewritten = RewriteManifest();
    // If the disk has no room for a second file, the old one grows.
    if (rewritten.ok() || file_ == nullptr) return failure_ = rewritten;
  }
  manifest_bytes_ += bytes.size();
  failure_ = file_->Append(bytes);
  if (failure_.ok()) failure_ = file_->Sync();
  return failure_;
}

// The content is one record, because the start would take a damaged second one for a torn write.
Status SSTableFiles::RewriteManifest() {
  const std::string draft = options_.directory + "/" + std::string(kManifestDraftName);
  const std::string bytes = FrameLevelRecord(manifest().Encode(), 0);
  auto file = options_.files->OpenAppendable(draft, OpenMode::kCreateOrEmpty);
  Status written = file.ok() ? (*file)->Append(bytes) : file.status();
  if (written.ok()) written = (*file)->Sync();
  if (!written.ok()) {
    (void)options_.files->Remove(draft);
    return written;
  }
  file_ = nullptr;  // after a failure, nobody knows which file has the name
  KEEL_RETURN_IF_ERROR(options_.files->Rename({.from = draft, .to = path_}));
  KEEL_RETURN_IF_ERROR(options_.files->SyncDirectory(options_.directory));
  file_ = std::move(file).value();
  manifest_bytes_ = bytes.size();
  return {};
}

Result<bool> SSTableFiles::VerifyManifest() {
  const MutexLock file_lock(&file_mutex_);
  KEEL_RETURN_IF_ERROR(failure_);
  std::string bytes(manifest_bytes_.load(), '\0');
  const auto file = options_.files->OpenReadable(path_, AccessPattern::kUncached);
  const Status read = file.ok() ? (*file)->ReadAt(0, std::span(bytes)).status() : file.status();
  if (!read.ok() && !MeansDamage(read)) return read;
  const bool is_intact = read.ok() && ScanLevelLog(bytes, 0).good_bytes == bytes.size();
  if (is_intact && file_ != nullptr) return false;
  KEEL_RETURN_IF_ERROR(RewriteManifest());
  return true;
}

std::optional<SSTableFiles::SSTable> SSTableFiles::FindFrom(uint64_t number) const {
  const MutexLock lock(&mutex_);
  const auto found = manifest_.sstables.lower_bound(number);
  if (found == manifest_.sstables.end()) return std::nullopt;
  return SSTable{.number = found->first, .size_bytes = found->second.size_bytes};
}

uint64_t SSTableFiles::EndNumber() const {
  const MutexLock lock(&mutex_);
  return manifest_.next_file_number;
}

SSTableFiles::Overlap SSTableFiles::FindOverlap(std::string_view begin,
                                                std::string_view end) const {
  const MutexLock lock(&mutex_);
  Overlap overlap;
  for (const auto& [number, sstable] : manifest_.sstables) {
    const Manifest::SSTable::Place place = sstable.DecodePlace();
    if (place.last_key < begin || (!end.empty() && place.first_key > end)) continue;
    overlap.deepest_level = std::max(overlap.deepest_level, place.level);
    if (place.first_key > begin) overlap.first_keys.emplace_back(place.first_key);
    if (!sstable.is_moved) continue;
    overlap.moved.emplace_back(std::max(place.first_key, begin),
                               end.empty() ? place.last_key : std::min(place.last_key, end));
  }
  return overlap;
}

Status SSTableFiles::Verify(const SSTable& sstable) {
  Status read = ReadWholeSSTable(
      options_.files, options_.directory + "/" + SSTableName(sstable.number), sstable.size_bytes);
  if (!MeansDamage(read)) return read;
  if (FindFrom(sstable.number).value_or(SSTable()).number != sstable.number) return {};
  return NoteDamage(read);
}

Status SSTableFiles::NoteDamage(const std::string& description) {
  return NoteDamage(StoreDamage(description));
}

Status SSTableFiles::NoteDamage(const Status& failure) {
  Status damage = IsStoreDamage(failure) ? failure : StoreDamage(std::string(failure.message()));
  const MutexLock lock(&mutex_);
  if (damage_.ok()) damage_ = damage;
  return damage;
}

Status SSTableFiles::damage() const {
  const MutexLock lock(&mutex_);
  return damage_;
}

}  // namespace keel::kv
