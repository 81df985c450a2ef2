// A data directory under construction: built in DIRECTORY/restoring, synced, and moved to its
// place.
//
// The file VERSION is moved last, and keeld refuses to start on the directory without it. The
// destructor removes everything that was created, unless Complete() has succeeded. Blocking; one
// thread at a time.
#pragma once

#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/status.h"

namespace keel::restore {

// Removes as much of a file or a directory as it can.
void RemoveTree(FileSystem* files, const std::string& path);

class StagingDirectory {
 public:
  StagingDirectory(FileSystem* files, const std::string& directory);
  ~StagingDirectory();
  StagingDirectory(const StagingDirectory&) = delete;
  StagingDirectory& operator=(const StagingDirectory&) = delete;

  [[nodiscard]] const std::string& path() const { return path_; }

  // Returns FAILED_PRECONDITION if the directory holds data or another restore.
  Status Begin();
  Status Complete();

 private:
  Status Move(const std::string& name);

  FileSystem* const files_;
  const std::string directory_;
  const std::string path_;
  bool has_made_directory_ = false;
  bool has_made_path_ = false;
  std::vector<std::string> moved_;  // names that were moved from `path_` to `directory_`
};

}  // namespace keel::restore
