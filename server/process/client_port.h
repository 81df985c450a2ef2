// Everything with which one client thread serves its connections.
//
// ClientPorts has one for each client thread, to which it belongs.
// server/api/services/shared_state.h has what the threads share. Each field outlives those below
// it.
#pragma once

#include <memory>
#include <vector>

#include "base/clock.h"
#include "net/io/event_loop.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/http.h"
#include "net/rpc/method_table.h"
#include "net/services/http_gateway.h"
#include "net/transport/server.h"
#include "server/api/services/services.h"
#include "server/metrics/health.h"

namespace keel::server {

struct ClientPort {
  ClientPort(net::EventLoop* on, const Clock* clock)
      : loop(on), calls("client-api-version", clock) {}

  net::EventLoop* const loop;
  std::unique_ptr<server_api::Services> services;
  std::unique_ptr<net::HttpGateway> gateway;
  std::unique_ptr<metrics::Health> health;
  net::CallCounts calls;
  net::MethodTable methods;
  net::HttpTable http;
  net::HttpTable connect_only;  // for the client URLs if --listen-client-http-urls is set
  std::vector<std::unique_ptr<net::Server>> servers;  // one for each address
};

}  // namespace keel::server
