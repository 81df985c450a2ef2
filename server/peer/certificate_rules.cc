#include "server/peer/certificate_rules.h"

#include <algorithm>

#include "base/text.h"
#include "net/io/url.h"

namespace keel::peers {

Status CheckNotOfClient(const net::tls::PeerCertificate* shown, const TlsOptions& options) {
  if (shown == nullptr || !options.checks_hosts || options.checks_common_name) return {};
  if (!shown->Hosts().empty()) return {};
  return PermissionDenied(
      "the certificate names no host: issue one for the member's peer URLs, or set "
      "--peer-cert-allowed-cn");
}

Status CheckIsForMember(const net::tls::PeerCertificate* shown, const TlsOptions& options,
                        const std::vector<std::string>& peer_urls) {
  if (shown == nullptr || !options.checks_hosts) return {};
  const std::vector<std::string> hosts = shown->Hosts();
  if (hosts.empty()) return CheckNotOfClient(shown, options);
  const auto is_for = [shown](const std::string& url) {
    const Result<net::Address> address = net::ParseUrl(url);
    return address.ok() && (!address->path.empty() || shown->IsFor(address->host));
  };
  if (std::ranges::any_of(peer_urls, is_for)) return {};
  return PermissionDenied("the certificate is valid for " + Join(hosts, ", ") +
                          ", but not for the peer URLs of the member");
}

}  // namespace keel::peers
