// The parts of Unix sockets that TCP does not have: their files, and datagrams. No state; call the
// functions on the thread of `loop`.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "net/io/event_loop.h"

namespace keel::net {

// Removes the socket file that a killed process has left, because it would make bind fail. Fails
// with FAILED_PRECONDITION if another process listens at `path`, or if `path` is another kind of
// file.
[[nodiscard]] Status RemoveStaleUnixSocket(EventLoop* loop, const std::string& path);
// Sends one datagram without blocking. A path that begins with '@' names an abstract socket.
[[nodiscard]] Status SendToUnixSocket(EventLoop* loop, const std::string& path,
                                      std::string_view message);

}  // namespace keel::net
