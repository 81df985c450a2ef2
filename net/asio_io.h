// The parts of an EventLoop that show Asio or epoll. Only .cc files include this header.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/thread_pool.hpp>
#include <optional>

#include "net/epoll_set.h"
#include "net/event_loop.h"
#include "net/send_batch.h"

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
  // The thread that waits for DNS. It starts with the first name.
  std::optional<boost::asio::thread_pool> resolver;
};

}  // namespace keel::net
