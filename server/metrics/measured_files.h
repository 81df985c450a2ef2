// A FileSystem that measures how long syncs take, for /metrics, and passes all calls to another
// one.
//
// Syncs of files whose path starts with `prefix` are added to `syncs`. Several of these can be
// stacked. Threads and ownership are as in base/file_system.h; all objects in Options must outlive
// this one.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/histogram.h"

namespace keel::server {

class MeasuredFiles final : public FileSystem {
 public:
  struct Options {
    FileSystem* base = nullptr;
    const Clock* clock = nullptr;
    std::string prefix;
    Histogram* syncs = nullptr;
    std::atomic<uint64_t>* written_bytes = nullptr;  // counts written bytes; may be null
  };
  explicit MeasuredFiles(Options options) : options_(std::move(options)) {}

  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override {
    return options_.base->OpenReadable(path, pattern);
  }
  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override;
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override;
  Result<std::vector<std::string>> List(const std::string& directory) override {
    return options_.base->List(directory);
  }
  Result<bool> Exists(const std::string& path) override { return options_.base->Exists(path); }
  Result<uint64_t> SizeBytes(const std::string& path) override {
    return options_.base->SizeBytes(path);
  }
  Status CreateDirectory(const std::string& directory) override {
    return options_.base->CreateDirectory(directory);
  }
  Status RemoveDirectory(const std::string& directory) override {
    return options_.base->RemoveDirectory(directory);
  }
  Status Remove(const std::string& path) override { return options_.base->Remove(path); }
  Status Rename(const RenameOptions& options) override { return options_.base->Rename(options); }
  Status Link(const RenameOptions& options) override { return options_.base->Link(options); }
  Result<bool> IsLinked(const std::string& path) override { return options_.base->IsLinked(path); }
  Status SyncDirectory(const std::string& directory) override {
    return options_.base->SyncDirectory(directory);
  }
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return options_.base->Lock(path);
  }
  Result<DiskSpace> Space(const std::string& path) override { return options_.base->Space(path); }

 private:
  [[nodiscard]] bool IsMeasured(const std::string& path) const {
    return path.starts_with(options_.prefix);
  }

  const Options options_;
};

}  // namespace keel::server
