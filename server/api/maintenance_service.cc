#include <algorithm>
#include <charconv>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "api/etcdserverpb/maintenance.pb.h"
#include "api/version.h"
#include "kv/mvcc/hash_keys.h"
#include "kv/mvcc/scrubber.h"
#include "server/api/add_services.h"
#include "server/api/members.h"
#include "server/api/methods.h"
#include "server/api/piece_stream.h"
#include "server/api/scan_queue.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

// ---- alarms ----

using Raised = kv::Alarms::Raised;

// Calls `done` on the client thread.
void FindAlarms(const CorePtr& core, OnceCallback<Raised> done) {
  core->node().RunOnApply(
      [core, done = std::move(done)](const node::StateMachine& machine) mutable {
        core->ToClientThread(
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

void AnswerAlarms(const CorePtr& core, const std::vector<Raised::value_type>& alarms,
                  const Reply& reply) {
  pb::AlarmResponse response;
  *response.mutable_header() = core->Header(core->view()->revision());
  for (const auto& alarm : alarms) WriteAlarm(alarm, response.add_alarms());
  reply.Send(response);
}

void SetAlarm(const CorePtr& core, const kv::AlarmOp& op, const Caller& caller,
              const Reply& reply) {
  core->Propose(caller, {.operation = op, .essential = true},
                [core, op, reply](const Result<node::Applied>& applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  AnswerAlarms(core, {{op.kind, op.member}}, reply);
                });
}

void Alarm(const CorePtr& core, const pb::AlarmRequest& message, const Caller& caller,
           const Reply& reply) {
  if (!pb::AlarmRequest::AlarmAction_IsValid(message.action()) ||
      !pb::AlarmType_IsValid(message.alarm())) {
    return reply.Fail(StatusOf(ApiError::kBadRequest));
  }
  const bool lists = message.action() == pb::AlarmRequest::GET;
  const kv::KvError refused = core->view()->auth().CheckRoot(caller.origin);
  if (!lists && refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  if (!lists && message.alarm() == pb::NONE) return AnswerAlarms(core, {}, reply);
  const kv::AlarmOp op{.raise = message.action() == pb::AlarmRequest::ACTIVATE,
                       .kind = KindOf(message.alarm()),
                       .member = NodeId(message.memberid())};
  if (op.raise) return SetAlarm(core, op, caller, reply);
  FindAlarms(core, [core, message, caller, reply, op, lists](const Raised& raised) {
    if (!lists) {
      if (raised.contains({op.kind, op.member})) return SetAlarm(core, op, caller, reply);
      return AnswerAlarms(core, {}, reply);
    }
    // Lists the alarms of all members. Like etcd, it ignores the member id in the request.
    std::vector<Raised::value_type> listed;
    std::copy_if(raised.begin(), raised.end(), std::back_inserter(listed), [&](const auto& alarm) {
      return message.alarm() == pb::NONE || alarm.first == op.kind;
    });
    AnswerAlarms(core, listed, reply);
  });
}

// ---- status ----

void AddErrors(const node::NodeStatus& status, const Raised& raised, pb::StatusResponse* response) {
  if (status.leader.IsNone()) {
    response->add_errors(std::string(StatusOf(ApiError::kNoLeader).message()));
  }
  for (const auto& alarm : raised) {
    pb::AlarmMember named;
    WriteAlarm(alarm, &named);
    response->add_errors("memberID:" + std::to_string(named.memberid()) +
                         " alarm:" + pb::AlarmType_Name(named.alarm()) + " ");
  }
}

void GetStatus(const CorePtr& core, const pb::StatusRequest& /*message*/, const Caller& /*caller*/,
               const Reply& reply) {
  FindAlarms(core, [core, reply](const Raised& raised) {
    core->pool().Post([core, reply, raised] {
      const node::NodeStatus status = core->node().status();
      pb::StatusResponse response;
      const bool holds_state = core->holds_state();
      *response.mutable_header() =
          core->Header(holds_state ? core->view()->revision() : Revision());
      if (!holds_state) response.add_errors(std::string(StatusOf(ApiError::kCatchingUp).message()));
      if (const Status damage = kv::FindKnownDamage(core->node().view()->engine()); !damage.ok()) {
        response.add_errors(std::string(damage.message()));
      }
      response.set_version(std::string(kEtcdVersion));
      response.set_storageversion(std::string(kEtcdVersion));
      // A member frees garbage by itself, so nobody needs to decide on a defragmentation. Both
      // sizes are equal.
      const auto bytes = static_cast<int64_t>(core->node().StateBytes());
      response.set_dbsize(bytes);
      response.set_dbsizeinuse(bytes);
      response.set_dbsizequota(static_cast<int64_t>(core->options().quota_bytes));
      response.set_leader(status.leader.value());
      response.set_raftindex(status.commit.value());
      response.set_raftterm(status.term.value());
      response.set_raftappliedindex(status.applied.value());
      const raft::Member* self =
          status.config == nullptr ? nullptr : status.config->Find(status.id);
      response.set_islearner(self != nullptr && self->learns && !self->votes);
      AddErrors(status, raised, &response);
      reply.Send(response);
    });
  });
}

// A member frees deleted data by itself, but only after some time. This does it at once.
void Defragment(const CorePtr& core, const pb::DefragmentRequest& /*message*/,
                const Caller& /*caller*/, const Reply& reply) {
  core->node().Defragment(&core->bulk(), [reply](const Status& done) {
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
  HashScan(Core* core, Revision at, Histogram* durations, Encode encode)
      : core_(core), at_(at), durations_(durations), encode_(encode) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    began_us_ = core_->clock().MonotonicUs();
    header_ = core_->Header(view.revision());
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
    durations_->Add(core_->clock().MonotonicUs() - began_us_);
    KEEL_RETURN_IF_ERROR(StatusOf(hasher_->result().error));
    output->EndWith(encode_(hasher_->result(), header_));
    return {};
  }

 private:
  Core* const core_;
  const Revision at_;
  Histogram* const durations_;
  const Encode encode_;
  uint64_t began_us_ = 0;
  pb::ResponseHeader header_;
  std::optional<kv::KeysHasher> hasher_;
};

void Hash(const CorePtr& core, const pb::HashRequest& /*message*/, const Caller& /*caller*/,
          const Reply& reply) {
  core->scans().Add(reply, std::make_unique<HashScan>(core.get(), Revision(),
                                                      &core->counts().hashes, EncodeHash));
}

void HashKv(const CorePtr& core, const pb::HashKVRequest& message, const Caller& /*caller*/,
            const Reply& reply) {
  const Revision at(static_cast<uint64_t>(std::max<int64_t>(message.revision(), 0)));
  core->scans().Add(reply, std::make_unique<HashScan>(
                               core.get(), at, &core->counts().revision_hashes, EncodeHashKv));
}

// ---- leadership ----

constexpr uint64_t kPollUs = 10'000;

void AwaitLeader(const CorePtr& core, NodeId target, uint64_t until_ms, const Reply& reply) {
  if (core->node().status().leader == target) return reply.Send(pb::MoveLeaderResponse());
  if (core->clock().MonotonicMs() >= until_ms) {
    return reply.Fail(StatusOf(ApiError::kTimeoutTransfer));
  }
  core->client_thread().PostAfter(
      kPollUs, [core, target, until_ms, reply] { AwaitLeader(core, target, until_ms, reply); });
}

void MoveLeader(const CorePtr& core, const pb::MoveLeaderRequest& message, const Caller& /*caller*/,
                const Reply& reply) {
  const NodeId target(message.targetid());
  const node::NodeStatus status = core->node().status();
  if (status.leader != status.id) return reply.Fail(StatusOf(ApiError::kNotLeader));
  if (target.IsNone() || status.config == nullptr || !status.config->IsVoter(target)) {
    return reply.Fail(StatusOf(ApiError::kBadLeaderTransferee));
  }
  core->node().TransferLeadership(target, [core, target, reply](raft::TransferOutcome outcome) {
    core->ToClientThread([core, target, reply, outcome] {
      switch (outcome) {
        case raft::TransferOutcome::kStarted:
        case raft::TransferOutcome::kAlreadyThere:
          return AwaitLeader(core, target,
                             core->clock().MonotonicMs() + 2 * core->options().election_timeout_ms,
                             reply);
        case raft::TransferOutcome::kNotLeader:
          return reply.Fail(StatusOf(ApiError::kNotLeader));
        case raft::TransferOutcome::kUnknownTarget:
          return reply.Fail(StatusOf(ApiError::kBadLeaderTransferee));
        case raft::TransferOutcome::kBusy:
        case raft::TransferOutcome::kTimedOut:
          return reply.Fail(StatusOf(ApiError::kUnhealthy));
      }
    });
  });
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

void Downgrade(const CorePtr& /*core*/, const pb::DowngradeRequest& message,
               const Caller& /*caller*/, const Reply& reply) {
  if (message.action() == pb::DowngradeRequest::CANCEL) {
    return reply.Fail(StatusOf(ApiError::kNoInflightDowngrade));
  }
  reply.Fail(StatusOf(IsVersion(message.version()) ? ApiError::kInvalidDowngradeTarget
                                                   : ApiError::kWrongDowngradeVersion));
}

}  // namespace

void AddMaintenance(const CorePtr& core, net::MethodTable* methods) {
  constexpr Core::Rules kRootAtLearners{
      .learners = Core::Learners::kServed, .access = Core::Access::kRoot, .is_local = true};
  const std::string service = "/etcdserverpb.Maintenance/";
  methods->AddUnary(service + "Alarm", Unary<pb::AlarmRequest>(core, {}, Alarm));
  methods->AddUnary(
      service + "Status",
      Unary<pb::StatusRequest>(
          core, {.learners = Core::Learners::kServed, .old_state = Core::OldState::kOnRequest},
          GetStatus));
  methods->AddUnary(service + "Defragment",
                    Unary<pb::DefragmentRequest>(
                        core, {.access = Core::Access::kRoot, .is_local = true}, Defragment));
  methods->AddUnary(service + "Hash", Unary<pb::HashRequest>(core, kRootAtLearners, Hash));
  methods->AddUnary(service + "HashKV", Unary<pb::HashKVRequest>(core, kRootAtLearners, HashKv));
  methods->AddUnary(service + "MoveLeader", Unary<pb::MoveLeaderRequest>(
                                                core, {.access = Core::Access::kRoot}, MoveLeader));
  methods->AddUnary(service + "Downgrade",
                    Unary<pb::DowngradeRequest>(core, {.access = Core::Access::kRoot}, Downgrade));
  Core::Rules also_if_fenced = kRootAtLearners;
  also_if_fenced.ends_at_fence = false;
  methods->AddStreaming(service + "Snapshot", Streaming(core, also_if_fenced, MakeSnapshotStream));
}

}  // namespace keel::api
