// Decides whether a certificate that TLS has verified may belong to a member. These are pure
// functions; any thread may call them.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "net/tls/context_source.h"
#include "net/tls/peer_certificate.h"

namespace keel::peers {

// The contexts must outlive the transport. Addresses with TLS need them.
struct TlsOptions {
  net::tls::ContextSource* accept = nullptr;
  net::tls::ContextSource* dial = nullptr;
  // Refuse members whose certificate is not valid for one of their peer URLs.
  bool checks_hosts = true;
  // `accept` allows only certain common names, so a certificate may name no host at all.
  bool checks_common_name = false;
};

// Refuses a certificate without hosts, as clients have them, because the same CA may have signed
// theirs. `shown` is null if the peer has no certificate.
[[nodiscard]] Status CheckNotOfClient(const net::tls::PeerCertificate* shown,
                                      const TlsOptions& options);
// Also refuses a certificate that is valid for none of the member's peer URLs.
[[nodiscard]] Status CheckIsForMember(const net::tls::PeerCertificate* shown,
                                      const TlsOptions& options,
                                      const std::vector<std::string>& peer_urls);

}  // namespace keel::peers
