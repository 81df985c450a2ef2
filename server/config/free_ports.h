// Replaces port 0 in the listen URLs by a free port before the member starts, so that the member
// can advertise the real port. Also checks that the other ports are free.
//
// For each port, a socket that is bound but does not listen reserves it. SO_REUSEADDR allows the
// real listener to bind to the same port. The class belongs to the main thread and must outlive the
// listeners.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "net/io/tcp.h"
#include "server/config/config.h"

namespace keel::server {

class FreePorts {
 public:
  // Writes the ports into the addresses and URLs of `config`. Advertised URLs that equal the listen
  // URLs get the ports too.
  [[nodiscard]] Status Choose(Config* config);

 private:
  [[nodiscard]] Status ChooseFor(std::vector<std::string>* urls,
                                 std::vector<net::Address>* addresses);

  std::vector<net::ReservedPort> reserved_;
};

struct ListenFlag {
  const char* name = nullptr;
  const std::vector<net::Address>* addresses = nullptr;
};
[[nodiscard]] std::vector<ListenFlag> ListListenFlags(const Config& config);

// Binds each address of `config` for a moment. The error names the flag of the first address
// that cannot be used.
[[nodiscard]] Status CheckPorts(const Config& config);

}  // namespace keel::server
