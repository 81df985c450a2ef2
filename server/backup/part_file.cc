#include "server/backup/part_file.h"

#include <utility>

#include "base/file_system.h"

namespace keel::backup {

namespace {

constexpr size_t kCheckedAtOnceBytes = size_t{1} << 20;

}  // namespace

Result<std::unique_ptr<PartFile>> PartFile::Create(FileSystem* files, const std::string& path) {
  std::unique_ptr<PartFile> made(new PartFile(files, path));
  const std::string part = made->part();
  auto lock = files->Lock(part);
  if (lock.status().code() == Code::kUnavailable) {
    return Unavailable(part +
                       " is being written by another process: wait until it is done, or give "
                       "another path");
  }
  // Some network file systems have no locks. There Complete() detects whether two writers have
  // mixed their data.
  if (lock.ok()) made->lock_ = *std::move(lock);
  KEEL_ASSIGN_OR_RETURN(made->file_, files->OpenAppendable(part, OpenMode::kCreateOrEmpty));
  return made;
}

PartFile::~PartFile() {
  if (named_ || (lock_ == nullptr && file_ == nullptr)) return;
  file_.reset();
  // A failure can be ignored, because the next writer empties the file first.
  (void)files_->Remove(part());
}

Status PartFile::Append(std::string_view bytes) {
  sum_.Append(bytes);
  return file_->Append(bytes);
}

Status PartFile::Complete() {
  KEEL_RETURN_IF_ERROR(file_->Sync());
  KEEL_RETURN_IF_ERROR(file_->Close());
  KEEL_RETURN_IF_ERROR(CheckBytes());
  KEEL_RETURN_IF_ERROR(files_->Rename({.from = part(), .to = path_}));
  named_ = true;
  lock_.reset();
  return files_->SyncDirectory(DirectoryOf(path_));
}

Status PartFile::CheckBytes() const {
  KEEL_ASSIGN_OR_RETURN(const auto file, files_->OpenReadable(part(), AccessPattern::kSequential));
  StreamingChecksum sum;
  std::string bytes(kCheckedAtOnceBytes, '\0');
  for (uint64_t offset = 0;;) {
    KEEL_ASSIGN_OR_RETURN(const size_t size, file->ReadAt(offset, {bytes.data(), bytes.size()}));
    if (size == 0) break;
    sum.Append(std::string_view(bytes).substr(0, size));
    offset += size;
  }
  if (sum.Digest() == sum_.Digest()) return {};
  return DataLoss(part() +
                  " differs from the data that was written: another program writes to it, or its "
                  "disk is failing; give another path");
}

}  // namespace keel::backup
