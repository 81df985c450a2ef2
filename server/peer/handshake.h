// The greeting on a connection between members, and the check of the peer.
//
// The dialer sends its id, the id of the member that it wants to reach, the cluster and the kind of
// traffic. The other side accepts it or returns the reason for a refusal. The node gets no message
// of a connection before that. The structs are plain values. HandshakeChecker does no I/O and
// belongs to the transport's executor.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "raft/config.h"
#include "server/node/members/membership.h"
#include "server/node/messages/transport.h"
#include "server/peer/certificate_rules.h"

namespace keel::peers {

struct Hello {
  // The cluster versions that the dialer supports. Members use only the messages of the cluster's
  // version, so two of them can talk if they support a common one.
  uint32_t version_min = node::kClusterVersionMin;
  uint32_t version_max = node::kClusterVersionMax;
  uint64_t cluster_id = 0;
  NodeId from;
  NodeId to;
  node::Traffic traffic = node::Traffic::kUrgent;
  raft::BootId boot;                   // the start number of the dialer's process
  Index commit;                        // the last entry that the dialer knows to be committed
  std::vector<std::string> peer_urls;  // the URLs at which the dialer itself can be reached
  std::string vouchers = {};

  friend bool operator==(const Hello&, const Hello&) = default;
};

enum class Refusal : uint8_t {
  kNone,
  kVersion,        // the two members support no common cluster version
  kNotReady,       // this member has not joined its cluster yet; the peer should retry
  kCluster,        // the peer belongs to another cluster
  kOtherMember,    // the peer wants to reach another member
  kUnknownMember,  // the peer is not in this member's list of members
  kRemovedMember,  // the peer was removed from the cluster
  kStale,          // a newer process of the same member has connected
  kCertificate,    // the peer's certificate is not valid for its peer URLs, or has another key
};
inline constexpr Refusal kRefusalLast = Refusal::kCertificate;
[[nodiscard]] std::string_view ToString(Refusal refusal);

struct HelloReply {
  Refusal refusal = Refusal::kNone;
  std::string reason;      // a text for people; empty if the peer is accepted
  raft::BootId boot = {};  // the start number of the process that accepts
  // With kCluster: the id of this cluster, if it has taken the place of the peer's.
  uint64_t replaced_by = 0;
  std::string vouchers = {};
  std::set<uint64_t> ancestors = {};  // with replaced_by: see node::Membership

  friend bool operator==(const HelloReply&, const HelloReply&) = default;
};

[[nodiscard]] std::string EncodeHello(const Hello& hello);
[[nodiscard]] std::optional<Hello> DecodeHello(std::string_view bytes);
[[nodiscard]] std::string EncodeHelloReply(const HelloReply& hello_reply);
[[nodiscard]] std::optional<HelloReply> DecodeHelloReply(std::string_view bytes);

class HandshakeChecker {
 public:
  struct Self {
    NodeId member;
    uint64_t cluster_id = 0;
    raft::BootId boot;
    uint32_t version_max = node::kClusterVersionMax;
  };
  explicit HandshakeChecker(TlsOptions tls = {}) : tls_(std::move(tls)) {}

  // Until this is called, every peer is told to retry.
  void SetSelf(const Self& self) { self_ = self; }
  [[nodiscard]] const Self& self() const { return self_; }
  void SetMembers(std::shared_ptr<const node::Membership> members,
                  std::shared_ptr<const raft::Config> config);

  [[nodiscard]] bool Knows(NodeId id) const;
  // Returns null if this member does not know the id.
  [[nodiscard]] const node::MemberInfo* Find(NodeId id) const {
    return members_ == nullptr ? nullptr : members_->Find(id);
  }
  // `commit` is the last entry that this member knows to be committed. An unknown peer that knows
  // more of the same cluster's log is accepted: it joined while this member was away.
  [[nodiscard]] HelloReply CheckHello(const Hello& hello, Index commit,
                                      const net::tls::PeerCertificate* shown = nullptr);
  // Refuses a reply that this member would act on, unless the claimed member or a successor has
  // sent it.
  [[nodiscard]] Status CheckReply(const HelloReply& reply, KeyClaim claim) const;
  // With certificates from outside, TLS alone decides, and this is always true.
  [[nodiscard]] bool Trusts(const KeyClaim& claim) const;
  // Returns whether the caller wants a member that had this address before. It will stop calling
  // when it has applied that member's removal. Until then, a new member even calls itself.
  [[nodiscard]] bool IsForFormerMember(const Hello& hello) const;

 private:
  const TlsOptions tls_;
  Self self_;
  std::shared_ptr<const node::Membership> members_;
  std::shared_ptr<const raft::Config> config_;
  std::map<NodeId, raft::BootId> boots_;  // the newest start of each known member
};

}  // namespace keel::peers
