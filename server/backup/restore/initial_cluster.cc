#include "server/backup/restore/initial_cluster.h"

#include <algorithm>
#include <utility>

#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "raft/config.h"

namespace keel::restore {

namespace {

uint64_t Draw(std::string_view what, std::string_view seed) {
  Sha256 sum;
  sum.Add(what);
  sum.Add(seed);
  const uint64_t drawn = DecodeFixed64(sum.Finish().data());
  return drawn == 0 ? 1 : drawn;
}

}  // namespace

const node::MemberInfo* NewCluster::Find(std::string_view name) const {
  const auto found = std::ranges::find(members, name, &node::MemberInfo::name);
  return found == members.end() ? nullptr : &*found;
}

std::string NewCluster::ConfigEntry() const {
  std::vector<raft::Member> roles;
  std::vector<node::MemberInfo> infos = members;
  for (node::MemberInfo& info : infos) {
    const bool joins = !only_voter.IsNone() && info.id != only_voter;
    roles.push_back({.id = info.id, .votes = !joins, .learns = joins});
    if (!joins) continue;
    info.name.clear();
    info.votes_once_started = info.joins_restored = true;
  }
  node::Membership membership(std::move(infos), version);
  membership.set_replaced(replaced);
  membership.set_ancestors(ancestors);
  return raft::Config::OfMembers(std::move(roles)).Encode(membership.Encode());
}

NewCluster GenerateCluster(std::vector<node::MemberInfo> members, const Origin& origin) {
  // The order in --initial-cluster may differ between the machines.
  for (node::MemberInfo& member : members) std::ranges::sort(member.peer_urls);
  std::ranges::sort(members, {}, &node::MemberInfo::name);
  std::string seed;
  AppendLengthPrefixed(&seed, origin.token);
  AppendLengthPrefixed(&seed, origin.snapshot_sum);
  AppendFixed64(&seed, origin.bump_revision);
  seed.push_back(origin.mark_compacted ? 1 : 0);
  for (const node::MemberInfo& member : members) {
    AppendLengthPrefixed(&seed, member.name);
    for (const std::string& url : member.peer_urls) AppendLengthPrefixed(&seed, url);
  }
  NewCluster cluster{.id = Draw("cluster", seed), .members = std::move(members)};
  for (node::MemberInfo& member : cluster.members) {
    member.id = NodeId(Draw("member " + member.name, seed));
  }
  return cluster;
}

}  // namespace keel::restore
