#include "server/node/members/reconfig_rules.h"

#include <algorithm>

namespace keel::node {

namespace {

using raft::ConfigOpKind;
using raft::ConfigRefusal;

bool IsPermanentLearner(NodeId id, const Membership& members) {
  const MemberInfo* info = members.Find(id);
  return info == nullptr || !info->votes_once_started;
}

size_t MajorityOf(size_t voters) { return voters / 2 + 1; }

bool IsRisky(const raft::Config& config, const Membership& after,
             std::span<const raft::ConfigOp> ops, const std::function<bool(NodeId)>& is_up) {
  size_t voters = 0;
  size_t up = 0;
  for (const raft::Member& member : config.members()) {
    if (!member.votes) continue;
    ++voters;
    up += is_up(member.id) ? 1 : 0;
  }
  size_t removed = 0;
  size_t removed_while_up = 0;
  size_t added = 0;  // new voters; a learner does not count for a majority
  for (const raft::ConfigOp& op : ops) {
    const bool is_new = op.kind == ConfigOpKind::kAddLearner && config.Find(op.id) == nullptr;
    if (is_new && !IsPermanentLearner(op.id, after)) ++added;
    if (op.kind != ConfigOpKind::kRemove) continue;
    const raft::Member* member = config.Find(op.id);
    if (member == nullptr || !member->votes) continue;
    ++removed;
    removed_while_up += is_up(op.id) ? 1 : 0;
  }
  if (removed >= voters) return false;  // the core refuses to remove the last voter
  // Removing a voter that is down is always safe, since the running ones are then a larger share.
  if (removed_while_up > 0 && up - removed_while_up < MajorityOf(voters - removed)) return true;
  // A new voter counts as down, because it may never start (as in etcd 3.7).
  return added > 0 && removed == 0 && up < voters && up < MajorityOf(voters + added);
}

// A join may replace only a lost member, so that a wrong name or a repeated command costs none.
bool ReplacesRunningMember(const Membership& after, std::span<const raft::ConfigOp> ops,
                           const std::function<bool(NodeId)>& is_up) {
  const auto joins = [&](const raft::ConfigOp& op) {
    return op.kind == ConfigOpKind::kAddLearner &&
           (!IsPermanentLearner(op.id, after) || after.IsReadReplica(op.id));
  };
  const auto removes_running = [&](const raft::ConfigOp& op) {
    return op.kind == ConfigOpKind::kRemove && is_up(op.id);
  };
  return std::ranges::any_of(ops, joins) && std::ranges::any_of(ops, removes_running);
}

bool HasTooManyLearners(size_t learners_max, const raft::Config& config, const Membership& after,
                        std::span<const raft::ConfigOp> ops) {
  const auto counts = [&after](NodeId id) {
    return IsPermanentLearner(id, after) && !after.IsReadReplica(id);
  };
  size_t learners = 0;
  for (const raft::ConfigOp& op : ops) {
    const bool is_new = op.kind == ConfigOpKind::kAddLearner && config.Find(op.id) == nullptr;
    if (is_new && counts(op.id)) ++learners;
  }
  if (learners == 0) return false;
  for (const raft::Member& member : config.members()) {
    const bool learns = member.learns && !member.promote_when_caught_up;
    if (learns && counts(member.id)) ++learners;
  }
  return learners > learners_max;
}

bool IsAddressOrNameUsed(const raft::Config& config, const Membership& after,
                         std::span<const raft::ConfigOp> ops) {
  const auto is_removed = [ops](NodeId id) {
    return std::any_of(ops.begin(), ops.end(), [id](const raft::ConfigOp& op) {
      return op.kind == ConfigOpKind::kRemove && op.id == id;
    });
  };
  const auto is_at = [](const MemberInfo& member, const std::string& url) {
    return std::find(member.peer_urls.begin(), member.peer_urls.end(), url) !=
           member.peer_urls.end();
  };
  return std::any_of(ops.begin(), ops.end(), [&](const raft::ConfigOp& op) {
    const MemberInfo* added = op.kind == ConfigOpKind::kAddLearner ? after.Find(op.id) : nullptr;
    if (added == nullptr || config.Find(op.id) != nullptr) return false;
    return std::any_of(
        after.members().begin(), after.members().end(), [&](const MemberInfo& other) {
          if (other.id == added->id || is_removed(other.id)) return false;
          const raft::Member* existing = config.Find(other.id);
          if (existing == nullptr || !(existing->votes || existing->learns)) return false;
          const std::string& name = added->reserved_name;
          if (!name.empty() && (name == other.name || name == other.reserved_name)) return true;
          return std::any_of(added->peer_urls.begin(), added->peer_urls.end(),
                             [&](const std::string& url) { return is_at(other, url); });
        });
  });
}

}  // namespace

ConfigRefusal CheckReconfig(const ReconfigRules& rules, const raft::Config& config,
                            const Membership& after, std::span<const raft::ConfigOp> ops,
                            const std::function<bool(NodeId)>& is_up) {
  if (ops.empty() || config.IsJoint()) return ConfigRefusal::kNone;
  if (HasTooManyLearners(rules.learners_max, config, after, ops)) {
    return ConfigRefusal::kTooManyLearners;
  }
  if (IsAddressOrNameUsed(config, after, ops)) return ConfigRefusal::kAddressUsed;
  if (ReplacesRunningMember(after, ops, is_up)) return ConfigRefusal::kUnhealthy;
  if (rules.strict && IsRisky(config, after, ops, is_up)) return ConfigRefusal::kUnhealthy;
  return ConfigRefusal::kNone;
}

}  // namespace keel::node
