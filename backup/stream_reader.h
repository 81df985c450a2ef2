// Reads a file that one of etcd's clients has saved from an early version of Keel, which sent its
// chunks instead of a database of etcd.
//
// Open reads the whole file once, for its checksum and its compacted revision. Next reads it again,
// chunk by chunk. One thread at a time uses the reader.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "backup/chunk_source.h"

namespace keel::backup {

class StreamReader final : public ChunkSource {
 public:
  [[nodiscard]] static Result<std::unique_ptr<StreamReader>> Open(const OpenOptions& options);

  Result<std::string> Next() override;
  [[nodiscard]] const FileSummary& summary() const override { return summary_; }
  [[nodiscard]] uint64_t offset() const override { return offset_; }

 private:
  explicit StreamReader(const OpenOptions& options) : path_(options.path) {}

  // Reads until a chunk is complete. Returns an empty text after the last one.
  [[nodiscard]] Result<std::string> Read();
  Status LookThrough();
  [[nodiscard]] Status Damaged(const Status& why) const;

  const std::string path_;
  std::unique_ptr<ReadableFile> file_;
  FileSummary summary_;
  StreamSum sum_;
  ChunkSplitter splitter_;
  uint64_t offset_ = 0;
  bool ended_ = false;
};

}  // namespace keel::backup
