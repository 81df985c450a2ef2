// Reads the buckets of a bbolt file, which may be damaged.
//
// The reader checks the place, kind and bounds of each page and the order of the keys. It returns
// DATA_LOSS with the number and offset of the page. bbolt has no checksums of keys and values. One
// thread at a time uses the reader.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "server/backup/bolt_format.h"

namespace keel::backup {

class BoltReader {
 public:
  [[nodiscard]] static Result<std::unique_ptr<BoltReader>> Open(std::unique_ptr<ReadableFile> file);

  // The buckets by their names.
  [[nodiscard]] const std::map<std::string, std::string, std::less<>>& buckets() const {
    return buckets_;
  }
  // Calls `visit` for each record in order. A bucket that does not exist is empty. If `visit`
  // returns DATA_LOSS, the reader adds the page to the message.
  using Visitor = std::function<Status(std::string_view key, std::string_view value)>;
  Status ForEach(std::string_view bucket, const Visitor& visit) const;

  [[nodiscard]] const ReadableFile& file() const { return *file_; }

 private:
  struct Walk {
    const Visitor& visit;
    uint32_t leaf_flags = 0;  // that each element must have
    std::string last_key = {};
    uint64_t pages = 0;
  };
  explicit BoltReader(std::unique_ptr<ReadableFile> file) : file_(std::move(file)) {}

  [[nodiscard]] Result<uint64_t> FindRoot();
  [[nodiscard]] Result<std::string> Read(uint64_t offset, uint64_t size_bytes) const;
  [[nodiscard]] Status AddPage(uint64_t page, const Status& failure) const;
  Status WalkTree(uint64_t page, int depth, Walk* walk) const;
  static Status WalkLeaf(std::string_view page, Walk* walk);

  const std::unique_ptr<ReadableFile> file_;
  uint64_t page_bytes_ = 0;
  uint64_t pages_ = 0;
  std::map<std::string, std::string, std::less<>> buckets_;
};

}  // namespace keel::backup
