#include <algorithm>
#include <memory>
#include <utility>

#include "api/keel/admin.pb.h"
#include "server/api/services/add_services.h"
#include "server/api/services/members.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

using node::MemberInfo;
using raft::ConfigOpKind;
using Change = node::MemberChange;
using Urls = google::protobuf::RepeatedPtrField<std::string>;

constexpr uint64_t kWaitTimeoutMs = 5'000;
// A leader that was just elected has not heard from all members yet, and a learner that has just
// started may be one reply behind.
constexpr uint64_t kHealthTimeoutMs = 500;
constexpr uint64_t kRetryUs = 50'000;

// Returns for how long to retry a refused change, counted from the first attempt. 0: do not retry.
uint64_t TimeoutMs(const node::Dropped& dropped) {
  if (dropped.reason != node::DropReason::kConfigRefused) return 0;
  switch (dropped.config) {
    case raft::ConfigRefusal::kNotLeader:
    case raft::ConfigRefusal::kNotReady:
    case raft::ConfigRefusal::kChangePending:
    case raft::ConfigRefusal::kTransferring:
      return kWaitTimeoutMs;
    case raft::ConfigRefusal::kUnhealthy:
    case raft::ConfigRefusal::kLearnerBehind:
    case raft::ConfigRefusal::kVersionUnsupported:
      return kHealthTimeoutMs;
    default:
      return 0;
  }
}

// Returns whether the change has taken effect. Member ids are never reused, so the list of members
// shows it, even if the leader that received the change was the removed member and cannot answer.
bool IsDone(const Change& change, const Members& members) {
  return std::all_of(change.ops.begin(), change.ops.end(), [&](const raft::ConfigOp& op) {
    if (op.kind == ConfigOpKind::kRemove) return !members.Has(op.id);
    return members.Has(op.id) && (op.kind != ConfigOpKind::kPromote || !members.IsLearner(op.id));
  });
}

// Reads the list of members until a change with an unknown outcome shows up there, or returns
// `status` at the timeout.
void AwaitChange(const PartsPtr& parts, const Change& change, uint64_t until_ms,
                 const Status& status, OnceCallback<Status> done) {
  parts->reads.Add([parts, change, until_ms, status,
                    done = std::move(done)](const Result<ViewPtr>& view) mutable {
    if (!view.ok()) return std::move(done)(status);
    FindMembers(parts->context, [parts, change, until_ms, status,
                                 done = std::move(done)](const Members& members) mutable {
      if (IsDone(change, members)) return std::move(done)(Status());
      if (parts->context->clock().MonotonicMs() >= until_ms) return std::move(done)(status);
      parts->context->client_thread().PostAfter(
          kRetryUs, [parts, change, until_ms, status, done = std::move(done)]() mutable {
            AwaitChange(parts, change, until_ms, status, std::move(done));
          });
    });
  });
}

void TryChange(const PartsPtr& parts, const Change& change, uint64_t began_ms,
               OnceCallback<Status> done) {
  parts->context->node().ChangeMembers(change, [parts, change, began_ms, done = std::move(done)](
                                                   node::ProposalOutcome outcome) mutable {
    // The outcome is on the heap because g++ 12 wrongly reports a variant that is moved within a
    // lambda as uninitialised.
    auto boxed = std::make_unique<node::ProposalOutcome>(std::move(outcome));
    parts->context->client_thread().Post(
        [parts, change, began_ms, done = std::move(done), boxed = std::move(boxed)]() mutable {
          if (const auto* unknown = std::get_if<node::Unknown>(boxed.get())) {
            // If the change only sets names and addresses, the member list cannot show whether this
            // request or another client made it.
            if (change.ops.empty()) return std::move(done)(StatusOf(*unknown));
            return AwaitChange(parts, change, began_ms + kWaitTimeoutMs, StatusOf(*unknown),
                               std::move(done));
          }
          const auto* dropped = std::get_if<node::Dropped>(boxed.get());
          if (dropped == nullptr) return std::move(done)(Status());
          if (parts->context->clock().MonotonicMs() >= began_ms + TimeoutMs(*dropped)) {
            return std::move(done)(StatusOf(*dropped));
          }
          parts->context->client_thread().PostAfter(
              kRetryUs, [parts, change, began_ms, done = std::move(done)]() mutable {
                TryChange(parts, change, began_ms, std::move(done));
              });
        });
  });
}

// Changes the membership and replies with the new list of members.
template <class Response>
void ChangeAndAnswer(const PartsPtr& parts, const Change& change, const Reply& reply,
                     Response response) {
  ChangeMembers(parts, change, [parts, reply, response](const Status& status) {
    if (!status.ok()) return reply.Fail(status);
    ReadMembers(parts, reply, [reply, response](const Members& members) mutable {
      *response.mutable_header() = reply.Header(Revision());
      members.Write(response.mutable_members());
      reply.Send(response);
    });
  });
}

bool IsUsed(const Urls& urls, const Members& members, NodeId except) {
  return std::any_of(
      members.infos.members().begin(), members.infos.members().end(), [&](const MemberInfo& info) {
        if (info.id == except || !members.Has(info.id)) return false;
        return std::any_of(urls.begin(), urls.end(), [&info](const std::string& url) {
          return std::find(info.peer_urls.begin(), info.peer_urls.end(), url) !=
                 info.peer_urls.end();
        });
      });
}

void List(const PartsPtr& parts, const pb::MemberListRequest& message, const Caller& /*caller*/,
          const Reply& reply) {
  auto answer = [reply](const Members& members) {
    pb::MemberListResponse response;
    *response.mutable_header() = reply.Header(Revision());
    members.Write(response.mutable_members());
    reply.Send(response);
  };
  if (message.linearizable()) return ReadMembers(parts, reply, std::move(answer));
  FindMembers(parts->context, std::move(answer));
}

// Generates a random id for the new member. The process that starts at one of its addresses claims
// that id (docs/reference/membership.md). Until then the member is a learner, so that no quorum
// depends on it.
void Add(const PartsPtr& parts, const pb::MemberAddRequest& message, const Caller& /*caller*/,
         const Reply& reply) {
  if (!ArePeerUrls(message.peerurls())) return reply.Fail(StatusOf(ApiError::kMemberBadUrls));
  ReadMembers(parts, reply, [parts, message, reply](const Members& members) {
    if (IsUsed(message.peerurls(), members, NodeId())) {
      return reply.Fail(StatusOf(ApiError::kPeerUrlExists));
    }
    const NodeId id(parts->context->GenerateId());
    Change change;
    change.ops.push_back({.kind = ConfigOpKind::kAddLearner, .id = id});
    change.members.push_back({.id = id,
                              .peer_urls = {message.peerurls().begin(), message.peerurls().end()},
                              .votes_once_started = !message.islearner()});
    pb::MemberAddResponse response;
    response.mutable_member()->set_id(id.value());
    *response.mutable_member()->mutable_peerurls() = message.peerurls();
    response.mutable_member()->set_islearner(message.islearner());
    ChangeAndAnswer(parts, change, reply, std::move(response));
  });
}

// A member that removes itself can no longer read through consensus, and may never get the leader's
// reply. So it answers as soon as either the leader or a peer confirms the removal.
class OwnRemoval : public std::enable_shared_from_this<OwnRemoval> {
 public:
  OwnRemoval(PartsPtr parts, Reply reply) : parts_(std::move(parts)), reply_(std::move(reply)) {}

  void Start(const Change& change) {
    ChangeMembers(parts_, change,
                  [self = shared_from_this()](const Status& status) { self->End(status); });
    Poll();
  }

 private:
  void Poll() {
    if (parts_->is_removed) End({});
    if (has_ended_) return;
    parts_->context->client_thread().PostAfter(kRetryUs,
                                               [self = shared_from_this()] { self->Poll(); });
  }

  void End(const Status& status) {
    if (std::exchange(has_ended_, true)) return;
    if (!status.ok() && !parts_->is_removed) return reply_.Fail(status);
    FindMembers(parts_->context, [self = shared_from_this()](const Members& members) {
      pb::MemberRemoveResponse response;
      *response.mutable_header() = self->reply_.Header(Revision());
      pb::MemberRemoveResponse all;
      members.Write(all.mutable_members());
      for (const pb::Member& member : all.members()) {
        if (member.id() != response.header().member_id()) *response.add_members() = member;
      }
      self->reply_.Send(response);
    });
  }

  const PartsPtr parts_;
  const Reply reply_;
  bool has_ended_ = false;
};

void Remove(const PartsPtr& parts, const pb::MemberRemoveRequest& message, const Caller& /*caller*/,
            const Reply& reply) {
  Change change;
  change.ops.push_back({.kind = ConfigOpKind::kRemove, .id = NodeId(message.id())});
  if (NodeId(message.id()) == parts->context->node().status().id) {
    return std::make_shared<OwnRemoval>(parts, reply)->Start(change);
  }
  ChangeAndAnswer(parts, change, reply, pb::MemberRemoveResponse());
}

void Update(const PartsPtr& parts, const pb::MemberUpdateRequest& message, const Caller& /*caller*/,
            const Reply& reply) {
  ReadMembers(parts, reply, [parts, message, reply](const Members& members) {
    const NodeId id(message.id());
    if (!members.Has(id)) return reply.Fail(StatusOf(ApiError::kMemberNotFound));
    if (!ArePeerUrls(message.peerurls())) return reply.Fail(StatusOf(ApiError::kMemberBadUrls));
    if (IsUsed(message.peerurls(), members, id)) {
      return reply.Fail(StatusOf(ApiError::kPeerUrlExists));
    }
    MemberInfo info = members.InfoOf(id);
    info.name.clear();  // keeps whatever the member reports about itself meanwhile
    info.peer_urls = {message.peerurls().begin(), message.peerurls().end()};
    Change change;
    change.members.push_back(std::move(info));
    ChangeAndAnswer(parts, change, reply, pb::MemberUpdateResponse());
  });
}

void Promote(const PartsPtr& parts, const pb::MemberPromoteRequest& message,
             const Caller& /*caller*/, const Reply& reply) {
  ReadMembers(parts, reply, [parts, message, reply](const Members& members) {
    const NodeId id(message.id());
    if (!members.Has(id)) return reply.Fail(StatusOf(ApiError::kMemberNotFound));
    if (!members.IsLearner(id)) return reply.Fail(StatusOf(ApiError::kMemberNotLearner));
    if (members.infos.IsReadReplica(id)) {
      return reply.Fail(FailedPrecondition(
          "a read replica never votes: remove it, and let its host join again as a voter"));
    }
    // The new member has not started and claimed its id yet. It must not become a voter before
    // that.
    if (members.InfoOf(id).name.empty()) return reply.Fail(StatusOf(ApiError::kLearnerNotReady));
    Change change;
    change.ops.push_back({.kind = ConfigOpKind::kPromote, .id = id});
    ChangeAndAnswer(parts, change, reply, pb::MemberPromoteResponse());
  });
}

void Upgrade(const PartsPtr& parts, const api::UpgradeRequest& message, const Caller& /*caller*/,
             const Reply& reply) {
  const Change change{.version = message.version()};
  ChangeMembers(parts, change, [parts, reply](const Status& status) {
    if (!status.ok()) return reply.Fail(status);
    ReadMembers(parts, reply, [reply](const Members& members) {
      api::UpgradeResponse response;
      *response.mutable_header() = reply.Header(Revision());
      response.set_version(members.infos.version().number);
      reply.Send(response);
    });
  });
}

void GetClusterToken(const PartsPtr& parts, const api::GetClusterTokenRequest& /*message*/,
                     const Caller& /*caller*/, const Reply& reply) {
  api::GetClusterTokenResponse response;
  *response.mutable_header() = reply.Header(Revision());
  response.set_token(parts->context->options().cluster_token);
  reply.Send(response);
}

}  // namespace

void ChangeMembers(const PartsPtr& parts, const Change& change, OnceCallback<Status> done) {
  TryChange(parts, change, parts->context->clock().MonotonicMs(), std::move(done));
}

void ReadMembers(const PartsPtr& parts, const Reply& reply, OnceCallback<Members> done) {
  parts->reads.Add([parts, reply, done = std::move(done)](const Result<ViewPtr>& view) mutable {
    if (!view.ok()) return reply.Fail(view.status());
    FindMembers(parts->context, std::move(done));
  });
}

void AddCluster(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/etcdserverpb.Cluster/MemberList",
                    Unary<pb::MemberListRequest>(parts, {.old_state = OldState::kOnRequest}, List));
  methods->AddUnary("/etcdserverpb.Cluster/MemberAdd",
                    Unary<pb::MemberAddRequest>(parts, {.access = Access::kRoot}, Add));
  methods->AddUnary("/etcdserverpb.Cluster/MemberRemove",
                    Unary<pb::MemberRemoveRequest>(parts, {.access = Access::kRoot}, Remove));
  methods->AddUnary("/etcdserverpb.Cluster/MemberUpdate",
                    Unary<pb::MemberUpdateRequest>(parts, {.access = Access::kRoot}, Update));
  methods->AddUnary("/etcdserverpb.Cluster/MemberPromote",
                    Unary<pb::MemberPromoteRequest>(parts, {.access = Access::kRoot}, Promote));
  methods->AddUnary("/keel.api.Admin/Upgrade",
                    Unary<api::UpgradeRequest>(parts, {.access = Access::kRoot}, Upgrade));
  methods->AddUnary(
      "/keel.api.Admin/GetClusterToken",
      Unary<api::GetClusterTokenRequest>(parts, {.access = Access::kRoot}, GetClusterToken));
}

}  // namespace keel::server_api
