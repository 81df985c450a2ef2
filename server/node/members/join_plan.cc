#include "server/node/members/join_plan.h"

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel::node {

namespace {

struct JoinMatches {
  const MemberInfo* replaced = nullptr;
  const MemberInfo* unstarted = nullptr;  // at the joiner's address
  std::vector<std::string> names;         // of all other members
};

Result<JoinMatches> MatchMembers(const raft::Config& config, const Membership& members,
                                 const Joiner& joiner) {
  JoinMatches found;
  for (const MemberInfo& member : members.members()) {
    const raft::Member* const role = config.Find(member.id);
    if (role == nullptr || !(role->votes || role->learns)) continue;
    const bool has_address = std::ranges::count(member.peer_urls, joiner.peer_url) > 0;
    const std::string& name = member.name.empty() ? member.reserved_name : member.name;
    if (has_address && member.name.empty()) {
      found.unstarted = &member;
    } else if (!joiner.replaces.empty() &&
               (joiner.replaces == name || joiner.replaces == HexNumber(member.id.value()))) {
      if (found.replaced != nullptr) {
        return FailedPrecondition("several members are called " + name +
                                  ": give --replace the id from `keelctl member list`");
      }
      found.replaced = &member;
    } else if (has_address || name == joiner.name) {
      return FailedPrecondition(
          "the cluster already has the member " + name + " at " + Join(member.peer_urls, ",") +
          ": if its disk or host is lost, add --replace " + name + "; otherwise choose another " +
          (has_address ? "--address" : "--name"));
    } else if (!name.empty()) {
      found.names.push_back(name);
    }
  }
  return found;
}

}  // namespace

Result<MemberChange> PlanJoin(const raft::Config& config, const Membership& members,
                              const Joiner& joiner) {
  KEEL_ASSIGN_OR_RETURN(const JoinMatches found, MatchMembers(config, members, joiner));
  const MemberInfo added{.id = joiner.new_id,
                         .peer_urls = {joiner.peer_url},
                         .votes_once_started = !joiner.is_read_replica,
                         .is_read_replica = joiner.is_read_replica,
                         .reserved_name = joiner.name,
                         .key_hash = joiner.key_hash};
  MemberChange change;
  if (found.replaced != nullptr) {
    if (found.replaced->is_read_replica != added.is_read_replica) {
      return FailedPrecondition(
          joiner.replaces + (added.is_read_replica ? " is no read replica: leave out --read-replica"
                                                   : " is a read replica: add --read-replica"));
    }
  } else if (found.unstarted != nullptr) {
    // `member add` and restores reserve no name.
    const std::string& reserved = found.unstarted->reserved_name;
    if ((reserved.empty() || reserved == joiner.name) &&
        found.unstarted->key_hash == added.key_hash &&
        found.unstarted->votes_once_started == added.votes_once_started &&
        found.unstarted->is_read_replica == added.is_read_replica) {
      return change;
    }
  } else if (!joiner.replaces.empty()) {
    return FailedPrecondition("there is no member " + ToPrintable(joiner.replaces, 100) +
                              " to replace: name one of " + Join(found.names, ", ") +
                              ", or leave out --replace if it has been removed");
  }
  for (const MemberInfo* const old : {found.replaced, found.unstarted}) {
    if (old != nullptr) change.ops.push_back({.kind = raft::ConfigOpKind::kRemove, .id = old->id});
  }
  change.ops.push_back({.kind = raft::ConfigOpKind::kAddLearner, .id = added.id});
  change.members.push_back(added);
  return change;
}

}  // namespace keel::node
