// Converts the requests, responses and errors of the Connect protocol, with Protobuf bodies.
//
// The body of a unary call is its message, and a failure is an HTTP status with a JSON object. A
// stream puts each message into an envelope, and ends with one that has the status as JSON.
// Pure functions; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "net/rpc/http.h"

namespace keel::net {

// Returns at least one encoded message.
[[nodiscard]] Result<std::vector<std::string>> ReadConnectMessages(const HttpRequest& request,
                                                                   bool is_stream);
// Returns 0 if the request has no timeout.
[[nodiscard]] Result<uint64_t> ReadConnectTimeoutUs(const Metadata& headers);

[[nodiscard]] HttpResponse ConnectError(const Status& failure);
[[nodiscard]] std::string ConnectEnvelope(std::string_view message);
[[nodiscard]] std::string ConnectEnd(const Status& status);

}  // namespace keel::net
