// The parts of an EventLoop that show Asio. Only .cc files include this header, because Asio takes
// long to compile.
#pragma once

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <optional>

#include "net/io/event_loop.h"
#include "net/io/name_cache.h"
#include "net/io/system_network.h"

namespace keel::net {

struct EventLoop::Io {
  // The context is not told that only one thread runs it. With that hint, a task of another thread
  // could overtake one that the loop's own thread has posted earlier.
  struct Context : boost::asio::io_context {
    using boost::asio::io_context::shutdown;  // destroys all handlers that have not run
  };

  Context context;
  // Keeps Run from returning while there is nothing to do.
  boost::asio::executor_work_guard<Context::executor_type> work{context.get_executor()};
  boost::asio::steady_timer timer{context.get_executor()};
  // `network` and `names` exist until the loop is destroyed. All TcpConnectors of the loop look up
  // host names through this one cache.
  std::optional<SystemNetwork> network;
  std::optional<NameCache> names;
};

}  // namespace keel::net
