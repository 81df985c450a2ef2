#include "server/config/free_ports.h"

#include <utility>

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

}  // namespace keel::server
