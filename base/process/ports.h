// Finds free ports on the loopback interface. They lie outside the range that the system uses for
// outgoing connections, so that a node finds its port still free after a restart.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel {

// Reserves ports against other claims on this machine until it is destroyed.
class PortClaim {
 public:
  static Result<std::unique_ptr<PortClaim>> Make(size_t count);
  PortClaim(const PortClaim&) = delete;
  PortClaim& operator=(const PortClaim&) = delete;
  ~PortClaim();

  [[nodiscard]] const std::vector<uint16_t>& ports() const { return ports_; }

 private:
  PortClaim() = default;
  [[nodiscard]] bool Take(uint16_t port);

  std::vector<uint16_t> ports_;
  std::vector<int> marks_;
};

// Returns whether a server could listen on this port now.
[[nodiscard]] bool IsPortFree(const std::string& host, uint16_t port);

}  // namespace keel
