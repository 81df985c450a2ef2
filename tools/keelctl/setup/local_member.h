// The name and the addresses of the member on this host. A plain value; any thread may use it.
#pragma once

#include <cstdint>
#include <string>

#include "base/result.h"
#include "net/io/tcp.h"
#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

struct LocalMember {
  std::string name;
  std::string host;
  std::string listen_host;
  uint16_t client_port = 2379;
  uint16_t peer_port = 2380;

  // Overrides the fields that the command line names.
  Status Read(const FlagValues& flags);
  // Takes --listen, or else keeps the address to listen on, or else derives it from the host.
  Status ChooseListenHost(const FlagValues& flags);
  // Fails unless keeld could listen on both ports now.
  Status CheckPorts() const;
  [[nodiscard]] std::string client_url() const;
  [[nodiscard]] std::string peer_url() const;
  friend bool operator==(const LocalMember&, const LocalMember&) = default;
};

// Parses HOST or HOST:PORT as the client address of a member.
[[nodiscard]] Result<net::Address> ParseMemberAddress(const std::string& text);
[[nodiscard]] std::string HttpsUrl(const std::string& host, uint16_t port);
// Returns the address from which this host reaches `other`. It sends no packet.
[[nodiscard]] Result<std::string> FindOwnHost(const net::Address& other);

}  // namespace keel::ctl
