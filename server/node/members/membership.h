// The names and addresses of the members, and the cluster version. The core's Config contains only
// the ids of the members.
//
// The complete membership is stored after the config in each config entry of the log, and so
// becomes part of the replicated state. A plain value; any thread may use it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "raft/config.h"
#include "server/node/members/cluster_version.h"

namespace keel::node {

struct MemberInfo {
  NodeId id;
  std::string name;  // empty: the member was added and has not started yet
  std::vector<std::string> peer_urls;
  std::vector<std::string> client_urls;
  // True for a member that was added as a learner and will become a voter: it is promoted after it
  // has started and caught up.
  bool votes_once_started = false;
  // True for a learner that never votes, and unlike etcd's learners serves all requests.
  bool is_read_replica = false;
  // True for the initial members of a restored cluster that join the one that has restored.
  bool joins_restored = false;
  // The name with which a host has joined. It is empty once the member has started.
  std::string reserved_name = {};
  // In a cluster with its own CA: the hash of the public key of its host. It never changes.
  std::string key_hash = {};

  friend bool operator==(const MemberInfo&, const MemberInfo&) = default;
};

// Returns whether `text` has 1 to 64 letters, digits, dots, hyphens and underscores, and so can be
// written into a file or a command as it is.
[[nodiscard]] bool IsPlainName(std::string_view text);

// Parses the value of --initial-cluster: "a=http://h:1,b=http://h:2". A member with several URLs is
// named several times. The caller checks the URLs.
[[nodiscard]] Result<std::vector<MemberInfo>> ParseInitialCluster(std::string_view text);

// Parses "a=10.0.1.1,b=10.0.1.2", and returns the new host of each name.
[[nodiscard]] Result<std::map<std::string, std::string>> ParseMovedMembers(std::string_view text);

class Membership {
 public:
  Membership() = default;
  explicit Membership(std::vector<MemberInfo> members, ClusterVersion version = {});

  [[nodiscard]] const ClusterVersion& version() const { return version_; }
  void set_version(ClusterVersion version) { version_ = std::move(version); }

  // The ids of the clusters whose place this one has taken, by a recovery or a restore.
  [[nodiscard]] const std::set<uint64_t>& replaced() const { return replaced_; }
  void set_replaced(std::set<uint64_t> ids) { replaced_ = std::move(ids); }
  // Those of them from which its data comes.
  [[nodiscard]] const std::set<uint64_t>& ancestors() const { return ancestors_; }
  void set_ancestors(std::set<uint64_t> ids) { ancestors_ = std::move(ids); }

  [[nodiscard]] const std::vector<MemberInfo>& members() const { return members_; }  // by id
  [[nodiscard]] const MemberInfo* Find(NodeId id) const;
  // Returns the member with this key that `config` has not removed, or none.
  [[nodiscard]] NodeId FindOwner(std::string_view key_hash, const raft::Config& config) const;
  [[nodiscard]] bool IsReadReplica(NodeId id) const;
  // Returns whether a restored cluster still has its data on one disk, although it is meant to have
  // several members.
  [[nodiscard]] bool AwaitsSecondVoter(const raft::Config& config) const;
  void Set(MemberInfo member);
  // Removes the members that are not in `config`.
  void Prune(const raft::Config& config);

  [[nodiscard]] std::string Encode() const;
  [[nodiscard]] static std::optional<Membership> Decode(std::string_view bytes);
  // Decodes only the version, which comes first in every format, also in future ones.
  [[nodiscard]] static std::optional<ClusterVersion> DecodeVersion(std::string_view bytes);

  friend bool operator==(const Membership&, const Membership&) = default;

 private:
  std::vector<MemberInfo> members_;
  ClusterVersion version_;
  std::set<uint64_t> replaced_;
  std::set<uint64_t> ancestors_;
};

// The decoded payload of a config entry.
struct ConfigAndMembers {
  std::shared_ptr<const raft::Config> config;  // null: the payload is malformed
  std::optional<Membership> membership;        // nothing: the entry contains no membership
};
[[nodiscard]] ConfigAndMembers DecodeConfigEntry(std::string_view payload);

}  // namespace keel::node
