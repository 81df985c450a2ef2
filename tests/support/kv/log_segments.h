// Stands in for the Raft log in tests of the store: synced files that contain the commands, so that
// the store can point to the values in them. One thread.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "base/check.h"
#include "base/file_system.h"
#include "kv/store/store.h"

namespace keel::kv {

class LogSegments {
 public:
  LogSegments(FileSystem* files, uint64_t segment_bytes)
      : files_(files), segment_bytes_(segment_bytes) {}

  // Writes the payloads and sets their places, which are valid until the next call. Only the newest
  // segment keeps its name.
  void Append(std::span<LogEntry> entries) {
    if (file_ == nullptr || size_bytes_ >= segment_bytes_) {
      if (!path_.empty()) (void)files_->Remove(path_);
      path_ = "/segment-" + std::to_string(++sequence_);
      file_ = files_->OpenAppendable(path_, OpenMode::kCreateNew).value();
      size_bytes_ = 0;
      KEEL_CHECK(files_->SyncDirectory("/").ok());
    }
    std::string bytes;
    for (LogEntry& entry : entries) {
      entry.place = {path_, size_bytes_ + bytes.size()};
      bytes += entry.payload;
    }
    size_bytes_ += bytes.size();
    KEEL_CHECK(file_->Append(bytes).ok() && file_->Sync().ok());
  }
  // Like a start of the member, this begins a new segment.
  void Restart() { file_ = nullptr; }

 private:
  FileSystem* const files_;
  const uint64_t segment_bytes_;
  uint64_t sequence_ = 0;
  std::string path_;
  std::unique_ptr<AppendableFile> file_;
  uint64_t size_bytes_ = 0;
};

}  // namespace keel::kv
