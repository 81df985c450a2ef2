// One file in the cache of an instance, which lets it start while the cluster is down. It holds
// names with values. docs/design/config_and_services.md has the rules for permissions and damage.
//
// One thread at a time may use a CacheFile. Failures only cause warnings.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "keel/observer.h"

namespace keel {

class CacheFile {
 public:
  using Entries = std::map<std::string, std::string>;
  struct Options {
    // Empty: KEEL_CACHE_DIRECTORY. If that is empty too, there is no cache.
    std::string directory;
    // The beginning of the file's name, such as "config".
    std::string_view kind;
    // Any bytes that tell the files of one kind apart.
    std::string subject;
    ClientObserver observer = {};
  };

  explicit CacheFile(Options options);

  // Returns nothing if the file is missing, damaged or not safe.
  [[nodiscard]] std::optional<Entries> Read() const;
  // Does nothing if it has just written the same entries.
  void Write(const Entries& entries);
  [[nodiscard]] bool has_failed() const { return has_failed_; }

 private:
  [[nodiscard]] Status Replace(const std::string& text) const;

  ClientObserver observer_;
  std::string directory_;
  std::string path_;
  std::string written_checksum_;
  bool has_failed_ = false;
};

}  // namespace keel
