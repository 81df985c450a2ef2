#include "keel/cluster.h"

#include "api/etcdserverpb/cluster.pb.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/view_call.h"

namespace keel {

namespace {

constexpr Method kList{.path = "/etcdserverpb.Cluster/MemberList", .retry = Retry::kRead};

Member ToMember(const etcdserverpb::Member& from) {
  return {.id = NodeId(from.id()),
          .name = from.name(),
          .peer_urls = {from.peerurls().begin(), from.peerurls().end()},
          .client_urls = {from.clienturls().begin(), from.clienturls().end()},
          .learner = from.islearner()};
}

Result<MembersResult> ToMembers(const etcdserverpb::MemberListResponse* response) {
  MembersResult result{.header = ToHeader(response->header())};
  for (const auto& member : response->members()) result.members.push_back(ToMember(member));
  return result;
}

}  // namespace

Operation Cluster::StartList(MemberListRequest request, Done<Result<MembersResult>> done) const {
  etcdserverpb::MemberListRequest to;
  to.set_linearizable(request.linearizable);
  const Route route{.kind =
                        request.linearizable ? Route::Kind::kPreferLeader : Route::Kind::kVoter};
  return StartCall<etcdserverpb::MemberListResponse>(view_, kList, route, to, std::move(done),
                                                     ToMembers);
}

}  // namespace keel
