// Makes methods of handlers that work with the ServiceParts. call_gate.h has the steps that a call
// takes before its handler runs, on the client thread.
#pragma once

#include <utility>

#include "net/rpc/rpc.h"
#include "net/services/proto_call.h"
#include "server/api/call/accounting.h"
#include "server/api/services/service_parts.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

// `handle` takes (const PartsPtr&, Request&, const Caller&, const Reply&).
template <class Request, class Handle>
[[nodiscard]] net::UnaryMethod Unary(const PartsPtr& parts, MethodRules rules, Handle handle) {
  return parts->calls.Unary(
      rules, Request::default_instance(),
      [parts, handle = std::move(handle)](google::protobuf::Message& request, const Caller& caller,
                                          const Reply& reply) {
        handle(parts, static_cast<Request&>(request), caller, reply);
      });
}

// `make` takes (const PartsPtr&, net::ServerCall, const Caller&), and returns the call's handler.
template <class Make>
[[nodiscard]] net::StreamingMethod Streaming(const PartsPtr& parts, MethodRules rules, Make make) {
  return parts->calls.Streaming(
      rules, [parts, make = std::move(make)](net::ServerCall call, const Caller& caller) {
        return make(parts, call, caller);
      });
}

}  // namespace keel::server_api
