#include "server/peer/handshake.h"

#include "api/keel/peer.pb.h"
#include "base/numbers.h"

namespace keel::peers {

namespace {

constexpr char kUnknownKey[] =
    "the key of the certificate belongs to no member, and no member has vouched for it";

}  // namespace

std::string_view ToString(Refusal refusal) {
  constexpr std::string_view kNames[] = {"none",           "version",       "not_ready",
                                         "other_cluster",  "other_member",  "unknown_member",
                                         "removed_member", "stale_process", "other_certificate"};
  return kNames[static_cast<size_t>(refusal)];
}

std::string EncodeHello(const Hello& hello) {
  peer::Hello message;
  message.set_version_min(hello.version_min);
  message.set_version_max(hello.version_max);
  message.set_cluster_id(hello.cluster_id);
  message.set_from(hello.from.value());
  message.set_to(hello.to.value());
  message.set_traffic(static_cast<uint32_t>(hello.traffic));
  message.set_boot(hello.boot.value());
  message.set_commit(hello.commit.value());
  for (const std::string& url : hello.peer_urls) message.add_peer_urls(url);
  message.set_vouchers(hello.vouchers);
  return message.SerializeAsString();
}

std::optional<Hello> DecodeHello(std::string_view bytes) {
  peer::Hello message;
  if (bytes.size() > (size_t{64} << 10) ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return std::nullopt;
  }
  const bool is_traffic = message.traffic() <= static_cast<uint32_t>(node::Traffic::kBulk);
  if (!is_traffic || message.from() == 0) return std::nullopt;
  Hello hello{.version_min = message.version_min(),
              .version_max = message.version_max(),
              .cluster_id = message.cluster_id(),
              .from = NodeId(message.from()),
              .to = NodeId(message.to()),
              .traffic = static_cast<node::Traffic>(message.traffic()),
              .boot = raft::BootId(message.boot()),
              .commit = Index(message.commit())};
  hello.peer_urls.assign(message.peer_urls().begin(), message.peer_urls().end());
  hello.vouchers = message.vouchers();
  return hello;
}

std::string EncodeHelloReply(const HelloReply& hello_reply) {
  peer::HelloReply message;
  message.set_refusal(static_cast<uint32_t>(hello_reply.refusal));
  message.set_reason(hello_reply.reason);
  message.set_boot(hello_reply.boot.value());
  message.set_replaced_by(hello_reply.replaced_by);
  message.set_vouchers(hello_reply.vouchers);
  for (const uint64_t id : hello_reply.ancestors) message.add_ancestors(id);
  return message.SerializeAsString();
}

std::optional<HelloReply> DecodeHelloReply(std::string_view bytes) {
  peer::HelloReply message;
  if (bytes.size() > (size_t{64} << 10) ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return std::nullopt;
  }
  if (message.refusal() > static_cast<uint32_t>(kRefusalLast)) return std::nullopt;
  return HelloReply{.refusal = static_cast<Refusal>(message.refusal()),
                    .reason = message.reason(),
                    .boot = raft::BootId(message.boot()),
                    .replaced_by = message.replaced_by(),
                    .vouchers = message.vouchers(),
                    .ancestors = {message.ancestors().begin(), message.ancestors().end()}};
}

void HandshakeChecker::SetMembers(std::shared_ptr<const node::Membership> members,
                                  std::shared_ptr<const raft::Config> config) {
  members_ = std::move(members);
  config_ = std::move(config);
  std::erase_if(boots_, [this](const auto& known) { return !Knows(known.first); });
}

bool HandshakeChecker::Knows(NodeId id) const {
  return Find(id) != nullptr || (config_ != nullptr && config_->Find(id) != nullptr);
}

bool HandshakeChecker::IsForFormerMember(const Hello& hello) const {
  return hello.from == self_.member || (config_ != nullptr && config_->WasRemoved(hello.to));
}

bool HandshakeChecker::Trusts(const KeyClaim& claim) const {
  if (tls_.own.hash.empty()) return true;
  if (config_ != nullptr && config_->Find(self_.member) != nullptr)
    return IsMemberKey(claim, *members_, *config_);
  const node::ConfigAndMembers& at_join = tls_.own.at_join;
  return at_join.membership.has_value() && IsMemberKey(claim, *at_join.membership, *at_join.config);
}

Status HandshakeChecker::CheckReply(const HelloReply& reply, KeyClaim claim) const {
  claim.vouchers = reply.vouchers;
  if (reply.refusal == Refusal::kCluster && reply.replaced_by != 0) {
    claim.member = {};
  } else if (reply.refusal == Refusal::kNone || reply.refusal == Refusal::kRemovedMember) {
    claim.also_trusted = {};
  } else {
    return {};
  }
  return Trusts(claim) ? Status() : PermissionDenied(kUnknownKey);
}

HelloReply HandshakeChecker::CheckHello(const Hello& hello, Index commit,
                                        const net::tls::PeerCertificate* shown) {
  const auto refuse = [](Refusal refusal, std::string reason) {
    return HelloReply{.refusal = refusal, .reason = std::move(reason)};
  };
  const node::MemberInfo* const member = Find(hello.from);
  const Status fits =
      CheckIsForMember(shown, tls_, member == nullptr ? hello.peer_urls : member->peer_urls);
  if (!fits.ok()) return refuse(Refusal::kCertificate, std::string(fits.message()));
  if (self_.member.IsNone()) return refuse(Refusal::kNotReady, "this member is still starting");
  if (hello.version_min > self_.version_max || hello.version_max < node::kClusterVersionMin) {
    return refuse(Refusal::kVersion, "this member supports the cluster versions " +
                                         std::to_string(node::kClusterVersionMin) + " to " +
                                         std::to_string(self_.version_max) + ", the other one " +
                                         std::to_string(hello.version_min) + " to " +
                                         std::to_string(hello.version_max) +
                                         ": upgrade Keel by one minor version at a time");
  }
  if (members_ != nullptr && members_->replaced().contains(hello.cluster_id)) {
    return {.refusal = Refusal::kCluster,
            .reason = "the cluster " + HexNumber(self_.cluster_id) + " has replaced " +
                      HexNumber(hello.cluster_id) + ": stop the old members",
            .replaced_by = self_.cluster_id,
            .ancestors = members_->ancestors()};
  }
  if (hello.cluster_id != self_.cluster_id) {
    return refuse(Refusal::kCluster, "this is cluster " + HexNumber(self_.cluster_id) + ", not " +
                                         HexNumber(hello.cluster_id) +
                                         ": correct --initial-cluster or --initial-cluster-token");
  }
  if (hello.to != self_.member) {
    return refuse(Refusal::kOtherMember, "this is member " + HexNumber(self_.member.value()) +
                                             ", not " + HexNumber(hello.to.value()) +
                                             ": its address or its directory has changed");
  }
  if (config_ != nullptr && config_->WasRemoved(hello.from)) {
    return refuse(Refusal::kRemovedMember,
                  "member " + HexNumber(hello.from.value()) + " was removed from this cluster");
  }
  const bool is_known = Knows(hello.from);
  if (!is_known && hello.commit <= commit) {
    return refuse(Refusal::kUnknownMember,
                  "no member of this cluster has the id " + HexNumber(hello.from.value()));
  }
  if (!Trusts({.member = hello.from, .shown = shown, .vouchers = hello.vouchers}))
    return refuse(Refusal::kCertificate, kUnknownKey);
  // Do not store boot numbers of unknown members, because there could be any number of them.
  if (!is_known) return {};
  raft::BootId& boot = boots_[hello.from];
  if (hello.boot < boot) {
    return refuse(Refusal::kStale,
                  "a newer process of member " + HexNumber(hello.from.value()) +
                      " has connected already: two processes use copies of one data directory");
  }
  boot = hello.boot;
  return {};
}

}  // namespace keel::peers
