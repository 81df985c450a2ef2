// The members of the cluster, as of the state that this member has applied.
//
// The functions belong to the client thread. Any thread may use the values.
#pragma once

#include <memory>

#include "api/etcdserverpb/cluster.pb.h"
#include "raft/config.h"
#include "server/api/call/context.h"
#include "server/node/members/membership.h"

namespace keel::server_api {

struct Members {
  std::shared_ptr<const raft::Config> config;
  node::Membership infos;

  // True if the member belongs to the cluster and is not being removed.
  [[nodiscard]] bool Has(NodeId id) const;
  // True for a permanent learner; false for one that will be promoted automatically.
  [[nodiscard]] bool IsLearner(NodeId id) const;
  [[nodiscard]] node::MemberInfo InfoOf(NodeId id) const;
  void Write(google::protobuf::RepeatedPtrField<etcdserverpb::Member>* to) const;
};

// Calls `done` later, on the client thread.
void FindMembers(const ContextPtr& context, OnceCallback<Members> done);

// True if there is at least one URL and all have the form http://host:port or https://host:port.
[[nodiscard]] bool ArePeerUrls(const google::protobuf::RepeatedPtrField<std::string>& urls);

}  // namespace keel::server_api
