// The machine's disk, as an implementation of base/file_system.h.
//
// It makes plain system calls and neither buffers nor maps files: once Append or WriteAt returns
// OK, the bytes are in the kernel; once Sync returns OK, they are on the device. Interrupted calls
// are repeated and partial ones continued; descriptors are closed on exec. Every failure names the
// call and the path.
//
// One instance can serve the whole process from any thread. It outlives the files that it opened.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/fs/file_owner.h"
#include "base/result.h"
#include "base/status.h"

namespace keel {

class PosixFileSystem : public FileSystem {
 public:
  // From now on, this owner opens all files and makes all changes. No other call may run meanwhile.
  void ActAs(FileOwner owner) { owner_ = std::move(owner); }

  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override;
  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override;
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override;

  Result<std::vector<std::string>> List(const std::string& directory) override;
  Result<bool> Exists(const std::string& path) override;
  Result<uint64_t> SizeBytes(const std::string& path) override;

  Status CreateDirectory(const std::string& directory) override;
  Status RemoveDirectory(const std::string& directory) override;
  Status Remove(const std::string& path) override;
  Status Rename(const RenameOptions& options) override;
  Status Link(const RenameOptions& options) override;
  Result<bool> IsLinked(const std::string& path) override;
  Status SyncDirectory(const std::string& directory) override;

  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override;
  Result<DiskSpace> Space(const std::string& path) override;

 private:
  FileOwner owner_;
};

}  // namespace keel
