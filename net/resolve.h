// Resolves host names for the system's socket calls. Any thread.
#pragma once

#include <sys/socket.h>

#include <vector>

#include "base/result.h"
#include "net/tcp.h"

namespace keel::net {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size_bytes = 0;

  [[nodiscard]] const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  [[nodiscard]] sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
  // Returns the address with a numeric host.
  [[nodiscard]] Address ToAddress() const;
};

// Returns at least one socket address. Waits for DNS, unless the host is numeric; UNAVAILABLE if
// the host does not resolve.
[[nodiscard]] Result<std::vector<SocketAddress>> Resolve(const Address& address);
// INVALID_ARGUMENT if the host is not numeric. Never waits.
[[nodiscard]] Result<SocketAddress> ParseNumericAddress(const Address& address);

}  // namespace keel::net
