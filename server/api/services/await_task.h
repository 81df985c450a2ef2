// Serves keel.api.Tables.AwaitTask, with which a worker waits for a task without polling.
//
// A call joins the line of its queue on this client thread. The line searches the queue when a task
// is put or the next one becomes due, and ends one call for each due task. It changes nothing, so a
// lost reply costs no task an attempt.
#pragma once

#include "net/rpc/rpc.h"
#include "server/api/services/service_parts.h"

namespace keel::server_api {

// The method belongs to the client thread.
[[nodiscard]] net::StreamingMethod MakeAwaitTaskMethod(const PartsPtr& parts);

}  // namespace keel::server_api
