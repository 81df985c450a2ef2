#include "server/node/node.h"

#include <optional>
#include <variant>

#include "base/check.h"

namespace keel::node {

namespace {

constexpr uint64_t kPeriodicTasksEveryUs = 50'000;

}  // namespace

// ---- requests, from any thread ----

void Node::Start() {
  Post([this] {
    steps_.Add(raft::Tick{});
    CatchUp();
    SchedulePeriodicTasks();
  });
}

void Node::Read(ReadDone done, ReadWait wait) {
  Post([this, wait, done = std::move(done)]() mutable { TakeRead(std::move(done), wait); });
}

void Node::Submit(RequestBatch batch) {
  Post([this, batch = std::move(batch)]() mutable {
    TakeProposals(batch.proposals);
    for (ReadDone& done : batch.reads) TakeRead(std::move(done));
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
    leases_.Add({.lease = id, .renews = true}, std::move(done), NowMs());
  });
}

void Node::LeaseRemaining(kv::LeaseId id, LeaseQueryDone done) {
  Post([this, id, done = std::move(done)]() mutable {
    leases_.Add({.lease = id}, std::move(done), NowMs());
  });
}

void Node::ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  Post([this, piece, done = std::move(done)]() mutable {
    writer_.Read(
        {.first = piece.first, .size_bytes_max = piece.size_bytes_max, .is_required = true},
        [this, done = std::move(done)](std::vector<raft::Entry> entries) mutable {
          ReplaceVoided(voided_.list(), entries);
          std::move(done)(std::move(entries));
        });
  });
}

void Node::Defragment(Executor* executor, OnceCallback<Status> done) {
  Post([this] { sender_.FreeStalled(); });
  auto rewrite = [this, executor, done = std::move(done)](const Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    executor->Post([this, executor, done = std::move(done)]() mutable {
      defragmentation_.Request(executor, std::move(done));
    });
  };
  AwaitCompaction([this, rewrite = std::move(rewrite)](const Status& status) mutable {
    if (!status.ok()) return rewrite(status);
    maintenance_.FreeSpace(std::move(rewrite));
  });
}

void Node::OnPeerLost(const Loss& loss) {
  Post([this, loss] {
    proposals_.pending().OnLeaderLost(loss.peer, UnknownReason::kLinkLost, NowMs());
    members_.OnLeaderLost(loss.peer, UnknownReason::kLinkLost);
    members_.ForgetVersionMax(loss.peer);
    if (loss.refused) proposals_.space().OnPeerLost(loss.peer);
    leases_.requests().OnLost(loss.peer);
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

void Node::TakeProposals(std::span<Proposal> proposals) {
  if (proposals.empty()) return;
  proposals_.Add(proposals, NowMs());
  steps_.ScheduleStep();
}

void Node::TakeRead(ReadDone done, ReadWait wait) {
  const bool lacks_store = wait == ReadWait::kForState && !installation_.is_store_usable();
  if (shutdown_.is_closed() || lacks_store || disk_.is_full()) {
    return std::move(done)(raft::ReadRefusal::kNoLeader, {});
  }
  if (const auto id = reads_.Add(std::move(done), NowMs(), wait)) steps_.AddRead(*id);
}

// Any linearizable read proves that the state is complete.
void Node::CatchUp() {
  if (holds_state() || reads_.size() > 0 || shutdown_.has_begun()) return;
  TakeRead([](const ReadOutcome&, const ReadTimes&) {});
}

void Node::ConfirmLeader(LeaseManager::Confirmed done) {
  ReadDone on_read = [this, done = std::move(done)](const ReadOutcome& outcome,
                                                    const ReadTimes&) mutable {
    // The step that has answered the read may also have ended the leadership.
    const bool leads = core_.role() == raft::Role::kLeader && core_.term() == leadership_.term &&
                       !std::holds_alternative<raft::ReadRefusal>(outcome);
    std::move(done)(leads ? std::optional(core_.commit()) : std::nullopt);
  };
  Read(std::move(on_read), ReadWait::kForLeader);
}

void Node::Dispatch(NodeId from, PeerMessage* message) {
  if (shutdown_.is_closed()) {
    // The sender may not know the new leader yet. The refusal proves that its proposals were not
    // executed, so it can send them there.
    if (auto* forward = std::get_if<Forward>(message)) proposals_.RefuseForward(from, *forward);
    return;
  }
  shutdown_.OnMessage(from);
  struct Visitor {
    Node& node;
    NodeId from;
    void operator()(CoreMessage& m) const { node.OnCoreMessage(from, &m); }
    void operator()(const Forward& m) const {
      auto batch = node.proposals_.Accept(from, m, node.NowMs());
      if (batch.has_value()) node.steps_.Add(*std::move(batch));
    }
    void operator()(const ForwardReply& m) const { node.proposals_.OnReply(m, node.NowMs()); }
    void operator()(SnapshotChunk& m) const { node.installation_.OnChunk(from, std::move(m)); }
    void operator()(const SnapshotAck& m) const { node.sender_.OnAck(from, m); }
    void operator()(const LeaseRequest& m) const { node.leases_.OnRequest(from, m); }
    void operator()(const LeaseReply& m) const { node.leases_.requests().OnReply(from, m); }
    void operator()(const MemberChangeRequest& m) const { node.members_.OnRequest(from, m); }
    void operator()(const MemberChangeReply& m) const { node.members_.OnReply(m); }
    void operator()(const ChainHashes& m) const { node.corruption_.OnHashes(from, m); }
    void operator()(ValueRequest& m) const { node.value_repair_.OnRequest(from, std::move(m)); }
    void operator()(ValueReply& m) const { node.value_repair_.OnReply(std::move(m)); }
  };
  std::visit(Visitor{*this, from}, *message);
}

void Node::OnCoreMessage(NodeId from, CoreMessage* wrapped) {
  if (wrapped->clock.wall_ms != 0) {
    cluster_clock_.OnReport(from, wrapped->clock);
    // The other clocks may settle the dispute at once, and then no TTL must be refused.
    if (cluster_clock_.is_disputed()) (void)MakeTimeStamp();
    members_.SetVersionMax(from, wrapped->version_max);
    proposals_.space().OnReport(from, wrapped->disk, NowMs());
  }
  raft::Message& message = wrapped->message;
  // A peer may send only its own messages, not those of other members.
  if (message.from != from) return;
  if (CarriesVoided(message) && message.term >= core_.term()) {
    const Result<bool> has_changed =
        voided_.Follow(message.term, wrapped->voided, core_.log(), core_.commit());
    if (!has_changed.ok()) return OnFailed(has_changed.status());
    if (*has_changed) record_.SaveVoided(voided_.list());
  }
  if (!wrapped->log_needed_after.IsNone() && message.term >= core_.term()) {
    retention_.SetNeededAfter(wrapped->log_needed_after);
  }
  const bool is_heartbeat = std::holds_alternative<raft::HeartbeatRequest>(message.body);
  if (is_heartbeat && message.term >= core_.term()) {
    disk_.SetNeed(wrapped->disk_need);
    if (disk_.MustDropStore(wrapped->disk_need)) installation_.DropStore();
  }
  if (from == core_.leader() && !disk_.TakeMessage(&message, retention_.sizes(), NowMs())) return;
  if (installation_.MayPassToCore(message)) steps_.Add(std::move(message));
}

void Node::OnPersisted(raft::PersistId id) {
  if (shutdown_.is_closed()) return;
  outbox_.OnPersisted(id);
  steps_.Add(raft::PersistDone{id});
}

void Node::OnApplied(AppliedBatch batch) {
  steps_.Add(raft::Applied{batch.through});
  const uint64_t now_ms = NowMs();
  const bool is_slow = apply_times_.OnApplied(&batch, now_ms);
  if (is_slow && environment_.on_slow_apply) environment_.on_slow_apply(batch);
  leases_.manager().OnApplied(std::move(batch.leases));
  for (AppliedBatch::Own& own : batch.own) {
    proposals_.pending().OnApplied(own.sequence, std::move(own.applied));
  }
  proposals_.pending().OnAppliedThrough({batch.through, batch.term}, now_ms);
  if (reads_.size() > 0) reads_.OnApplied(view(), now_ms);
  if (!shutdown_.is_closed()) corruption_.OnOwnHashes(std::move(batch.chain));
  corruption_.OnAlarms(batch.alarms);
  if (!batch.members_changed) return;
  apply_.Run([this](const StateMachine& machine) {
    Post([this, config = machine.membership(), known = machine.store().state().applied] {
      members_.Update(config, known);
      PublishStatus();
    });
  });
}

// ---- a step of the core, and its output in the order that raft/io.h demands ----

void Node::Step() {
  KEEL_CHECK(environment_.roles.node->IsCurrent()) << "the core belongs to the node role";
  const std::span<const raft::Input> inputs = steps_.Take(proposals_.Submit(NowMs()));
  if (environment_.on_inputs) environment_.on_inputs(core_, inputs);
  core_.Step(inputs, out_);
  if (environment_.on_step) environment_.on_step(core_, out_);
  proposals_.OnStep();

  Persist();
  for (raft::Message& message : out_.send_now) outbox_.Send(std::move(message));
  outbox_.SendAfter(out_.after, std::move(out_.send_after_persist));
  Apply();
  FinishReads();
  StartFetches();
  ReportResults();

  UpdateLeadership();
  CompactLog();
  PublishStatus();
  members_.Publish();
  steps_.TickAt(out_.wake_at);
  MaybeFinishStop();
}

void Node::Persist() {
  raft::Persist& persist = out_.persist;
  if (core_.role() == raft::Role::kLeader) {
    if (voided_.Lead(core_.log())) record_.SaveVoided(voided_.list());
    leases_.manager().OnAppended(persist.entries);
  }
  if (persist.snapshot.has_value() && !persist.keeps_log) members_.OnLogCleared();
  members_.OnAppended(persist.entries);
  retention_.OnWrite(persist);
  installation_.Write(std::move(persist));
}

void Node::Apply() {
  if (out_.committed.empty()) return;
  apply_times_.OnCommitted(out_.committed.back().index, NowMs());
  ReplaceVoided(voided_.list(), out_.committed);
  if (!record_.is_saving_voided()) return apply_.Apply(std::move(out_.committed));
  // A start without the list would think that this member has applied the original commands.
  record_.AfterVoided(
      [this, entries = std::move(out_.committed)]() mutable { apply_.Apply(std::move(entries)); });
}

void Node::FinishReads() {
  const uint64_t now_ms = NowMs();
  for (const raft::ReadReady& ready : out_.reads_ready) reads_.OnReady(ready, now_ms);
  if (!out_.reads_ready.empty()) reads_.OnApplied(view(), now_ms);
  bool must_retry = false;
  for (const raft::ReadRefused& refused : out_.reads_refused) {
    must_retry |= reads_.OnRefused(refused, now_ms);
  }
  if (!must_retry) return;
  // Without a leader, an immediate retry would only loop.
  environment_.roles.node->PostAfter(kPeriodicTasksEveryUs, [this] { RetryReads(); });
}

void Node::RetryReads() {
  if (core_.IsCutOff()) return RefuseWaitingRequests();
  std::vector<raft::ReadId> ids = reads_.RetryRefused();
  if (!ids.empty()) steps_.Add(raft::ReadRequest{std::move(ids)});
}

void Node::StartFetches() {
  for (const raft::EntriesWanted& wanted : out_.entries_wanted) {
    // A peer can get a snapshot instead, but only of committed entries.
    const bool is_required = wanted.peer.IsNone() || wanted.first > core_.commit();
    writer_.Read({.first = wanted.first,
                  .size_bytes_max = wanted.size_bytes_max,
                  .is_required = is_required},
                 [this, wanted](std::vector<raft::Entry> entries) {
                   steps_.Add(raft::EntriesFetched{
                       .peer = wanted.peer, .first = wanted.first, .entries = std::move(entries)});
                 });
  }
  for (const raft::SnapshotWanted& wanted : out_.snapshots_wanted) sender_.Want(wanted, view());
  sender_.BeginWanted(core_);
}

void Node::ReportResults() {
  for (const raft::ProposalResult& result : out_.proposals) proposals_.OnResult(result, NowMs());
  for (const raft::ConfigChangeResult& result : out_.config_changes) members_.OnResult(result);
  for (const raft::TransferResult& result : out_.transfers) {
    for (auto& done : std::exchange(transfers_, {})) std::move(done)(result.outcome);
    const bool continues = result.outcome == raft::TransferOutcome::kStarted ||
                           result.outcome == raft::TransferOutcome::kBusy;
    // No member can take over, so waiting longer would only extend the interruption.
    if (!continues) shutdown_.OnTransferFailed();
  }
  for (const raft::Notice& notice : out_.notices) {
    if (notice.kind == raft::NoticeKind::kDamaged) writer_.SetDamaged(true);
    if (notice.kind == raft::NoticeKind::kHealed) writer_.SetDamaged(false);
    if (environment_.on_notice) environment_.on_notice(notice);
  }
}

// When the leader changes, settle every proposal and change that was sent to the old one.
void Node::UpdateLeadership() {
  const bool leads = core_.role() == raft::Role::kLeader;
  const Leadership now{leads ? core_.id() : core_.leader(), core_.term(), leads};
  if (now == leadership_) return;
  const Leadership old = std::exchange(leadership_, now);
  proposals_.OnLeaderChanged(old.leader, NowMs());
  if (!old.leader.IsNone()) members_.OnLeaderLost(old.leader, UnknownReason::kLeaderChanged);
  leases_.SetLeader(now.leader, leads ? now.term : Term());
  if (!leads) sender_.Clear();
  retention_.ForgetFollowers();
  disk_.OnLeaderChanged(leads);
  UpdateAdmission();
  if (old.is_own && !leads) shutdown_.OnLeadershipLost(NowMs());
  if (!now.leader.IsNone()) RetryReads();
  if (proposals_.HasWaiting(NowMs())) steps_.ScheduleStep();
}

// Deletes on disk what the core has dropped from the log, after saving the config that is valid at
// the new base.
void Node::CompactLog() {
  const raft::Position base = core_.log().base();
  if (!retention_.MoveBase(base.index)) return;
  sender_.OnLogCompacted(base.index);
  record_.SaveConfig(base, core_.configs().At(base.index)->Encode(members_.membership()->Encode()),
                     [this, base] {
                       if (!shutdown_.is_closed()) writer_.Compact(base);
                     });
}

void Node::PublishStatus() {
  status_.Set({.id = core_.id(),
               .cluster_id = cluster_id(),
               .role = core_.role(),
               .health = core_.health(),
               .is_state_lost = core_.state_lost(),
               .leader = leadership_.leader,
               .had_leader_lately = core_.HadLeaderLately() && !disk_.is_full(),
               .term = core_.term(),
               .last = core_.log().last().index,
               .commit = core_.commit(),
               .delivered = core_.delivered(),
               .applied = core_.applied(),
               .log_base = core_.log().base().index,
               .log_bytes = writer_.size_bytes(),
               .disk_need = disk_.need(),
               .is_disk_full = disk_.is_full(),
               .must_shorten_history = proposals_.space().must_shorten_history(),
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
  proposals_.pending().Settle(now_ms);
  reads_.Expire(now_ms);
  if (core_.IsCutOff()) RefuseWaitingRequests();
  CatchUp();
  members_.Settle();
  sender_.RunPeriodicTasks();
  installation_.RunPeriodicTasks(leadership_.leader, now_ms);
  if (shutdown_.is_closed()) return;
  leases_.requests().RunPeriodicTasks(now_ms);
  if (installation_.is_store_usable()) maintenance_.Advance();
  maintenance_.FlushWhenIdle(core_.log().last().index);
  value_repair_.RequestDamaged(core_.config());
  const kv::TimeStamp stamp = MakeTimeStamp();
  status_.SetTimeOffset(stamp.time_ms - stamp.monotonic_ms);
  expiry_.RunPeriodicTasks(stamp);
  UpdateAdmission();
  if (proposals_.HasWaiting(now_ms)) steps_.ScheduleStep();
  if (apply_.CheckProgress()) {
    steps_.Add(raft::Applied{});
    proposals_.pending().OnApplyProgress(core_.commit(), now_ms);
  }
  if (leadership_.is_own) retention_.TrackFollowers(core_.peers(), core_.applied(), now_ms);
  if (retention_.BeginCheck(now_ms)) RequestLogCompaction();
  MaybeFinishStop();
}

// Other members have a leader, so the clients are better off there.
void Node::RefuseWaitingRequests() {
  proposals_.pending().DropHeld();
  reads_.EndRefused(NowMs());
  leases_.requests().EndAll();
}

void Node::RequestLogCompaction() {
  const Index durable = apply_.machine().durable();
  if (retention_.NeedsSync({.applied = core_.applied(), .durable = durable})) apply_.Sync();
  const auto now = view();
  const kv::SettingValue* const address = now->settings().Find(kv::Setting::kArchive);
  const bool has_archive = address == nullptr ? options_.expects_archive : !address->text.empty();
  retention_.TrackArchive(has_archive ? apply_.machine().archived() : durable, NowMs());
  const Index target = retention_.Target(durable, proposals_.space().skipped());
  if (target > core_.log().base().index) steps_.Add(raft::Compact{target});
}

void Node::UpdateAdmission() {
  if (!leadership_.is_own) return;
  const NodeId successor =
      proposals_.space().Update({core_.config(), core_.peers(), retention_.sizes(), disk_.report(),
                                 alarms(), NowMs(), core_.IsStateIntact()});
  disk_.SetNeed(proposals_.space().NeedOf(id()));
  proposals_.LowerOrphanedAlarm(NowMs());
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
  const Shutdown::Progress progress{.is_leader = leadership_.is_own,
                                    .has_requests = pending().size() > 0 || reads_.size() > 0,
                                    .now_ms = NowMs()};
  if (!shutdown_.MustWait(core_.config(), progress)) FinishStop();
}

void Node::FinishStop() {
  shutdown_.Close();
  steps_.Shutdown();
  outbox_.Clear();
  record_.Shutdown();
  installation_.Shutdown();
  value_repair_.Shutdown();
  leases_.Shutdown();
  proposals_.pending().Shutdown();
  reads_.Shutdown();
  maintenance_.Shutdown();
  members_.Shutdown();
  writer_.Close([this](Status log) {
    apply_.Close([this, log = std::move(log)](const Status& state) {
      const bool is_clean = log.ok() && state.ok() && shutdown_.has_begun() && holds_state();
      if (!is_clean) return shutdown_.Finish(log.ok() ? state : log);
      record_.MarkStop(view()->applied(), [this] { shutdown_.Finish({}); });
    });
  });
}

}  // namespace keel::node
