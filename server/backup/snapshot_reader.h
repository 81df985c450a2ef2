// Reads a snapshot file in Keel's own format block by block, and verifies every byte.
//
// Open reads the header and the trailer. The totals and the checksum of the whole file are verified
// after the last block. Every error names the file, the offset and what to do. SnapshotCheck
// (snapshot_check.h) verifies that the chunks are a complete state. One thread at a time uses the
// reader.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/file_system.h"
#include "base/ids.h"
#include "base/result.h"
#include "server/backup/blocks.h"
#include "server/backup/keys.h"
#include "server/backup/snapshot_format.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// The facts that a file states about itself, before its records are read.
struct FileSummary {
  bool is_encrypted = false;
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t saved_ms = 0;
  uint64_t versions = 0;
  uint64_t file_bytes = 0;
  uint64_t raw_bytes = 0;
  Revision compacted;
  std::string sum;  // SHA-256 of the file without its trailer
};

// Splits a stream of bytes, which arrives in pieces of any size, into chunks.
class ChunkSplitter {
 public:
  void Add(std::string_view bytes) { pending_.append(bytes); }
  // Returns the next complete chunk, or an empty text if more bytes are needed. Returns DATA_LOSS
  // for an impossible length.
  [[nodiscard]] Result<std::string> Next();
  // Returns the bytes that are not a complete chunk yet.
  [[nodiscard]] std::string_view rest() const { return std::string_view(pending_).substr(taken_); }

 private:
  std::string pending_;
  size_t taken_ = 0;
};

class SnapshotFileReader {
 public:
  struct Options {
    FileSystem* files = nullptr;
    std::string path;
    Keys keys;
  };
  [[nodiscard]] static Result<std::unique_ptr<SnapshotFileReader>> Open(const Options& options);
  [[nodiscard]] static Result<std::unique_ptr<SnapshotFileReader>> Open(ObjectStore* store,
                                                                        const std::string& name,
                                                                        const Keys& keys);

  // Returns the next chunk. Returns an empty text after the last one, once the file's totals and
  // checksum are verified.
  [[nodiscard]] Result<std::string> Next();
  [[nodiscard]] const FileSummary& summary() const { return summary_; }
  // Returns how many bytes of the file have been read.
  [[nodiscard]] uint64_t offset() const { return offset_; }

  [[nodiscard]] const FileHeader& header() const { return header_; }
  // Adds the file, the offset and advice to a DATA_LOSS. Any other status stays as it is.
  [[nodiscard]] Status Damaged(const Status& why) const;

 private:
  SnapshotFileReader(std::string path, std::unique_ptr<ReadableFile> file)
      : path_(std::move(path)), file_(std::move(file)) {}

  Status ReadEnds(const Keys& keys);
  [[nodiscard]] Result<std::string> Read(uint64_t offset, size_t size) const;
  Status ReadBlock();
  Status CheckTotals();

  const std::string path_;
  std::unique_ptr<ReadableFile> file_;
  FileHeader header_;
  FileTrailer trailer_;
  FileSummary summary_;
  std::unique_ptr<BlockOpener> opener_;
  ChunkSplitter splitter_;
  Sha256 sum_;
  uint64_t offset_ = 0;
  uint64_t blocks_end_ = 0;
  uint64_t raw_bytes_ = 0;
  bool ended_ = false;
};

}  // namespace keel::backup
