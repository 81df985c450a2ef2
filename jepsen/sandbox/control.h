// The socket through which the commands of keel-sandbox reach the process that runs the cluster.
//
// It is an abstract Unix socket that is named after the first client port. So the kernel frees the
// name when the process dies, and allows one sandbox for each port. A connection carries one
// request and one reply. Only the owner of the sandbox and root may connect. Use it on the main
// thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "net/io/tcp.h"

namespace keel::jepsen {

using ControlSocket = net::DetachedSocket;

// The error of a command that has had no effect, and that can succeed when the cluster has
// recovered.
constexpr Code kNotYet = Code::kUnavailable;
// The error of a command that finds no sandbox.
constexpr Code kNoSandbox = Code::kAborted;

// Takes the name of the sandbox at `port`, or with a `suffix` another name that serves as a lock.
// Fails with ALREADY_EXISTS if another process has the name.
Result<ControlSocket> ListenForControl(uint16_t port, std::string_view suffix = "");
// Returns nothing if no permitted process has connected in time.
std::optional<ControlSocket> AcceptControl(const ControlSocket& listener,
                                           std::chrono::milliseconds timeout);
Result<ControlSocket> ConnectToControl(uint16_t port);

// A message is a text or an error. SendControl returns false if the other process has left.
bool SendControl(const ControlSocket& socket, const Result<std::string>& message);
Result<std::string> ReceiveControl(const ControlSocket& socket);

}  // namespace keel::jepsen
