// Keeps a member from starting empty beside data of etcd or Keel. Applications take an empty store
// for the truth, and some delete what it does not list.
//
// docs/design/takeover.md has the rule. Blocking; any thread.
#pragma once

#include <string>

#include "base/file_system.h"

namespace keel::server {

// For a data directory without a member; it need not exist. Returns FAILED_PRECONDITION if it
// contains such data at any depth, or lies within a data directory. Changes nothing.
[[nodiscard]] Status CheckNoOtherData(FileSystem* disk, const std::string& directory);

}  // namespace keel::server
