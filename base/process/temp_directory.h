// A temporary directory for one run. A helper process removes it, even if the tool crashes.
//
// Start forks the helper, so call it before the tool starts any thread. The helper waits until the
// tool closes its end of a pipe, which also happens when the tool dies, and then removes the
// directory. The destructor closes the pipe and waits for the helper. Use it on the main thread
// only.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

#include "base/result.h"

namespace keel {

class TempDirectory {
 public:
  // Creates a new directory in TMPDIR, or in /tmp. Its name begins with `stem`.
  static Result<std::unique_ptr<TempDirectory>> Start(const std::string& stem);
  TempDirectory(const TempDirectory&) = delete;
  TempDirectory& operator=(const TempDirectory&) = delete;
  ~TempDirectory();

  [[nodiscard]] const std::string& directory() const { return directory_; }

 private:
  TempDirectory(std::string directory, int pipe, pid_t helper)
      : directory_(std::move(directory)), pipe_(pipe), helper_(helper) {}

  const std::string directory_;
  const int pipe_;  // the helper removes the directory when this end is closed
  const pid_t helper_;
};

}  // namespace keel
