// A FileSystem that lies between EncryptedFiles and the disk, and notices when one key stream
// encrypts two different contents, which would reveal their XOR.
//
// It remembers every byte that a caller has tried to write, by the salt of its file and its offset.
// So it also sees writes that failed or that a crash has undone. It borrows the disk. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/file_system.h"

namespace keel::crash {

class KeyStreamGuard final : public FileSystem {
 public:
  explicit KeyStreamGuard(FileSystem* disk) : disk_(disk) {}

  // Describes the first reuse of a key stream; empty if there was none.
  [[nodiscard]] const std::string& reuse() const { return reuse_; }
  [[nodiscard]] uint64_t bytes_seen() const { return bytes_seen_; }

  // Records that `bytes` go to `offset` of the stored file, header included.
  void NoteWrite(const ReadableFile& file, const std::string& path, uint64_t offset,
                 std::string_view bytes);

  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override;
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override;

  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override {
    return disk_->OpenReadable(path, pattern);
  }
  Result<std::vector<std::string>> List(const std::string& path) override {
    return disk_->List(path);
  }
  Result<bool> Exists(const std::string& path) override { return disk_->Exists(path); }
  Result<uint64_t> SizeBytes(const std::string& path) override { return disk_->SizeBytes(path); }
  Status CreateDirectory(const std::string& path) override { return disk_->CreateDirectory(path); }
  Status RemoveDirectory(const std::string& path) override { return disk_->RemoveDirectory(path); }
  Status Remove(const std::string& path) override { return disk_->Remove(path); }
  Status Rename(const RenameOptions& options) override { return disk_->Rename(options); }
  Status Link(const RenameOptions& options) override { return disk_->Link(options); }
  Result<bool> IsLinked(const std::string& path) override { return disk_->IsLinked(path); }
  Status SyncDirectory(const std::string& path) override { return disk_->SyncDirectory(path); }
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return disk_->Lock(path);
  }
  Result<DiskSpace> Space(const std::string& path) override { return disk_->Space(path); }

 private:
  static constexpr int16_t kUnused = -1;

  FileSystem* const disk_;
  std::map<std::string, std::vector<int16_t>> written_;  // by salt, then by offset
  std::string reuse_;
  uint64_t bytes_seen_ = 0;
};

}  // namespace keel::crash
