// Serves keel.api.Tables.Claim, which waits for a task without polling.
//
// A call first proposes its claim. If no task is due, it joins the line of its queue on this client
// thread. A line tries again, with one call, when a task is put or the next one becomes due. While
// tasks remain, each success starts two more calls, so a burst soon reaches all workers.
#pragma once

#include "net/rpc/rpc.h"
#include "server/api/services/service_parts.h"

namespace keel::server_api {

// The method belongs to the client thread.
[[nodiscard]] net::StreamingMethod MakeClaimMethod(const PartsPtr& parts);

}  // namespace keel::server_api
