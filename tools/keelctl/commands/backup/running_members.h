// Asks running members what they have, for `restore`. It uses only their metrics and a health
// check, because without a majority nobody can log in. The calls block the main thread.
#pragma once

#include <string>
#include <vector>

#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/commands/backup/source_choice.h"

namespace keel::ctl {

struct RunningMembers {
  std::vector<RestoreSource> answers;
  std::vector<std::string> refusing_urls;  // a server is there, but wants another certificate
};

class MemberProbe {
 public:
  // `given` has the operator's timeouts and certificate.
  explicit MemberProbe(const CallsOptions& given);

  // Fails if the operator's endpoints or files are invalid.
  Status CheckSettings() const { return given_.CheckSettings(); }
  // Also asks the members that these list.
  [[nodiscard]] RunningMembers Ask(std::vector<std::string> urls);

 private:
  [[nodiscard]] Result<RestoreSource> AskOne(const std::string& url);

  Calls given_;
  Calls anonymous_;
};

}  // namespace keel::ctl
