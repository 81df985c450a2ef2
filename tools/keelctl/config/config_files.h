// Turns config files and directories into keys. It is the inverse of document::BuildTree, and
// docs/guides/config.md has the rules. One thread may use an object.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/document/tree.h"
#include "base/result.h"

namespace keel::ctl {

// Adds a "/" to a prefix that is not empty and does not end with one.
[[nodiscard]] std::string AsDirectory(std::string prefix);

class ConfigFiles {
 public:
  struct Options {
    std::string format;  // of single files; empty: their extension says it
    // Maps below this many levels are stored as JSON in one key.
    size_t depth = SIZE_MAX;
    // An empty directory, or a file without a document, is an error. An explicit {} is a document.
    bool refuses_empty = false;
  };
  explicit ConfigFiles(Options options) : options_(std::move(options)) {}

  // Errors in the contents are INVALID_ARGUMENT, and name the file. No key may be set twice.
  Status AddPath(const std::string& path);
  struct File {
    std::string path;
    std::string text;
  };
  Status AddFile(const File& file);

  [[nodiscard]] const document::Keys& keys() const { return keys_; }

 private:
  // The names on the way to a value.
  using Names = std::vector<std::string>;

  Status AddDirectory(const std::string& path, const Names& names);
  Status AddDocuments(const File& file, const std::string& format, Names names);
  Status AddValue(const std::string& path, const document::Value& value, Names* names);

  const Options options_;
  document::Keys keys_;
  std::map<std::string, std::string> path_by_key_;
};

}  // namespace keel::ctl
