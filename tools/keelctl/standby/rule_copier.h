// Copies the settings of a source, and its rules for the kept history, into its standby. It writes
// each when it first sees it, and whenever it changes at the source. The calls block.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

class RuleCopier {
 public:
  // Returns whether it has changed a setting. A source of etcd has nothing to copy.
  [[nodiscard]] Result<bool> Copy(Calls& source, Calls& target);

 private:
  std::map<std::string, std::string> settings_;
  std::map<std::string, std::pair<int64_t, int64_t>> kept_;  // the age and the versions by prefix
};

}  // namespace keel::ctl
