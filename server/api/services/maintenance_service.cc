#include <algorithm>
#include <charconv>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "api/etcdserverpb/maintenance.pb.h"
#include "api/version.h"
#include "kv/read/hash_keys.h"
#include "kv/store/scrubber.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// ---- alarms ----

using Raised = kv::Alarms::Raised;

// Calls `done` on the client thread.
void FindAlarms(const ContextPtr& context, OnceCallback<Raised> done) {
  context->node().RunOnApply(
      [context, done = std::move(done)](const node::StateMachine& machine) mutable {
        context->client_thread().Post(
            [done = std::move(done), raised = machine.store().alarms().raised()]() mutable {
              std::move(done)(std::move(raised));
            });
      });
}

void WriteAlarm(const Raised::value_type& alarm, pb::AlarmMember* to) {
  to->set_alarm(alarm.first == kv::AlarmKind::kNoSpace ? pb::NOSPACE : pb::CORRUPT);
  to->set_memberid(alarm.second.value());
}

kv::AlarmKind KindOf(pb::AlarmType type) {
  return type == pb::NOSPACE ? kv::AlarmKind::kNoSpace : kv::AlarmKind::kCorrupt;
}

void AnswerAlarms(const std::vector<Raised::value_type>& alarms, const Reply& reply) {
  pb::AlarmResponse response;
  *response.mutable_header() = reply.Header(reply.context().view()->revision());
  for (const auto& alarm : alarms) WriteAlarm(alarm, response.add_alarms());
  reply.Send(response);
}

void SetAlarm(const PartsPtr& parts, const kv::AlarmOp& op, const Caller& caller,
              const Reply& reply) {
  parts->proposer.Propose({.command = {caller.origin, op}, .essential = true},
                          [op, reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            AnswerAlarms({{op.kind, op.member}}, reply);
                          });
}

void Alarm(const PartsPtr& parts, const pb::AlarmRequest& message, const Caller& caller,
           const Reply& reply) {
  if (!pb::AlarmRequest::AlarmAction_IsValid(message.action()) ||
      !pb::AlarmType_IsValid(message.alarm())) {
    return reply.Fail(StatusOf(ApiError::kBadRequest));
  }
  const bool lists = message.action() == pb::AlarmRequest::GET;
  const kv::KvError refused = parts->context->view()->auth().CheckRoot(caller.origin);
  if (!lists && refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  if (!lists && message.alarm() == pb::NONE) return AnswerAlarms({}, reply);
  const kv::AlarmOp op{.raise = message.action() == pb::AlarmRequest::ACTIVATE,
                       .kind = KindOf(message.alarm()),
                       .member = NodeId(message.memberid())};
  if (op.raise) return SetAlarm(parts, op, caller, reply);
  FindAlarms(parts->context, [parts, message, caller, reply, op, lists](const Raised& raised) {
    if (!lists) {
      if (raised.contains({op.kind, op.member})) return SetAlarm(parts, op, caller, reply);
      return AnswerAlarms({}, reply);
    }
    // Lists the alarms of all members. Like etcd, it ignores the member id in the request.
    std::vector<Raised::value_type> listed;
    std::copy_if(raised.begin(), raised.end(), std::back_inserter(listed), [&](const auto& alarm) {
      return message.alarm() == pb::NONE || alarm.first == op.kind;
    });
    AnswerAlarms(listed, reply);
  });
}

// ---- status ----

void AddErrors(const node::NodeStatus& status, const Raised& raised, pb::StatusResponse* response) {
  if (status.leader.IsNone()) {
    response->add_errors(std::string(StatusOf(ApiError::kNoLeader).message()));
  }
  if (status.is_disk_full) response->add_errors("this member's disk is full: free space on it");
  for (const auto& alarm : raised) {
    pb::AlarmMember named;
    WriteAlarm(alarm, &named);
    response->add_errors("memberID:" + std::to_string(named.memberid()) +
                         " alarm:" + pb::AlarmType_Name(named.alarm()) + " ");
  }
}

void GetStatus(const PartsPtr& parts, const pb::StatusRequest& /*message*/,
               const Caller& /*caller*/, const Reply& reply) {
  // Clients and tools use this call as a probe, so a long command must not delay it.
  parts->context->node().AwaitApplyProgress([reply] {
    reply.context().pool().Post([reply] {
      const ApiContext& context = reply.context();
      const node::NodeStatus status = context.node().status();
      pb::StatusResponse response;
      const bool holds_state = context.node().holds_state();
      *response.mutable_header() =
          context.Header(holds_state ? context.view()->revision() : Revision());
      if (!holds_state) response.add_errors(std::string(StatusOf(ApiError::kCatchingUp).message()));
      if (const Status damage = kv::FindKnownDamage(context.view()->engine()); !damage.ok()) {
        response.add_errors(std::string(damage.message()));
      }
      response.set_version(std::string(kEtcdVersion));
      response.set_storageversion(std::string(kEtcdVersion));
      // A member frees garbage by itself, so nobody needs to decide on a defragmentation. Both
      // sizes are equal.
      const auto bytes = static_cast<int64_t>(context.node().StateBytes());
      response.set_dbsize(bytes);
      response.set_dbsizeinuse(bytes);
      response.set_dbsizequota(static_cast<int64_t>(context.view()->settings().NumberOr(
          kv::Setting::kQuotaBytes, context.options().quota_bytes)));
      // Clients avoid a member that names no leader.
      if (!status.is_disk_full) response.set_leader(status.leader.value());
      response.set_raftindex(status.commit.value());
      response.set_raftterm(status.term.value());
      response.set_raftappliedindex(status.applied.value());
      const raft::Member* self =
          status.config == nullptr ? nullptr : status.config->Find(status.id);
      // Clients avoid a member that calls itself a learner, because it would refuse them.
      response.set_islearner(self != nullptr && self->learns && !self->votes &&
                             !status.membership->IsReadReplica(status.id));
      AddErrors(status, context.node().alarms(), &response);
      reply.Send(response);
    });
  });
}

// A member frees deleted data by itself, but only after some time. This does it at once.
void Defragment(const PartsPtr& parts, const pb::DefragmentRequest& /*message*/,
                const Caller& /*caller*/, const Reply& reply) {
  parts->context->node().Defragment(&parts->context->bulk(), [reply](const Status& done) {
    if (done.code() == Code::kUnavailable) return reply.Fail(StatusOf(ApiError::kStopped));
    if (!done.ok()) return reply.Fail(Unmapped(done));
    reply.Send(pb::DefragmentResponse());
  });
}

// ---- hashes ----

uint32_t Fold(uint64_t hash) { return static_cast<uint32_t>(hash ^ (hash >> 32)); }

Payload EncodeHash(const kv::KeysHash& hash, const pb::ResponseHeader& header) {
  pb::HashResponse response;
  *response.mutable_header() = header;
  response.set_hash(Fold(hash.hash));
  return net::SerializeMessage(response);
}

Payload EncodeHashKv(const kv::KeysHash& hash, const pb::ResponseHeader& header) {
  pb::HashKVResponse response;
  *response.mutable_header() = header;
  response.set_hash(Fold(hash.hash));
  response.set_hash_revision(static_cast<int64_t>(hash.at.value()));
  // -1 means that nothing was ever compacted.
  response.set_compact_revision(
      hash.compacted.IsNone() ? -1 : static_cast<int64_t>(hash.compacted.value()));
  return net::SerializeMessage(response);
}

class HashScan final : public Scan {
 public:
  using Encode = Payload (*)(const kv::KeysHash&, const pb::ResponseHeader&);
  HashScan(ApiContext* context, Revision at, Histogram* durations, Encode encode)
      : context_(context), at_(at), durations_(durations), encode_(encode) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    began_us_ = context_->clock().MonotonicUs();
    header_ = context_->Header(view.revision());
    hasher_.emplace(view, at_);
    return {};
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    while (!hasher_->done()) {
      if (slice->is_over()) return {};
      const Result<size_t> bytes = hasher_->Step();
      if (!bytes.ok()) return ReadFailure(bytes.status());
      slice->CountStep(*bytes);
    }
    durations_->Add(context_->clock().MonotonicUs() - began_us_);
    KEEL_RETURN_IF_ERROR(StatusOf(hasher_->result().error));
    output->EndWith(encode_(hasher_->result(), header_));
    return {};
  }
  [[nodiscard]] size_t held_bytes() const override {
    return hasher_.has_value() ? hasher_->held_bytes() : 0;
  }

 private:
  ApiContext* const context_;
  const Revision at_;
  Histogram* const durations_;
  const Encode encode_;
  uint64_t began_us_ = 0;
  pb::ResponseHeader header_;
  std::optional<kv::KeysHasher> hasher_;
};

void Hash(const PartsPtr& parts, const pb::HashRequest& /*message*/, const Caller& /*caller*/,
          const Reply& reply) {
  parts->scans->Add(reply,
                    std::make_unique<HashScan>(parts->context.get(), Revision(),
                                               &parts->context->counts().hashes, EncodeHash));
}

void HashKv(const PartsPtr& parts, const pb::HashKVRequest& message, const Caller& /*caller*/,
            const Reply& reply) {
  const Revision at(static_cast<uint64_t>(std::max<int64_t>(message.revision(), 0)));
  parts->scans->Add(
      reply, std::make_unique<HashScan>(parts->context.get(), at,
                                        &parts->context->counts().revision_hashes, EncodeHashKv));
}

// ---- leadership ----

constexpr uint64_t kPollUs = 10'000;

void AwaitLeader(const PartsPtr& parts, NodeId target, uint64_t until_ms, const Reply& reply) {
  if (parts->context->node().status().leader == target) return reply.Send(pb::MoveLeaderResponse());
  if (parts->context->clock().MonotonicMs() >= until_ms) {
    return reply.Fail(StatusOf(ApiError::kTimeoutTransfer));
  }
  parts->context->client_thread().PostAfter(
      kPollUs, [parts, target, until_ms, reply] { AwaitLeader(parts, target, until_ms, reply); });
}

void AnswerTransfer(const PartsPtr& parts, NodeId target, raft::TransferOutcome outcome,
                    const Reply& reply) {
  const ApiContext& context = *parts->context;
  switch (outcome) {
    case raft::TransferOutcome::kStarted:
    case raft::TransferOutcome::kAlreadyThere:
      return AwaitLeader(parts, target,
                         context.clock().MonotonicMs() + 2 * context.options().election_timeout_ms,
                         reply);
    case raft::TransferOutcome::kNotLeader:
      return reply.Fail(StatusOf(ApiError::kNotLeader));
    case raft::TransferOutcome::kUnknownTarget:
      return reply.Fail(StatusOf(ApiError::kBadLeaderTransferee));
    case raft::TransferOutcome::kBusy:
    case raft::TransferOutcome::kTimedOut:
      return reply.Fail(StatusOf(ApiError::kUnhealthy));
  }
}

void MoveLeader(const PartsPtr& parts, const pb::MoveLeaderRequest& message,
                const Caller& /*caller*/, const Reply& reply) {
  const NodeId target(message.targetid());
  const node::NodeStatus status = parts->context->node().status();
  if (status.leader != status.id) return reply.Fail(StatusOf(ApiError::kNotLeader));
  if (target.IsNone() || status.config == nullptr || !status.config->IsVoter(target)) {
    return reply.Fail(StatusOf(ApiError::kBadLeaderTransferee));
  }
  auto on_outcome = [parts, target, reply](raft::TransferOutcome outcome) {
    parts->context->client_thread().Post([=] { AnswerTransfer(parts, target, outcome, reply); });
  };
  parts->context->node().TransferLeadership(target, std::move(on_outcome));
}

// ---- downgrades: refused, because there is only one version of the storage format ----

bool IsVersion(std::string_view text) {
  const size_t dot = text.find('.');
  if (dot == std::string_view::npos) return false;
  int major = 0;
  int minor = 0;
  const char* const end = text.data() + text.size();
  const auto first = std::from_chars(text.data(), text.data() + dot, major);
  const auto second = std::from_chars(text.data() + dot + 1, end, minor);
  return first.ec == std::errc() && first.ptr == text.data() + dot && second.ec == std::errc() &&
         (second.ptr == end || *second.ptr == '.');
}

void Downgrade(const PartsPtr& /*parts*/, const pb::DowngradeRequest& message,
               const Caller& /*caller*/, const Reply& reply) {
  if (message.action() == pb::DowngradeRequest::CANCEL) {
    return reply.Fail(StatusOf(ApiError::kNoInflightDowngrade));
  }
  reply.Fail(StatusOf(IsVersion(message.version()) ? ApiError::kInvalidDowngradeTarget
                                                   : ApiError::kWrongDowngradeVersion));
}

}  // namespace

void AddMaintenance(const PartsPtr& parts, net::MethodTable* methods) {
  constexpr MethodRules kRootAtLearners{
      .learners = Learners::kServed, .access = Access::kRoot, .is_local = true};
  const std::string service = "/etcdserverpb.Maintenance/";
  methods->AddUnary(service + "Alarm", Unary<pb::AlarmRequest>(parts, {}, Alarm));
  methods->AddUnary(
      service + "Status",
      Unary<pb::StatusRequest>(
          parts, {.learners = Learners::kServed, .old_state = OldState::kOnRequest}, GetStatus));
  methods->AddUnary(
      service + "Defragment",
      Unary<pb::DefragmentRequest>(parts, {.access = Access::kRoot, .is_local = true}, Defragment));
  methods->AddUnary(service + "Hash", Unary<pb::HashRequest>(parts, kRootAtLearners, Hash));
  methods->AddUnary(service + "HashKV", Unary<pb::HashKVRequest>(parts, kRootAtLearners, HashKv));
  methods->AddUnary(service + "MoveLeader",
                    Unary<pb::MoveLeaderRequest>(parts, {.access = Access::kRoot}, MoveLeader));
  methods->AddUnary(service + "Downgrade",
                    Unary<pb::DowngradeRequest>(parts, {.access = Access::kRoot}, Downgrade));
  MethodRules also_if_fenced = kRootAtLearners;
  also_if_fenced.access = Access::kStandby;
  also_if_fenced.ends_at_fence = false;
  methods->AddStreaming(service + "Snapshot", Streaming(parts, also_if_fenced, MakeSnapshotStream));
}

}  // namespace keel::server_api
