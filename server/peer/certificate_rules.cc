#include "server/peer/certificate_rules.h"

#include <algorithm>

#include "base/numbers.h"
#include "base/text.h"
#include "net/io/url.h"
#include "net/tls/issue.h"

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

bool IsMemberKey(const KeyClaim& claim, const node::Membership& members,
                 const raft::Config& config) {
  if (claim.shown == nullptr || config.WasRemoved(claim.member)) return false;
  const std::string key_hash = claim.shown->KeyHash();
  const node::MemberInfo* const listed = members.Find(claim.member);
  if (listed != nullptr && !listed->key_hash.empty()) return listed->key_hash == key_hash;
  if (!members.FindOwner(key_hash, config).IsNone()) return true;
  const std::vector<net::tls::Voucher> chain = net::tls::ReadVouchers(claim.vouchers);
  return !chain.empty() && chain.front().key_hash == key_hash &&
         IsVouchedFor(chain, claim.also_trusted, members, config);
}

bool IsVouchedFor(const std::vector<net::tls::Voucher>& chain, std::string_view also_trusted,
                  const node::Membership& members, const raft::Config& config) {
  for (const net::tls::Voucher& voucher : chain) {
    if (!members.FindOwner(voucher.key_hash, config).IsNone()) return true;
    if (!also_trusted.empty() && voucher.key_hash == also_trusted) return true;
    if (config.WasRemoved(NodeId(ParseNumber<uint64_t>(voucher.name).value_or(0)))) return false;
  }
  return false;
}

}  // namespace keel::peers
