// The file `restored` of a host, which says how its member was restored. A plain value; any thread
// may use it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"

namespace keel::ctl {

struct RestoreNote {
  bool is_drill = false;
  uint64_t source_cluster_id = 0;
  std::string state = {};       // the source in words; empty if the member was not restored
  std::string unfinished = {};  // the arguments of the restore, until it has finished
  std::vector<std::string> former_urls = {};  // of the old members

  // The note can be outdated: a drill that has got an archive is in real use, and a restore whose
  // cluster has grown is finished.
  [[nodiscard]] static RestoreNote Read(const std::string& directory, const std::string& data_dir);
  // A note without a state deletes the file.
  Status Write(const std::string& directory) const;
};

}  // namespace keel::ctl
