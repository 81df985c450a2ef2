#include "wal/segment_pool.h"

#include <utility>

#include "base/mutant.h"
#include "wal/format.h"

namespace keel::wal {

SegmentPool::SegmentPool(FileSystem* files, const LogOptions& options,
                         std::vector<std::string> spares)
    : files_(files), options_(options), spares_(spares.begin(), spares.end()) {}

std::string SegmentPool::PathOf(const std::string& name) const {
  return options_.directory + "/" + name;
}

Result<SegmentPool::Taken> SegmentPool::Take(const Need& need) {
  if (need.size_bytes > options_.segment_bytes) return Create(need);
  if (!spares_.empty()) {
    const std::string spare = std::move(spares_.front());
    spares_.pop_front();
    return Reuse(spare, need);
  }
  Result<Taken> whole = Create({need.sequence, options_.segment_bytes});
  if (need.may_be_short && whole.status().code() == Code::kResourceExhausted) return Create(need);
  return whole;
}

Result<SegmentPool::Taken> SegmentPool::Reuse(const std::string& spare, const Need& need) {
  const std::string path = PathOf(SegmentName(need.sequence));
  Taken taken = {.size_bytes = options_.segment_bytes, .is_recycled = true};
  if (Status renamed = files_->Rename({.from = PathOf(spare), .to = path}); !renamed.ok()) {
    // An encrypted spare gets a new header here, which a full disk can refuse.
    (void)files_->Remove(PathOf(spare));
    return renamed;
  }
  KEEL_ASSIGN_OR_RETURN(taken.file, files_->OpenWritable(path, OpenMode::kExisting));
  const Status status = taken.file->Preallocate(options_.segment_bytes);
  if (!status.ok()) {
    (void)files_->Remove(path);
    return status;
  }
  return taken;
}

Result<SegmentPool::Taken> SegmentPool::Create(const Need& need) {
  const std::string path = PathOf(SegmentName(need.sequence));
  Taken taken = {.size_bytes = need.size_bytes};
  KEEL_ASSIGN_OR_RETURN(taken.file, files_->OpenWritable(path, OpenMode::kCreateOrEmpty));
  const Status status = taken.file->Preallocate(need.size_bytes);
  if (!status.ok()) {
    // The file is removed, so that a full disk does not collect empty segments.
    (void)files_->Remove(path);
    return status;
  }
  return taken;
}

Status SegmentPool::GiveUp(const GivenUp& segment) {
  const std::string path = PathOf(SegmentName(segment.sequence));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, files_->SizeBytes(path));
  const bool has_place = spares_.size() + unsynced_spares_.size() < options_.spares_max;
  KEEL_ASSIGN_OR_RETURN(const bool is_linked, files_->IsLinked(path));
  const bool is_in_use = !segment.may_recycle || (is_linked && !KEEL_MUTANT(kRecyclesValues));
  if (is_in_use || !has_place || size_bytes != options_.segment_bytes) {
    return files_->Remove(path);
  }
  const std::string spare = SpareName(segment.sequence);
  KEEL_RETURN_IF_ERROR(files_->Rename({.from = path, .to = PathOf(spare)}));
  unsynced_spares_.push_back(spare);
  return {};
}

Status SegmentPool::RemoveSpares() {
  for (; !spares_.empty(); spares_.pop_front())
    KEEL_RETURN_IF_ERROR(files_->Remove(PathOf(spares_.front())));
  return {};
}

Status SegmentPool::MakeDirectory() {
  KEEL_ASSIGN_OR_RETURN(const bool exists, files_->Exists(options_.directory));
  if (!exists) KEEL_RETURN_IF_ERROR(files_->CreateDirectory(options_.directory));
  // The directory is also synced if it exists, because an earlier start may have crashed before
  // this sync.
  return files_->SyncDirectory(DirectoryOf(options_.directory));
}

Status SegmentPool::SyncNames() {
  if (!KEEL_MUTANT(kWalNoDirectorySync43)) {
    KEEL_RETURN_IF_ERROR(files_->SyncDirectory(options_.directory));
  }
  for (std::string& spare : unsynced_spares_) spares_.push_back(std::move(spare));
  unsynced_spares_.clear();
  return {};
}

}  // namespace keel::wal
