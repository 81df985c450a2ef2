// The parts of an EventLoop that show Asio or epoll. Only .cc files include this header.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <optional>

#include "net/epoll_set.h"
#include "net/event_loop.h"
#include "net/name_cache.h"
#include "net/send_batch.h"
#include "net/system_network.h"

namespace keel::net {

struct EventLoop::Io {
  // Asio waits for the set as if it were a single socket.
  struct Asio {
    explicit Asio(const EpollSet& sockets) : set(context, sockets.descriptor()) {}
    ~Asio() { (void)set.release(); }

    // One thread runs the context, so Asio may leave out locks.
    boost::asio::io_context context{1};
    boost::asio::posix::stream_descriptor set;
  };

  EpollSet sockets;
  SendBatch sends;
  std::optional<Asio> asio;  // only for Loop::kAsio
  // `network` and `names` exist until the loop is destroyed. All TcpConnectors of the loop look up
  // host names through this one cache.
  std::optional<SystemNetwork> network;
  std::optional<NameCache> names;
};

}  // namespace keel::net
