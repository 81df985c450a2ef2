// The port on which a member talks to the other members: the transport, and the description of this
// member that they get when they probe it.
//
// The port opens before the data directory does, because the first start needs it. It describes the
// bootstrap at first, and the running member after Join(). Its state belongs to the core's
// executor. The main thread calls it unless a comment says otherwise, and destroys it after that
// executor has ended.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/once_callback.h"
#include "net/io/event_loop.h"
#include "server/config/config.h"
#include "server/node/members/bootstrap.h"
#include "server/node/node.h"
#include "server/node/replacement.h"
#include "server/peer/peer_transport.h"
#include "server/process/threads/inbox.h"

namespace keel::server {

// Returns this member's name and URLs, as its flags give them.
[[nodiscard]] node::MemberInfo MemberInfoOf(const Config& config);

class PeerPort {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    net::EventLoop* core = nullptr;
    Inbox* inbox = nullptr;  // gets a failure when this member is removed
    std::function<std::string()> encode_backup_keys = nullptr;  // called after Join()
  };
  PeerPort(const Config& config, const Environment& environment)
      : config_(config), environment_(environment) {}
  ~PeerPort();
  PeerPort(const PeerPort&) = delete;
  PeerPort& operator=(const PeerPort&) = delete;

  [[nodiscard]] Status Listen(peers::TlsOptions tls, uint64_t seed);
  void StartBootstrap(node::Bootstrap::Options options, OnceCallback<Status> done);
  // Called on the core's executor, after StartBootstrap().
  [[nodiscard]] std::string ExplainBootstrapWait() const { return bootstrap_->ExplainWait(); }
  [[nodiscard]] std::vector<node::MemberInfo> EarlyCallers() const;
  // Fails if the answers of the other members forbid --force-new-cluster.
  [[nodiscard]] Status PrepareToForce(const node::MemberRecord& record,
                                      const node::ConfigAndMembers& cluster);
  // Called on the core's executor as soon as the node is open: others may ask for the commit index
  // at once.
  void SetNode(node::Node* node) { node_ = node; }
  // Connects the node to the other members. `encode_report` is called on the core's executor, and
  // returns an encoded api::MemberReport.
  void Join(node::MemberRecord record, raft::BootId boot,
            std::function<std::string()> encode_report);
  void Leave();

  // These two are called on the core's executor, by the node.
  void OnMembers(std::shared_ptr<const node::Membership> members,
                 std::shared_ptr<const raft::Config> config);
  void OnRemoved();
  // Takes a proof from the archive. Any thread may call it.
  void OnNotice(const node::ReplacementProof& proof);

  // Whether the node or another member has reported that the cluster removed this member. Any
  // thread may call it.
  [[nodiscard]] bool is_removed() const { return is_removed_; }
  // The cluster that has replaced this one, according to the fence or to a proof that is not in the
  // log yet; otherwise 0. Any thread may call these two.
  [[nodiscard]] uint64_t replaced_by() const;
  [[nodiscard]] bool is_replaced() const { return replaced_by() != 0; }
  // The clusters that have sent this process such a proof. Called on the core's executor.
  struct Successor {
    uint64_t answered_us = 0;
    bool is_rejected = false;
  };
  [[nodiscard]] const std::map<uint64_t, Successor>& successors() const { return successors_; }
  // Null until Listen() has succeeded.
  [[nodiscard]] peers::PeerTransport* transport() const { return transport_.get(); }

 private:
  [[nodiscard]] std::string DescribeSelf(bool to_member) const;
  void FailAsRemoved(const std::string& reason);
  void OnReplaced(uint64_t cluster_id, const std::set<uint64_t>& ancestors);
  void Fence(node::ReplacementProof proof);

  const Config& config_;
  const Environment environment_;
  std::atomic<bool> is_removed_ = false;
  std::atomic<uint64_t> fences_for_ = 0;  // the successor whose proof is being checked
  std::map<uint64_t, Successor> successors_;
  std::set<uint64_t> logged_successors_;
  size_t removals_ = 0;  // in the list of members that the transport has
  node::Node* node_ = nullptr;
  std::unique_ptr<node::Bootstrap> bootstrap_;
  std::optional<node::MemberDescription> description_;  // empty before Join()
  std::string leaving_description_;                     // empty before PrepareToForce()
  std::function<std::string()> encode_report_;
  std::unique_ptr<peers::PeerTransport> transport_;  // its callbacks use the fields above
};

}  // namespace keel::server
