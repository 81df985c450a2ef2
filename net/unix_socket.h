// Opens and removes Unix sockets. No state; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace keel::net {

// Returns a non-blocking descriptor. Replaces the socket file that a killed process has left. Fails
// with FAILED_PRECONDITION if another process listens at `path`, or if `path` is another kind of
// file.
[[nodiscard]] Result<int> ListenOnUnixSocket(const std::string& path, int backlog);
// Fails with UNAVAILABLE if no process listens at `path`.
[[nodiscard]] Result<int> ConnectToUnixSocket(const std::string& path);
// Sends one datagram without blocking. A path that begins with '@' names an abstract socket.
[[nodiscard]] Status SendToUnixSocket(const std::string& path, std::string_view message);
void RemoveUnixSocket(const std::string& path);
[[nodiscard]] bool IsUnixSocket(int descriptor);

}  // namespace keel::net
