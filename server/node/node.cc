#include "server/node/node.h"

#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "base/check.h"

namespace keel::node {

namespace {

constexpr uint64_t kPeriodicTasksEveryUs = 50'000;

// A leader that hears from no majority for two election timeouts resigns, so while it leads, it
// knows the clocks of a majority.
constexpr uint64_t kClockElectionTimeouts = 3;

// For this long after it has lost the leadership, a leader that is being stopped still refuses
// proposals of followers that do not know the new leader yet.
constexpr uint64_t kLingerHeartbeats = 2;

}  // namespace

Result<std::unique_ptr<Node>> Node::Open(NodeOptions options, Environment environment,
                                         std::unique_ptr<MemberFiles> files) {
  const RecoverySources sources{.files = environment.files,
                                .states = environment.states,
                                .apply_marker = environment.apply_marker.get(),
                                .on_log_read = environment.on_log_read,
                                .check_cluster_is_lost = environment.check_cluster_is_lost,
                                .rebuild_store = environment.rebuild_store};
  KEEL_ASSIGN_OR_RETURN(RecoveredMember member,
                        RecoverMember(std::move(options), sources, std::move(files)));
  const std::string saved_config = member.files->record().config;
  const auto configs = std::move(member.configs);
  std::unique_ptr<Node> node(new Node(std::move(environment), std::move(member)));
  // The state has the newer names and addresses, but it may have none yet.
  node->members_.Update(saved_config, node->core_.applied());
  node->members_.Update(node->storage_.machine().membership(), node->core_.applied());
  for (const auto& [index, entry] : configs) node->members_.OnAppended({&entry, 1});
  node->PublishStatus();
  const Clock& clock = *node->environment_.clock;
  node->status_.SetTimeOffset(clock.WallMs() - clock.MonotonicMs());
  return node;
}

// A part may get the address of one that is constructed after it, but uses it only later.
Node::Node(Environment environment, RecoveredMember member)
    : options_(std::move(member.options)),
      environment_(std::move(environment)),
      core_(options_.raft, std::move(member.core), environment_.trace_sink),
      steps_({.node = environment_.roles.node,
              .clock = environment_.clock,
              .step = [this] { Step(); }}),
      storage_(StorageLinks(), &member),
      requests_({.options = options_,
                 .environment = environment_,
                 .core = core_,
                 .steps = steps_,
                 .leadership = leadership_,
                 .storage = storage_,
                 .members = members_,
                 .clock = cluster_clock_,
                 .shutdown = shutdown_,
                 .stamp = [this] { return MakeTimeStamp(); }},
                member.has_kept_state),
      outbox_(OutboxOptions()),
      members_(MembershipOptions()),
      corruption_(
          {.core = &core_,
           .transport = environment_.transport,
           .propose = [this](Proposal proposal) { requests_.TakeProposals({&proposal, 1}); },
           .on_failed = [this](const Status& status) { OnFailed(status); }}),
      cluster_clock_({.self = options_.raft.id,
                      .clock = environment_.clock,
                      .silence_ms_max = kClockElectionTimeouts * options_.raft.election_timeout_ms,
                      .log_time_ms = member.log_time_ms}),
      shutdown_({.timeout_ms = options_.stop_timeout_ms,
                 .linger_ms = kLingerHeartbeats * options_.raft.heartbeat_ms}),
      status_(member.cluster_id) {}

MemberStorage::Links Node::StorageLinks() {
  const auto on_state_replaced = [this](const std::string& config_entry, Index last) {
    members_.Update(config_entry, last);
    corruption_.OnStateReplaced();
    return members_.membership()->Encode();
  };
  const auto on_installed = [this] {
    requests_.proposals().pending().OnSnapshotInstalled();
    requests_.reads().OnApplied(view(), NowMs());
  };
  return {.options = options_,
          .environment = environment_,
          .core = core_,
          .steps = steps_,
          .shutdown = shutdown_,
          .on_persisted = [this](raft::PersistId id) { OnPersisted(id); },
          .on_applied = [this](AppliedBatch batch) { OnApplied(std::move(batch)); },
          .on_state_replaced = on_state_replaced,
          .on_installed = on_installed,
          .on_failed = [this](const Status& status) { OnFailed(status); }};
}

Outbox::Options Node::OutboxOptions() {
  return {
      .transport = environment_.transport,
      .clock = &cluster_clock_,
      .voided = &storage_.voided(),
      .retention = &storage_.retention(),
      .version_max = options_.program_version.version_max,
      .on_persisted =
          [this](raft::PersistId id) {
            if (environment_.on_persisted) environment_.on_persisted(core_, id);
          },
      .disk = [this] { return storage_.disk().report(); },
      .disk_need = [this](NodeId member) { return requests_.proposals().space().NeedOf(member); }};
}

MembershipManager::Options Node::MembershipOptions() {
  return {.boot = options_.raft.boot,
          .program_version = options_.program_version,
          .rules = options_.reconfig,
          .core = &core_,
          .transport = environment_.transport,
          .propose = [this](raft::ChangeConfig change) { steps_.Add(std::move(change)); },
          .on_members = environment_.on_members};
}

// ---- requests, from any thread ----

void Node::Start() {
  Post([this] {
    steps_.Add(raft::Tick{});
    requests_.CatchUp();
    SchedulePeriodicTasks();
  });
}

void Node::Submit(RequestBatch batch) {
  Post([this, batch = std::move(batch)]() mutable {
    requests_.TakeProposals(batch.proposals);
    for (ReadDone& done : batch.reads) requests_.TakeRead(std::move(done));
  });
}

void Node::ChangeMembers(MemberChange change, ProposalDone done) {
  Post([this, change = std::move(change), done = std::move(done)]() mutable {
    members_.Change(std::move(change), std::move(done));
  });
}

void Node::TransferLeadership(NodeId target, OnceCallback<raft::TransferOutcome> done) {
  Post([this, target, done = std::move(done)]() mutable {
    transfers_.push_back(std::move(done));
    steps_.Add(raft::TransferLeadership{target});
  });
}

void Node::RenewLease(kv::LeaseId id, LeaseQueryDone done) {
  Post([this, id, done = std::move(done)]() mutable {
    requests_.leases().Add({.lease = id, .renews = true}, std::move(done), NowMs());
  });
}

void Node::LeaseRemaining(kv::LeaseId id, LeaseQueryDone done) {
  Post([this, id, done = std::move(done)]() mutable {
    requests_.leases().Add({.lease = id}, std::move(done), NowMs());
  });
}

void Node::OnPeerLost(const Loss& loss) {
  Post([this, loss] {
    requests_.proposals().pending().OnLeaderLost(loss.peer, UnknownReason::kLinkLost, NowMs());
    members_.OnLeaderLost(loss.peer, UnknownReason::kLinkLost);
    members_.ForgetVersionMax(loss.peer);
    if (loss.refused) requests_.proposals().space().OnPeerLost(loss.peer);
    requests_.leases().requests().OnLost(loss.peer);
    if (loss.refused) shutdown_.OnConnectionRefused(loss.peer);
    steps_.Add(raft::PeerLost{.peer = loss.peer, .refused = loss.refused});
  });
}

void Node::OnPeerMessage(NodeId from, PeerMessage message) {
  // The message is on the heap because g++ 12 wrongly reports a variant that is moved within a
  // lambda as uninitialised.
  auto boxed = std::make_unique<PeerMessage>(std::move(message));
  Post([this, from, boxed = std::move(boxed)] { Dispatch(from, boxed.get()); });
}

// ---- inputs ----

void Node::Dispatch(NodeId from, PeerMessage* message) {
  if (shutdown_.is_closed()) {
    // The sender may not know the new leader yet. The refusal proves that its proposals were not
    // executed, so it can send them there.
    if (auto* forward = std::get_if<Forward>(message))
      requests_.proposals().RefuseForward(from, *forward);
    return;
  }
  shutdown_.OnMessage(from);
  struct Visitor {
    Node& node;
    NodeId from;
    void operator()(CoreMessage& m) const { node.OnCoreMessage(from, &m); }
    void operator()(const Forward& m) const {
      auto batch = node.requests_.proposals().Accept(from, m, node.NowMs());
      if (batch.has_value()) node.steps_.Add(*std::move(batch));
    }
    void operator()(const ForwardReply& m) const {
      node.requests_.proposals().OnReply(m, node.NowMs());
    }
    void operator()(SnapshotChunk& m) const {
      node.storage_.fallback().OnPeerHelps();
      node.storage_.installation().OnChunk(from, std::move(m));
    }
    void operator()(const SnapshotAck& m) const { node.storage_.sender().OnAck(from, m); }
    void operator()(const LeaseRequest& m) const { node.requests_.leases().OnRequest(from, m); }
    void operator()(const LeaseReply& m) const {
      node.requests_.leases().requests().OnReply(from, m);
    }
    void operator()(const MemberChangeRequest& m) const { node.members_.OnRequest(from, m); }
    void operator()(const MemberChangeReply& m) const { node.members_.OnReply(m); }
    void operator()(const ChainHashes& m) const { node.corruption_.OnHashes(from, m); }
    void operator()(ValueRequest& m) const {
      node.storage_.value_repair().OnRequest(from, std::move(m));
    }
    void operator()(ValueReply& m) const { node.storage_.value_repair().OnReply(std::move(m)); }
  };
  std::visit(Visitor{*this, from}, *message);
}

void Node::OnCoreMessage(NodeId from, CoreMessage* wrapped) {
  if (wrapped->clock.wall_ms != 0) {
    cluster_clock_.OnReport(from, wrapped->clock);
    // The other clocks may settle the dispute at once, and then no TTL must be refused.
    if (cluster_clock_.is_disputed()) (void)MakeTimeStamp();
    members_.SetVersionMax(from, wrapped->version_max);
    requests_.proposals().space().OnReport(from, wrapped->disk, NowMs());
  }
  raft::Message& message = wrapped->message;
  // A peer may send only its own messages, not those of other members.
  if (message.from != from) return;
  if (storage_.TakeMessage(wrapped)) steps_.Add(std::move(message));
}

void Node::OnPersisted(raft::PersistId id) {
  if (shutdown_.is_closed()) return;
  outbox_.OnPersisted(id);
  steps_.Add(raft::PersistDone{id});
}

void Node::OnApplied(AppliedBatch batch) {
  requests_.OnApplied(&batch);
  if (!shutdown_.is_closed()) corruption_.OnOwnHashes(std::move(batch.chain));
  corruption_.OnAlarms(batch.alarms);
  if (!batch.members_changed) return;
  storage_.apply().Run([this](const StateMachine& machine) {
    Post([this, config = machine.membership(), known = machine.store().state().applied] {
      members_.Update(config, known);
      PublishStatus();
    });
  });
}

// ---- a step of the core, and its output in the order that raft/io.h demands ----

void Node::Step() {
  KEEL_CHECK(environment_.roles.node->IsCurrent()) << "the core belongs to the node role";
  const std::span<const raft::Input> inputs = steps_.Take(requests_.proposals().Submit(NowMs()));
  if (environment_.on_inputs) environment_.on_inputs(core_, inputs);
  core_.Step(inputs, out_);
  if (environment_.on_step) environment_.on_step(core_, out_);
  requests_.proposals().OnStep();

  Persist();
  for (raft::Message& message : out_.send_now) outbox_.Send(std::move(message));
  outbox_.SendAfter(out_.after, std::move(out_.send_after_persist));
  storage_.Apply(&out_.committed);
  requests_.FinishReads(out_);
  storage_.StartFetches(out_);
  ReportResults();

  UpdateLeadership();
  storage_.CompactLog(members_);
  PublishStatus();
  members_.Publish();
  steps_.TickAt(out_.wake_at);
  MaybeFinishStop();
}

void Node::Persist() {
  raft::Persist& persist = out_.persist;
  if (core_.role() == raft::Role::kLeader) {
    storage_.LeadVoided();
    requests_.leases().manager().OnAppended(persist.entries);
  }
  if (persist.snapshot.has_value() && !persist.keeps_log) members_.OnLogCleared();
  members_.OnAppended(persist.entries);
  storage_.Write(&persist);
}

void Node::ReportResults() {
  for (const raft::ProposalResult& result : out_.proposals)
    requests_.proposals().OnResult(result, NowMs());
  for (const raft::ConfigChangeResult& result : out_.config_changes) members_.OnResult(result);
  for (const raft::TransferResult& result : out_.transfers) {
    for (auto& done : std::exchange(transfers_, {})) std::move(done)(result.outcome);
    const bool continues = result.outcome == raft::TransferOutcome::kStarted ||
                           result.outcome == raft::TransferOutcome::kBusy;
    // No member can take over, so waiting longer would only extend the interruption.
    if (!continues) shutdown_.OnTransferFailed();
  }
  for (const raft::Notice& notice : out_.notices) {
    if (notice.kind == raft::NoticeKind::kDamaged) storage_.log().SetDamaged(true);
    if (notice.kind == raft::NoticeKind::kHealed) storage_.log().SetDamaged(false);
    if (environment_.on_notice) environment_.on_notice(notice);
  }
}

// When the leader changes, settle every proposal and change that was sent to the old one.
void Node::UpdateLeadership() {
  const bool leads = core_.role() == raft::Role::kLeader;
  const Leadership now{leads ? core_.id() : core_.leader(), core_.term(), leads};
  if (now == leadership_) return;
  const Leadership old = std::exchange(leadership_, now);
  requests_.proposals().OnLeaderChanged(old.leader, NowMs());
  if (!old.leader.IsNone()) members_.OnLeaderLost(old.leader, UnknownReason::kLeaderChanged);
  requests_.leases().SetLeader(now.leader, leads ? now.term : Term());
  if (!leads) storage_.sender().Clear();
  storage_.retention().ForgetFollowers();
  storage_.disk().OnLeaderChanged(leads);
  UpdateAdmission();
  if (old.is_own && !leads) shutdown_.OnLeadershipLost(NowMs());
  if (!now.leader.IsNone()) requests_.RetryReads();
  if (requests_.proposals().HasWaiting(NowMs())) steps_.ScheduleStep();
}

void Node::PublishStatus() {
  status_.Set({.id = core_.id(),
               .cluster_id = cluster_id(),
               .role = core_.role(),
               .health = core_.health(),
               .is_state_lost = core_.state_lost(),
               .leader = leadership_.leader,
               .had_leader_lately = core_.HadLeaderLately() && !storage_.disk().is_full(),
               .term = core_.term(),
               .last = core_.log().last().index,
               .commit = core_.commit(),
               .delivered = core_.delivered(),
               .applied = core_.applied(),
               .log_base = core_.log().base().index,
               .log_bytes = storage_.log().size_bytes(),
               .disk_need = storage_.disk().need(),
               .is_disk_full = storage_.disk().is_full(),
               .must_shorten_history = requests_.proposals().space().must_shorten_history(),
               .config = core_.configs().At(core_.log().last().index),
               .committed_config = core_.configs().At(core_.commit()),
               .membership = members_.membership()});
}

// ---- time ----

kv::TimeStamp Node::MakeTimeStamp() {
  const ClusterClock::Now now = cluster_clock_.Read(core_.config(), core_.leader());
  return {.term = core_.term(), .time_ms = now.cluster_ms, .monotonic_ms = now.monotonic_ms};
}

void Node::SchedulePeriodicTasks() {
  if (shutdown_.is_closed()) return;
  environment_.roles.node->PostAfter(kPeriodicTasksEveryUs, [this] {
    if (shutdown_.is_closed()) return;
    RunPeriodicTasks();
    SchedulePeriodicTasks();
  });
}

void Node::RunPeriodicTasks() {
  const uint64_t now_ms = NowMs();
  requests_.Expire(now_ms);
  requests_.CatchUp();
  members_.Settle();
  storage_.sender().RunPeriodicTasks();
  storage_.installation().RunPeriodicTasks(leadership_.leader, now_ms);
  if (shutdown_.is_closed()) return;
  requests_.leases().requests().RunPeriodicTasks(now_ms);
  if (holds_state()) storage_.fallback().RecordAddress();
  storage_.Maintain();
  const kv::TimeStamp stamp = MakeTimeStamp();
  status_.SetTimeOffset(stamp.time_ms - stamp.monotonic_ms);
  requests_.expiry().RunPeriodicTasks(stamp);
  UpdateAdmission();
  if (requests_.proposals().HasWaiting(now_ms)) steps_.ScheduleStep();
  if (storage_.apply().CheckProgress()) {
    steps_.Add(raft::Applied{});
    requests_.proposals().pending().OnApplyProgress(core_.commit(), now_ms);
  }
  if (leadership_.is_own)
    storage_.retention().TrackFollowers(core_.peers(), core_.applied(), now_ms);
  if (storage_.retention().BeginCheck(now_ms))
    storage_.RequestLogCompaction(requests_.proposals().space().skipped());
  MaybeFinishStop();
}

void Node::UpdateAdmission() {
  if (!leadership_.is_own) return;
  const NodeId successor = requests_.proposals().space().Update(
      {core_.config(), core_.peers(), storage_.retention().sizes(), storage_.disk().report(),
       alarms(), NowMs(), core_.IsStateIntact(), storage_.sender().verified()});
  storage_.sender().VerifyFor(requests_.proposals().space().must_drop_store());
  storage_.disk().SetNeed(requests_.proposals().space().NeedOf(id()));
  requests_.proposals().LowerOrphanedAlarm(NowMs());
  if (!successor.IsNone()) steps_.Add(raft::TransferLeadership{successor});
}

// ---- the end ----

// Requests that arrive during the transfer are held, forwarded to the new leader, and answered here
// once they are applied.
void Node::Stop(OnceCallback<Status> done) {
  Post([this, done = std::move(done)]() mutable {
    shutdown_.Begin({.is_leader = leadership_.is_own, .now_ms = NowMs()}, std::move(done));
    members_.StopAccepting();
    if (leadership_.is_own) steps_.Add(raft::TransferLeadership{});
    MaybeFinishStop();
  });
}

void Node::OnFailed(const Status& status) {
  if (shutdown_.is_closed()) return;
  // After a disk failure, the node must not promise anything any more (cockroach 37102).
  FinishStop();
  if (environment_.on_failed) environment_.on_failed(status);
}

void Node::MaybeFinishStop() {
  if (!shutdown_.has_begun() || shutdown_.is_closed()) return;
  const Shutdown::Progress progress{
      .is_leader = leadership_.is_own,
      .has_requests = pending().size() > 0 || requests_.reads().size() > 0,
      .now_ms = NowMs()};
  if (!shutdown_.MustWait(core_.config(), progress)) FinishStop();
}

void Node::FinishStop() {
  shutdown_.Close();
  steps_.Shutdown();
  outbox_.Clear();
  storage_.record().Shutdown();
  storage_.installation().Shutdown();
  storage_.value_repair().Shutdown();
  storage_.purge().Shutdown();
  requests_.leases().Shutdown();
  requests_.proposals().pending().Shutdown();
  requests_.reads().Shutdown();
  storage_.maintenance().Shutdown();
  members_.Shutdown();
  storage_.Close([this] { return shutdown_.has_begun() && holds_state(); },
                 [this](const Status& status) { shutdown_.Finish(status); });
}

}  // namespace keel::node
