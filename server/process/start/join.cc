#include "server/process/start/join.h"

#include <algorithm>

#include "base/numbers.h"
#include "server/process/start/start_check.h"

namespace keel::server {

namespace {

Status RefuseLostDirectory(const node::MemberInfo& lost, const node::MemberDescription& answer,
                           const JoiningMember& self) {
  if (self.has_own_ca) return RefuseLostMember(node::IsPlainName(lost.name) ? lost.name : "NAME");
  const std::string& url = self.peer_urls.front();
  const std::string end = node::EndpointsFlagOf(answer) + "`";
  const std::string replace =
      "`keelctl member replace " +
      (node::IsPlainName(lost.name) ? lost.name : HexNumber(lost.id.value())) + " " + url +
      " --name=" + self.name + " --data-dir=" + self.data_dir + end;
  const std::string remove = "`keelctl member remove " + HexNumber(lost.id.value()) + end;
  const std::string add = "`keelctl member add " + self.name + " --peer-urls=" + url + end;
  return FailedPrecondition(
      "the cluster is already running, and its member " + lost.name +
      " at this address has run before, but this member's data directory is empty: a member that "
      "lost its directory must not vote again under its old id. Run " +
      replace + ", or " + remove + " and " + add +
      "; then start keeld again with the same flags. These commands need a majority of the "
      "members; without one, run `keelctl restore --dry-run`");
}

}  // namespace

Result<Identity> FindSelf(const node::MemberDescription& answer, const JoiningMember& self) {
  if (answer.cluster_token != self.token) {
    return FailedPrecondition("the member " + answer.name +
                              " belongs to the cluster with token \"" + answer.cluster_token +
                              "\", this member to \"" + self.token +
                              "\": set the same --initial-cluster-token on both");
  }
  const node::ConfigAndMembers cluster = node::DecodeConfigEntry(answer.config);
  if (answer.phase != node::MemberPhase::kMember || answer.cluster_id == 0 ||
      !cluster.membership.has_value()) {
    return Unavailable("the member " + answer.name + " has not joined the cluster yet");
  }
  for (const node::MemberInfo& member : cluster.membership->members()) {
    // Skip a member that the answering member has already removed from its config.
    const raft::Member* const role = cluster.config->Find(member.id);
    if (role == nullptr || !(role->votes || role->learns)) continue;
    const bool has_our_address =
        std::any_of(member.peer_urls.begin(), member.peer_urls.end(), [&](const std::string& url) {
          return std::find(self.peer_urls.begin(), self.peer_urls.end(), url) !=
                 self.peer_urls.end();
        });
    if (!has_our_address) continue;
    if (!member.name.empty()) return RefuseLostDirectory(member, answer, self);
    if (answer.has_encryption_at_rest && !self.has_encryption_key) {
      return FailedPrecondition(
          "the cluster has encryption at rest, and this member would store its data in plain text: "
          "give it any key with --encryption-key-file or --encryption-key-command, or run `keelctl "
          "settings reset encryption-at-rest" +
          node::EndpointsFlagOf(answer) + "`");
    }
    return Identity{member.id, answer.cluster_id};
  }
  return Unavailable(
      "the cluster has no member at " +
      (self.peer_urls.empty() ? std::string("an unknown address") : self.peer_urls[0]) +
      ": add it first (etcdctl member add " + self.name + " --peer-urls=...)");
}

}  // namespace keel::server
