// Parses the URL of a server: "http://10.0.0.1:2379", "http://[::1]:2379", "unix:///run/keel.sock".
//
// Pure functions; any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "net/io/tcp.h"

namespace keel::net {

struct UrlRules {
  // Accepts "host:port" like "http://host:port".
  bool scheme_optional = false;
  // Whether a URL without a scheme uses TLS.
  Address::Tls default_tls = Address::Tls::kOff;
  bool allows_unix = true;
  // Accepts port 0, with which a listener gets any free port.
  bool allows_port_zero = false;
  // The port of a URL without a port; 0: every URL must have one.
  uint16_t default_port = 0;
};

// Fails with UNIMPLEMENTED for a Unix socket that the rules forbid, and with INVALID_ARGUMENT if
// the URL is malformed. A URL has no path, but may end in a slash.
[[nodiscard]] Result<Address> ParseUrl(std::string_view url, const UrlRules& rules = {});

}  // namespace keel::net
