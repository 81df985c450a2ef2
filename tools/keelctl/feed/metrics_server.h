// Serves the metrics of a feed at /metrics, on the client's I/O thread. The command's thread owns
// it.
#pragma once

#include <memory>
#include <string>

#include "net/transport/server.h"
#include "tools/keelctl/feed/feed.h"

namespace keel::ctl::feed {

class MetricsServer {
 public:
  // The caller must keep `calls` and `feed` alive until it has destroyed this server.
  MetricsServer(Calls* calls, const Feed* feed);
  ~MetricsServer();

  // `address` is HOST:PORT.
  Status Listen(const std::string& address);

 private:
  net::EventLoop* const loop_;
  const net::MethodTable no_methods_;
  net::HttpTable pages_;
  std::unique_ptr<net::Server> server_;
};

}  // namespace keel::ctl::feed
