// Writes whole files with the operating system's calls. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"

namespace keel::ctl {

// Replaces the file atomically. By default only the user may read it.
Status WriteFile(const std::string& path, const std::string& text, uint32_t mode = 0600);
// Creates the file if necessary, and locks it until the caller closes the descriptor. Returns
// ABORTED if somebody else has the lock.
[[nodiscard]] Result<int> LockFile(const std::string& path);

// The new contents of a file, in a temporary file beside it. The destructor deletes that file.
class StagedFile {
 public:
  struct Contents {
    const std::string& text;
    std::optional<uint32_t> mode;  // nothing: the mode of the old file, or else the usual one
  };
  // Returns null if the file already has these contents. The new file keeps the owner if that is
  // allowed. If `path` is a link, the new file replaces its target.
  [[nodiscard]] static Result<std::unique_ptr<StagedFile>> IfDifferent(const std::string& path,
                                                                       const Contents& contents);
  StagedFile() = default;
  ~StagedFile();
  StagedFile(const StagedFile&) = delete;
  StagedFile& operator=(const StagedFile&) = delete;

  [[nodiscard]] const std::string& path() const { return staged_; }
  // Replaces the old file atomically.
  Status Commit();

 private:
  std::string target_;
  std::string staged_;
};

// Syncs the directory of `path`, so that a rename in it survives a crash.
Status SyncDirectoryOf(const std::string& path);

}  // namespace keel::ctl
