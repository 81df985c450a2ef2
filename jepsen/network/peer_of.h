// Finds the process at the other end of a local TCP connection.
//
// A proxy must know which node connects to it, but nodes do not identify themselves. So PeerOf
// asks the kernel for the inode of the socket, and then finds in /proc the process that has this
// socket open.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace keel::jepsen {

struct PortPair {
  uint16_t local = 0;   // local port of the socket whose owner is unknown
  uint16_t remote = 0;  // port to which the socket is connected
};

// Returns the position in `processes` of the process that owns the socket, or nothing if none of
// them does.
[[nodiscard]] std::optional<size_t> PeerOf(PortPair ports, std::span<const pid_t> processes);

// Returns the inode of the socket from text in the format of /proc/net/tcp, or 0 if the text does
// not list it.
[[nodiscard]] uint64_t InodeIn(std::string_view table, PortPair ports);

}  // namespace keel::jepsen
