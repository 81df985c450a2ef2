#include "server/process/start/lost_cluster.h"

#include <future>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/errors/errors.h"
#include "base/text.h"

namespace keel::server {

namespace {

// A busy member may miss a probe, and an answer may name members that this one never heard of.
constexpr int kProbeRounds = 3;

using MembersById = std::map<NodeId, node::MemberInfo>;

void AddMembersOf(const node::ConfigAndMembers& cluster, MembersById* members) {
  if (!cluster.membership.has_value()) return;
  for (const node::MemberInfo& member : cluster.membership->members())
    (*members)[member.id] = member;
}

std::vector<node::MemberDescription> ProbeOthers(const SurvivingMember& self,
                                                 const MembersById& members) {
  using Answer = Result<node::MemberDescription>;
  std::map<NodeId, std::future<Answer>> pending;
  for (const auto& [id, member] : members) {
    if (id == self.id) continue;
    const auto promise = std::make_shared<std::promise<Answer>>();
    pending.emplace(id, promise->get_future());
    self.prober_thread->Post([prober = self.prober, peer = member, promise] {
      prober->Probe(peer, [promise](Answer answer) { promise->set_value(std::move(answer)); });
    });
  }
  std::vector<node::MemberDescription> answers;
  for (auto& [id, future] : pending) {
    Answer answer = future.get();
    // A member that disagrees about TLS is running, and may well have a majority.
    if (ErrorKindOf(answer.status()) == ErrorKind::kTls) {
      node::MemberDescription& stranger = answers.emplace_back();
      stranger.member = id;
      stranger.cluster_id = self.cluster_id;
      stranger.name = members.at(id).name +
                      ", or else a stranger at its address, which you must stop or block [" +
                      std::string(answer.status().message()) + "]";
    } else if (answer.ok() && answer->member != self.id) {
      answers.push_back(*std::move(answer));
    }
  }
  return answers;
}

bool IncludesMajority(const std::set<NodeId>& running, const raft::Config& config) {
  int incoming = 0;
  int outgoing = 0;
  for (const raft::Member& member : config.members()) {
    const int weight = running.contains(member.id) ? 1 : -1;
    if (member.votes) incoming += weight;
    if (member.votes_outgoing) outgoing += weight;
  }
  return incoming > 0 && (!config.IsJoint() || outgoing > 0);
}

}  // namespace

Status CheckClusterIsLost(const SurvivingMember& self, const node::ConfigAndMembers& cluster) {
  MembersById members;
  AddMembersOf(cluster, &members);
  std::vector configs = {cluster.config};
  std::set<NodeId> running = {self.id};
  std::set<std::string> names;
  for (int round = 0; round < kProbeRounds; ++round) {
    for (const node::MemberDescription& answer : ProbeOthers(self, members)) {
      const node::ConfigAndMembers theirs = node::DecodeConfigEntry(answer.config);
      const bool has_left = answer.cluster_id != self.cluster_id && members.contains(answer.member);
      if (has_left || (theirs.config != nullptr && theirs.config->WasRemoved(self.id))) {
        return FailedPrecondition("the member " + answer.name +
                                  " was going on without this one. Only one member may force a new "
                                  "cluster: add the others to it "
                                  "with empty data directories");
      }
      if (answer.cluster_id != self.cluster_id) continue;
      running.insert(answer.member);
      names.insert(answer.name);
      if (theirs.config != nullptr) configs.push_back(theirs.config);
      AddMembersOf(theirs, &members);
    }
    for (const auto& config : configs) {
      if (names.empty() || !IncludesMajority(running, *config)) continue;
      return FailedPrecondition("a majority of the cluster answered (" + Join(names, ", ") +
                                " and this member)");
    }
  }
  return {};
}

}  // namespace keel::server
