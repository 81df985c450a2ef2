#include "server/config/free_ports.h"

#include <string>
#include <string_view>
#include <utility>

#include "net/io/event_loop.h"
#include "net/io/system_clock.h"
#include "net/io/tcp.h"

namespace keel::server {

Status FreePorts::Choose(Config* config) {
  const std::vector<std::string> client_urls = config->listen_client_urls;
  const std::vector<std::string> peer_urls = config->listen_peer_urls;
  KEEL_RETURN_IF_ERROR(ChooseFor(&config->listen_client_urls, &config->client_addresses));
  KEEL_RETURN_IF_ERROR(ChooseFor(&config->listen_client_http_urls, &config->http_addresses));
  KEEL_RETURN_IF_ERROR(ChooseFor(&config->listen_metrics_urls, &config->metrics_addresses));
  KEEL_RETURN_IF_ERROR(ChooseFor(&config->listen_peer_urls, &config->peer_addresses));
  if (reserved_.empty()) return {};
  if (config->advertise_client_urls == client_urls) {
    config->advertise_client_urls = config->listen_client_urls;
  }
  if (config->initial_advertise_peer_urls == peer_urls) {
    config->initial_advertise_peer_urls = config->listen_peer_urls;
  }
  for (node::MemberInfo& member : config->initial_members) {
    if (member.name != config->name) continue;
    member.peer_urls = config->initial_advertise_peer_urls;
    member.client_urls = config->advertise_client_urls;
  }
  return {};
}

Status FreePorts::ChooseFor(std::vector<std::string>* urls, std::vector<net::Address>* addresses) {
  for (size_t i = 0; i < addresses->size(); ++i) {
    net::Address& address = addresses->at(i);
    if (address.port != 0 || !address.path.empty()) continue;
    Result<net::ReservedPort> port = net::ReservePort(address.host);
    if (!port.ok()) return port.status().WithContext(urls->at(i));
    address.port = reserved_.emplace_back(*std::move(port)).port;
    const std::string& url = urls->at(i);
    urls->at(i) = url.substr(0, url.find("://") + 3) + address.ToString();
  }
  return {};
}

std::vector<ListenFlag> ListListenFlags(const Config& config) {
  return {{"--listen-client-urls", &config.client_addresses},
          {"--listen-client-http-urls", &config.http_addresses},
          {"--listen-peer-urls", &config.peer_addresses},
          {"--listen-metrics-urls", &config.metrics_addresses}};
}

Status CheckPorts(const Config& config) {
  const net::SystemClock clock;
  net::EventLoop probe(&clock);
  for (const auto& [flag, addresses] : ListListenFlags(config)) {
    for (const net::Address& address : *addresses) {
      const Status bound = net::TcpListener::CheckAddress(&probe, address);
      if (!bound.ok()) {
        const std::string_view hint =
            address.path.empty()
                ? ": another process has the port, or this machine has no such address"
                : "";
        return Status(bound.code(),
                      std::string(flag) + ": " + std::string(bound.message()) + std::string(hint));
      }
    }
  }
  return {};
}

}  // namespace keel::server
