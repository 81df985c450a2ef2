#include "server/api/services/members.h"

#include <algorithm>
#include <utility>

#include "net/io/url.h"

namespace keel::server_api {

namespace {

// Refuses a final slash because URLs of members are compared as text.
bool IsPeerUrl(const std::string& url) {
  return net::ParseUrl(url, {.allows_unix = false}).ok() && !url.ends_with('/');
}

}  // namespace

bool Members::Has(NodeId id) const {
  const raft::Member* member = config == nullptr ? nullptr : config->Find(id);
  return member != nullptr && (member->votes || member->learns);
}

bool Members::IsLearner(NodeId id) const {
  const raft::Member* member = config == nullptr ? nullptr : config->Find(id);
  return member != nullptr && member->learns && !member->votes && !member->promote_when_caught_up &&
         !InfoOf(id).votes_once_started;
}

node::MemberInfo Members::InfoOf(NodeId id) const {
  const node::MemberInfo* info = infos.Find(id);
  return info == nullptr ? node::MemberInfo{.id = id} : *info;
}

void Members::Write(google::protobuf::RepeatedPtrField<etcdserverpb::Member>* to) const {
  if (config == nullptr) return;
  for (const raft::Member& member : config->members()) {
    if (!Has(member.id)) continue;
    const node::MemberInfo info = InfoOf(member.id);
    etcdserverpb::Member* added = to->Add();
    added->set_id(member.id.value());
    added->set_name(info.name);
    for (const std::string& url : info.peer_urls) added->add_peerurls(url);
    for (const std::string& url : info.client_urls) added->add_clienturls(url);
    added->set_islearner(IsLearner(member.id));
  }
}

void FindMembers(const ContextPtr& context, OnceCallback<Members> done) {
  context->node().RunOnApply([context,
                              done = std::move(done)](const node::StateMachine& machine) mutable {
    node::ConfigAndMembers applied = node::DecodeConfigEntry(machine.membership());
    Members members;
    if (applied.config != nullptr && applied.membership.has_value()) {
      members = {.config = applied.config, .infos = std::move(*applied.membership)};
    } else {
      // The membership has not changed since the cluster was created.
      const node::NodeStatus status = context->node().status();
      members = {.config = status.committed_config, .infos = *status.membership};
    }
    context->client_thread().Post([done = std::move(done), members = std::move(members)]() mutable {
      std::move(done)(std::move(members));
    });
  });
}

bool ArePeerUrls(const google::protobuf::RepeatedPtrField<std::string>& urls) {
  return !urls.empty() && std::all_of(urls.begin(), urls.end(), IsPeerUrl);
}

}  // namespace keel::server_api
