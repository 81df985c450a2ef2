// Adds the user and the key to the error "permission denied", for callers that ask for details.
//
// The checks of permissions return only that error, also from the log. So these functions repeat
// the check with the keys that the request names, and reveal no other key. Any thread may call
// them.
#pragma once

#include <optional>
#include <span>

#include "base/status.h"
#include "kv/auth/auth_state.h"
#include "server/api/request/caller.h"
#include "server/api/request/request_summary.h"

namespace keel::server_api {

// Returns the first access that the user lacks, with only the kinds that it lacks.
[[nodiscard]] std::optional<KeyAccess> FindDenied(const kv::AuthState& auth, const Caller& caller,
                                                  std::span<const KeyAccess> accesses);
[[nodiscard]] std::optional<KeyAccess> FindDenied(const kv::AuthState& auth, const Caller& caller,
                                                  const google::protobuf::Message& request);

[[nodiscard]] bool NeedsExplanation(const Status& failure, const Caller& caller);
// Returns other failures as they are.
[[nodiscard]] Status ExplainDenial(Status failure, const kv::AuthState& auth, const Caller& caller,
                                   const std::optional<KeyAccess>& denied);

}  // namespace keel::server_api
