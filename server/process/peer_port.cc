#include "server/process/peer_port.h"

#include <algorithm>
#include <utility>

#include "api/keel/setup.pb.h"
#include "base/numbers.h"
#include "base/run_on.h"
#include "kv/index/settings.h"
#include "net/io/system_network.h"
#include "net/io/url.h"
#include "server/log/log.h"
#include "server/node/replacement.h"
#include "server/process/start/lost_cluster.h"

namespace keel::server {

namespace {

// The listed URLs stay, because the flag may be older than they are.
node::Membership AddMovedUrls(node::Membership members, const Config& config) {
  for (node::MemberInfo member : std::vector(members.members())) {
    const auto moved = config.repairs.moved_hosts.find(member.name);
    if (moved == config.repairs.moved_hosts.end() || member.peer_urls.empty()) continue;
    const Result<net::Address> old = net::ParseUrl(member.peer_urls.front());
    if (!old.ok() || !old->path.empty() || old->host == moved->second) continue;
    member.peer_urls.push_back((old->tls == net::Address::Tls::kOff ? "http://" : "https://") +
                               net::Address{.host = moved->second, .port = old->port}.ToString());
    members.Set(std::move(member));
  }
  return members;
}

}  // namespace

node::MemberInfo MemberInfoOf(const Config& config) {
  return {.name = config.name,
          .peer_urls = config.initial_advertise_peer_urls,
          .client_urls = config.advertise_client_urls,
          .key_hash = config.peer_rules.own.hash};
}

// The node is destroyed before its transport.
PeerPort::~PeerPort() { node_ = nullptr; }

Status PeerPort::Listen(peers::TlsOptions tls, uint64_t seed) {
  peers::TransportOptions options;
  options.listen = MergeTls(config_.peer_addresses);
  options.tls = std::move(tls);
  options.peer_urls = config_.initial_advertise_peer_urls;
  options.link = peers::LinkOptions::ForElectionTimeout(config_.election_ms);
  options.seed = seed;
  options.connections_max = config_.limits.side_port_connections;
  const peers::PeerTransport::Environment environment{
      .executor = environment_.core,
      .clock = environment_.clock,
      .network = net::SystemNetwork::Of(environment_.core),
      .describe_self = [this](bool to_member) { return DescribeSelf(to_member); },
      .commit = [this] { return node_ == nullptr ? Index() : node_->KnownCommit(); },
      .on_removed =
          [this](const std::string& reason) {
            FailAsRemoved(reason + ": this member no longer belongs to the cluster;");
          },
      .on_replaced = std::bind_front(&PeerPort::OnReplaced, this),
      .recovery_signer =
          [this] {
            api::SealedCa sealed;
            (void)sealed.ParseFromString(node_->view()->auth().setup().sealed_ca);
            return sealed.signer_hash();
          }};
  auto started = RunOn(environment_.core, [&] {
    return peers::PeerTransport::Start(std::move(options), environment);
  });
  if (!started.ok()) return started.status();
  transport_ = std::move(*started);
  return {};
}

void PeerPort::StartBootstrap(node::Bootstrap::Options options, OnceCallback<Status> done) {
  RunOn(environment_.core, [&] {
    bootstrap_ = std::make_unique<node::Bootstrap>(std::move(options));
    bootstrap_->Start(std::move(done));
  });
}

std::vector<node::MemberInfo> PeerPort::EarlyCallers() const {
  return RunOn(environment_.core, [this] { return transport_->early_callers(); });
}

// The member says that it leaves its cluster before it asks the others. So of two members that are
// forced at the same time, at least one notices the other.
Status PeerPort::PrepareToForce(const node::MemberRecord& record,
                                const node::ConfigAndMembers& cluster) {
  node::MemberDescription leaving =
      node::DescribeMember(record, MemberInfoOf(config_), config_.program_version);
  leaving.cluster_id = 0;
  RunOn(environment_.core, [&] { leaving_description_ = node::EncodeMemberDescription(leaving); });
  return CheckClusterIsLost({.id = record.member,
                             .cluster_id = record.cluster_id,
                             .prober = transport_.get(),
                             .prober_thread = environment_.core},
                            cluster);
}

void PeerPort::Join(node::MemberRecord record, raft::BootId boot,
                    std::function<std::string()> encode_report) {
  RunOn(environment_.core, [&] {
    record.cluster_id = node_->cluster_id();  // --force-new-cluster changes it when the node opens
    description_ = node::DescribeMember(record, MemberInfoOf(config_), config_.program_version);
    encode_report_ = std::move(encode_report);
    transport_->Join({.member = record.member,
                      .cluster_id = record.cluster_id,
                      .boot = boot,
                      .version_max = config_.program_version.version_max},
                     node_);
  });
}

void PeerPort::Leave() {
  RunOn(environment_.core, [this] {
    if (transport_ != nullptr) transport_->Leave();
  });
}

void PeerPort::OnMembers(std::shared_ptr<const node::Membership> members,
                         std::shared_ptr<const raft::Config> config) {
  // There is nothing to report if the member stops during its start because its name was refused.
  if (config == nullptr || members == nullptr || !description_.has_value()) return;
  // New members must not find themselves in an entry that is not committed.
  const std::shared_ptr<const node::Membership> applied = node_->status().membership;
  std::string encoded = config->Encode(applied->Encode());
  if (encoded != description_->config) {
    KEEL_LOG(kInfo, "members")
        .Number("count", applied->members().size())
        .Text("config", config->ToString())
        .Number("cluster_version", applied->version().number);
  }
  description_->config = std::move(encoded);
  removals_ = config->tombstones().size();
  transport_->SetMembers(std::make_shared<node::Membership>(AddMovedUrls(*members, config_)),
                         std::move(config));
}

void PeerPort::OnRemoved() { FailAsRemoved("this member was removed from its cluster:"); }

void PeerPort::FailAsRemoved(const std::string& reason) {
  is_removed_ = true;
  environment_.inbox->Put(
      {Event::Kind::kFailed,
       FailedPrecondition(reason + " move " + config_.data_dir +
                          " away before you start a new member on this machine")});
}

void PeerPort::OnReplaced(uint64_t cluster_id, const std::set<uint64_t>& ancestors) {
  constexpr size_t kSuccessorsMax = 16;
  // If a member was removed meanwhile, a sender that is still trusted repeats its proof.
  const auto still_holds = [this, known = removals_] { return removals_ == known; };
  const node::ReplacementProof proof{cluster_id, ancestors, still_holds};
  if (successors_.size() > kSuccessorsMax) {
    successors_.clear();
    logged_successors_.clear();
  }
  successors_[cluster_id] = {.answered_us = environment_.clock->MonotonicUs(),
                             .is_rejected = proof.IsRejectedIn(*node_->view())};
  Fence(proof);
}

void PeerPort::OnNotice(const node::ReplacementProof& proof) {
  environment_.core->Post([this, proof] { Fence(proof); });
}

void PeerPort::Fence(node::ReplacementProof proof) {
  if (proof.IsRejectedIn(*node_->view()) || fences_for_ != 0) return;
  fences_for_ = proof.successor;
  proof.done = [this, id = proof.successor](bool is_fenced) {
    fences_for_ = 0;
    if (!is_fenced || !logged_successors_.insert(id).second) return;
    KEEL_LOG(kError, "cluster_replaced")
        .Word("by", HexNumber(id))
        .Text("reason", "this cluster stops serving: stop its members, and use the new cluster");
  };
  node::FenceReplacedCluster(node_, environment_.core, proof);
}

uint64_t PeerPort::replaced_by() const {
  // The fence is in the view before the check ends, so this order leaves no gap.
  const uint64_t checked = fences_for_;
  const uint64_t fenced = node_->view()->replaced_by();
  return fenced != 0 ? fenced : checked;
}

// A former member may learn that it was removed, but nothing about the data.
std::string PeerPort::DescribeSelf(bool to_member) const {
  if (std::optional<node::MemberDescription> description = description_) {
    if (to_member) {
      description->report = encode_report_();
      description->backup_keys = environment_.encode_backup_keys();
    }
    description->has_encryption_at_rest = node_->view()->settings().has_encryption_at_rest();
    return node::EncodeMemberDescription(*description);
  }
  if (bootstrap_ != nullptr) return node::EncodeMemberDescription(bootstrap_->DescribeSelf());
  return leaving_description_;
}

}  // namespace keel::server
