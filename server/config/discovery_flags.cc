// The flags of keeld for discovery, with etcd's names. See server/config/flags.h.
#include <gflags/gflags.h>

#include <string>

#include "base/text.h"
#include "net/io/url.h"
#include "server/config/flags.h"

namespace keel::server {

DEFINE_string(discovery_endpoints, "",
              "Cluster: Client URLs of another cluster, in which the members of a new cluster find "
              "each other; instead of --initial-cluster.");
DEFINE_string(discovery_token, "",
              "Cluster: Name under which the members register at --discovery-endpoints.");
DEFINE_string(discovery_cacert, "",
              "TLS: CAs that sign the certificates of --discovery-endpoints; by default those of "
              "the system.");
DEFINE_string(discovery_cert, "", "TLS: Certificate for connections to --discovery-endpoints.");
DEFINE_string(discovery_key, "", "TLS: Private key of --discovery-cert.");
DEFINE_bool(discovery_insecure_transport, true,
            "TLS: Use no TLS for --discovery-endpoints without a scheme, unless "
            "--discovery-cacert or --discovery-cert is set.");
DEFINE_bool(discovery_insecure_skip_tls_verify, false,
            "TLS: Accept any certificate from --discovery-endpoints, even an attacker's.");

Status SetDiscovery(Config* config) {
  config->discovery_token = FLAGS_discovery_token;
  config->discovery_tls = {.certificate_file = FLAGS_discovery_cert,
                           .key_file = FLAGS_discovery_key,
                           .trusted_ca_file = FLAGS_discovery_cacert,
                           .verifies_server = !FLAGS_discovery_insecure_skip_tls_verify,
                           .protocols = {"h2"}};
  const bool wants_tls = !FLAGS_discovery_insecure_transport || !FLAGS_discovery_cacert.empty() ||
                         !FLAGS_discovery_cert.empty();
  const net::UrlRules rules = {
      .scheme_optional = true,
      .default_tls = wants_tls ? net::Address::Tls::kOn : net::Address::Tls::kOff};
  for (const std::string& url : SplitList(FLAGS_discovery_endpoints)) {
    const Result<net::Address> address = net::ParseUrl(url, rules);
    if (!address.ok()) return address.status().WithContext("--discovery-endpoints");
    config->discovery_addresses.push_back(*address);
  }
  if (config->discovery_addresses.empty() == config->discovery_token.empty()) return {};
  return InvalidArgument("--discovery-endpoints and --discovery-token go together: set both");
}

}  // namespace keel::server
