// The ByteStream of a connected TCP or Unix socket, on Asio.
//
// The stream asks Asio when the socket is ready, and then its owner reads or writes without
// blocking. So an idle connection holds no buffer, which it would if a read were pending. The
// stream belongs to its EventLoop, which must outlive it.
#pragma once

#include <memory>

#include "net/byte_stream.h"
#include "net/io/event_loop.h"
#include "net/io/tcp.h"

namespace keel::net {

[[nodiscard]] std::unique_ptr<ByteStream> MakeTcpStream(EventLoop* loop, DetachedSocket socket);

}  // namespace keel::net
