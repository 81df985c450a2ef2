// Decides whether a certificate that TLS has verified may belong to a member. These are pure
// functions; any thread may call them.
//
// A former host may have the key of the cluster's own CA. So there a certificate counts only if its
// key is in the member list. A member that has missed some joins accepts an unknown key if a chain
// of *vouchers* leads from it to a listed key, and past no removed member. The member that admits
// a host signs its voucher, which names the new member's id.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "net/tls/context_source.h"
#include "net/tls/issue.h"
#include "net/tls/peer_certificate.h"
#include "server/node/members/membership.h"

namespace keel::peers {

// The identity of a host in a cluster with its own CA.
struct MemberKey {
  std::string hash;  // empty: the cluster's certificates come from outside
  std::string vouchers = {};
  // A new member trusts these until it has caught up with its own join.
  node::ConfigAndMembers at_join = {};
};

// The contexts must outlive the transport. Addresses with TLS need them.
struct TlsOptions {
  net::tls::ContextSource* accept = nullptr;
  net::tls::ContextSource* dial = nullptr;
  // Refuse members whose certificate is not valid for one of their peer URLs.
  bool checks_hosts = true;
  // `accept` allows only certain common names, so a certificate may name no host at all.
  bool checks_common_name = false;
  MemberKey own = {};
};

// Refuses a certificate without hosts, as clients have them, because the same CA may have signed
// theirs. `shown` is null if the peer has no certificate.
[[nodiscard]] Status CheckNotOfClient(const net::tls::PeerCertificate* shown,
                                      const TlsOptions& options);
// Also refuses a certificate that is valid for none of the member's peer URLs.
[[nodiscard]] Status CheckIsForMember(const net::tls::PeerCertificate* shown,
                                      const TlsOptions& options,
                                      const std::vector<std::string>& peer_urls);

struct KeyClaim {
  NodeId member;  // none: any member
  const net::tls::PeerCertificate* shown = nullptr;
  std::string_view vouchers = {};
  std::string_view also_trusted = {};  // the hash of a further key that may vouch
};
[[nodiscard]] bool IsMemberKey(const KeyClaim& claim, const node::Membership& members,
                               const raft::Config& config);
// Returns whether the chain leads to a trusted key before it passes one of a removed member.
[[nodiscard]] bool IsVouchedFor(const std::vector<net::tls::Voucher>& chain,
                                std::string_view also_trusted, const node::Membership& members,
                                const raft::Config& config);

}  // namespace keel::peers
