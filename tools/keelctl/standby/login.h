// The login of a standby at its source: the directory that `keelctl app add --standby` writes. It
// belongs to no host of the source, so it outlasts all of them. The calls block.
#pragma once

#include <string>
#include <vector>

#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

// Replaces the endpoints, the CA and the credentials in `options`.
Status UseLogin(const std::string& directory, CallsOptions* options);
// Returns the sorted client URLs of the voters, or none after a failure.
[[nodiscard]] std::vector<std::string> ReadVoterUrls(Calls& source);
// Replaces the endpoints in the login, so that the next start finds the source.
Status SaveEndpoints(const std::string& directory, const std::vector<std::string>& urls);

}  // namespace keel::ctl
