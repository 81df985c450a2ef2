// Runs the steps of the core and carries out their output.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "server/node/node.h"

namespace keel::node {

namespace {

constexpr uint64_t kPeriodicTasksEveryMs = 50;

// Returns whether the message can tell a follower that entries are committed.
bool CarriesVoided(const raft::Message& message) {
  return std::holds_alternative<raft::AppendRequest>(message.body) ||
         std::holds_alternative<raft::HeartbeatRequest>(message.body) ||
         std::holds_alternative<raft::InstallSnapshot>(message.body);
}

}  // namespace

uint64_t Node::NowMs() const {
  if (KEEL_MUTANT(kWallClockTimers33)) return environment_.clock->WallMs();
  return environment_.clock->MonotonicMs();
}

void Node::Feed(raft::Event event) {
  if (shutdown_.is_closed()) return;
  inputs_.push_back({raft::Instant(NowMs()), std::move(event)});
  ScheduleStep();
}

// The step is posted behind all tasks that are already queued, so that their inputs join the same
// batch.
void Node::ScheduleStep() {
  if (step_scheduled_ || shutdown_.is_closed()) return;
  step_scheduled_ = true;
  environment_.roles.node->Post([this] { Step(); });
}

void Node::Step() {
  KEEL_CHECK(environment_.roles.node->IsCurrent()) << "the core belongs to the node role";
  step_scheduled_ = false;
  if (shutdown_.is_closed()) return;
  SubmitProposals();
  stepping_.clear();
  stepping_.swap(inputs_);
  if (environment_.on_inputs) environment_.on_inputs(*core_, stepping_);
  core_->Step(stepping_, out_);
  fence_.OnStep(core_->log().last().index, core_->role() == raft::Role::kLeader);
  if (environment_.on_step) environment_.on_step(*core_, out_);
  // The step may have committed the entries for which a batch of proposals waits; then submit the
  // batch. That step is posted before the messages are sent, so that the new commit index and the
  // new entries leave in one write to each peer.
  if (batch_began_us_.has_value() && !IsBatching()) {
    FlushBatch();
    ScheduleStep();
  }
  HandleOutput();
}

// Carries out the output in the order that raft/io.h demands.
void Node::HandleOutput() {
  if (core_->role() == raft::Role::kLeader && voided_.Lead(core_->log())) SaveVoided();
  WritePersist();
  if (installs_due_ == 0) receiver_.Release();
  SendMessages();
  if (!out_.committed.empty()) {
    commits_.push_back({out_.committed.back().index, NowMs()});
    ReplaceVoided(voided_.list(), out_.committed);
    apply_.Apply(std::move(out_.committed));
  }
  FinishReads();
  StartFetches();
  for (const raft::ProposalResult& result : out_.proposals) OnProposalResult(result);
  for (const raft::ConfigChangeResult& result : out_.config_changes) members_->OnResult(result);
  for (const raft::TransferResult& result : out_.transfers) {
    pacer_.Reset();  // the next leader needs all entries
    for (auto& done : std::exchange(transfers_, {})) std::move(done)(result.outcome);
    const bool continues = result.outcome == raft::TransferOutcome::kStarted ||
                           result.outcome == raft::TransferOutcome::kBusy;
    // No member can take over, so waiting longer would only extend the interruption.
    if (!continues) shutdown_.OnTransferFailed();
  }
  for (const raft::Notice& notice : out_.notices) {
    if (notice.kind == raft::NoticeKind::kDamaged) writer_->SetDamaged(true);
    if (notice.kind == raft::NoticeKind::kHealed) writer_->SetDamaged(false);
    if (environment_.on_notice) environment_.on_notice(notice);
  }
  UpdateLeadership();
  CompactLog();
  PublishStatus();
  members_->Publish();
  ScheduleTick();
  MaybeFinishStop();
}

void Node::WritePersist() {
  raft::Persist& persist = out_.persist;
  if (persist.IsEmpty()) return;
  if (persist.snapshot.has_value()) {
    const Index base = persist.snapshot->last.index;
    persist.keeps_log ? sizes_.CompactTo(base) : sizes_.Reset(base);
    if (!persist.keeps_log) members_->OnLogCleared();
    compacted_ = base;  // this write already cuts the log
    ++installs_due_;
  }
  sizes_.Append(persist.entries);
  if (core_->role() == raft::Role::kLeader) leases_.OnAppended(persist.entries);
  members_->OnAppended(persist.entries);
  if (!installing_ && !persist.snapshot.has_value()) return writer_->Write(std::move(persist));
  held_persists_.push_back(std::move(persist));
  if (!installing_) BeginInstall();
}

void Node::SendCoreMessage(raft::Message message) {
  const NodeId to = message.to;
  const uint64_t wall_ms = raft::IsUrgent(message) ? environment_.clock->WallMs() : 0;
  const bool is_unwatched = wall_ms != 0 && hub().watcher_count() <= options_.pacing.watchers_max;
  std::vector<raft::Position> voided;
  if (CarriesVoided(message)) voided = voided_.list();
  PeerMessage wrapped = CoreMessage{.message = std::move(message),
                                    .wall_ms = wall_ms,
                                    .is_unwatched = is_unwatched,
                                    .version_max = wall_ms != 0 ? options_.release.version_max : 0,
                                    .voided = std::move(voided)};
  const Lane lane = LaneOf(wrapped);
  environment_.transport->Send(to, lane, std::move(wrapped));
}

// Returns false if the member must stop.
bool Node::AdoptVoided(const CoreMessage& message) {
  const Term term = message.message.term;
  if (!CarriesVoided(message.message) || term < core_->term()) return true;
  const Result<bool> has_changed =
      voided_.Follow(term, message.voided, core_->log(), core_->commit());
  if (!has_changed.ok()) {
    OnFailed(has_changed.status());
    return false;
  }
  if (*has_changed) SaveVoided();
  return true;
}

void Node::SaveVoided() {
  writer_->Require([this, list = voided_.list()]() -> Status {
    MemberRecord record = files_->record();
    const std::vector<raft::Position> before = std::exchange(record.voided, list);
    KEEL_RETURN_IF_ERROR(files_->Save(record));
    for (const raft::Position& entry : list) {
      if (!environment_.on_voided || std::ranges::find(before, entry) != before.end()) continue;
      Post([this, entry] { environment_.on_voided(entry); });
    }
    return {};
  });
}

void Node::SendMessages() {
  if (core_->role() == raft::Role::kLeader) pacer_.OnStep(*core_);
  for (raft::Message& message : out_.send_now) pacer_.Send(std::move(message));
  if (KEEL_MUTANT(kSendsBeforeSync3)) {
    for (raft::Message& message : out_.send_after_persist) SendCoreMessage(std::move(message));
    return;
  }
  if (out_.send_after_persist.empty()) return;
  deferred_messages_.push_back({out_.after, std::move(out_.send_after_persist)});
}

void Node::OnPersisted(raft::PersistId id) {
  if (shutdown_.is_closed()) return;
  while (!deferred_messages_.empty() && deferred_messages_.front().after <= id) {
    // These messages need only the writes up to `after`. Report that write first, because a later
    // one of the same group may already have cut the log.
    if (environment_.on_persisted)
      environment_.on_persisted(*core_, deferred_messages_.front().after);
    for (raft::Message& message : deferred_messages_.front().messages) {
      SendCoreMessage(std::move(message));
    }
    deferred_messages_.pop_front();
  }
  if (environment_.on_persisted) environment_.on_persisted(*core_, id);
  Feed(raft::PersistDone{id});
}

void Node::FinishReads() {
  if (!out_.reads_ready.empty()) {
    const uint64_t now_ms = NowMs();
    for (const raft::ReadReady& ready : out_.reads_ready) reads_.OnReady(ready, now_ms);
    reads_.OnApplied(view(), now_ms);
  }
  bool must_retry = false;
  for (const raft::ReadRefused& refused : out_.reads_refused) {
    must_retry |= reads_.OnRefused(refused, NowMs());
  }
  if (must_retry) {
    // Retry after a delay: without a leader, an immediate retry would only loop.
    environment_.roles.node->PostAfter(kPeriodicTasksEveryMs * 1000, [this] { RetryReads(); });
  }
}

void Node::RetryReads() {
  std::vector<raft::ReadId> ids = reads_.RetryRefused();
  if (!ids.empty()) Feed(raft::ReadRequest{std::move(ids)});
}

void Node::StartFetches() {
  for (const raft::EntriesWanted& wanted : out_.entries_wanted) {
    writer_->Read({.first = wanted.first, .size_bytes_max = wanted.size_bytes_max},
                  [this, wanted](std::vector<raft::Entry> entries) {
                    Feed(raft::EntriesFetched{
                        .peer = wanted.peer, .first = wanted.first, .entries = std::move(entries)});
                  });
  }
  for (const raft::SnapshotWanted& wanted : out_.snapshots_wanted) WantSnapshot(wanted);
  BeginSnapshots();
}

void Node::OnApplied(AppliedBatch batch) {
  Feed(raft::Applied{batch.through});
  const uint64_t now_ms = NowMs();
  NoteTimes(&batch, now_ms);
  leases_.OnApplied(std::move(batch.leases));
  for (AppliedBatch::Own& own : batch.own) {
    pending_.OnApplied(own.sequence, std::move(own.applied));
  }
  pending_.OnAppliedThrough({batch.through, batch.term});
  if (reads_.size() > 0) reads_.OnApplied(view(), now_ms);
  if (!batch.chain.empty()) BroadcastChainHashes(std::move(batch.chain));
  ClearAlarmsOfRemoved(batch.alarms);
  if (batch.members_changed) {
    apply_.Run([this](const StateMachine& machine) {
      environment_.roles.node->Post(
          [this, config = machine.membership(), known = machine.store().state().applied] {
            members_->Update(config, known);
            PublishStatus();
          });
    });
  }
}

// Records when each entry was committed and applied.
void Node::NoteTimes(AppliedBatch* batch, uint64_t now_ms) {
  apply_times_.Add(batch->took_us);
  if (options_.slow_apply_ms != 0 && batch->took_us >= 1'000 * options_.slow_apply_ms) {
    ++slow_applies_;
    if (environment_.on_slow_apply) environment_.on_slow_apply(*batch);
  }
  const auto pass = [this](Index index) {
    while (!commits_.empty() && commits_.front().through < index) commits_.pop_front();
  };
  for (AppliedBatch::Own& own : batch->own) {
    pass(own.applied.index);
    own.applied.times.committed_ms = commits_.empty() ? now_ms : commits_.front().at_ms;
    own.applied.times.applied_ms = now_ms;
  }
  pass(batch->through + 1);
}

void Node::OnFailed(const Status& status) {
  if (shutdown_.is_closed()) return;
  // After a disk failure, the node must not promise anything any more (cockroach 37102).
  FinishStop();
  if (environment_.on_failed) environment_.on_failed(status);
}

// When the leader changes, settle every proposal and change that was sent to the old one.
void Node::UpdateLeadership() {
  const bool leads = core_->role() == raft::Role::kLeader;
  const NodeId leader = leads ? core_->id() : core_->leader();
  if (leader == leader_ && core_->term() == term_ && leads == leading_) return;
  if (!leader_.IsNone()) {
    pending_.OnLeaderLost(leader_, UnknownReason::kLeaderChanged, NowMs());
    members_->OnLeaderLost(leader_, UnknownReason::kLeaderChanged);
  }
  leases_.SetTerm(leads ? core_->term() : Term());
  pacer_.Reset();
  if (!leads) {
    sender_.Clear();
    snapshots_wanted_.clear();
  }
  if (leading_ && !leads) shutdown_.OnLeadershipLost(NowMs());
  leader_ = leader;
  term_ = core_->term();
  leading_ = leads;
  proposals_wait_until_ms_ = 0;
  lease_requests_.SetLeader(leader_);
  if (!leader_.IsNone()) RetryReads();
  if (pending_.HasHeld()) ScheduleStep();
}

void Node::ScheduleTick() {
  if (shutdown_.is_closed()) return;
  const raft::Instant wake = out_.wake_at;
  // An earlier timer is good enough: its tick does nothing and sets the timer again.
  if (!wake_timer_.IsNone() && wake_at_ <= wake) return;
  if (!wake_timer_.IsNone()) environment_.roles.node->Cancel(wake_timer_);
  wake_at_ = wake;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  const uint64_t wake_us = wake.value() * 1000;
  wake_timer_ = environment_.roles.node->PostAfter(wake_us > now_us ? wake_us - now_us : 0, [this] {
    wake_timer_ = TimerId();
    Feed(raft::Tick{});
  });
}

void Node::SchedulePeriodicTasks() {
  if (shutdown_.is_closed()) return;
  environment_.roles.node->PostAfter(kPeriodicTasksEveryMs * 1000, [this] {
    if (shutdown_.is_closed()) return;
    RunPeriodicTasks();
    SchedulePeriodicTasks();
  });
}

void Node::RunPeriodicTasks() {
  const uint64_t now_ms = NowMs();
  pending_.Settle(now_ms);
  reads_.Expire(now_ms);
  CatchUp();
  members_->Settle();
  sender_.RunPeriodicTasks();
  receiver_.RunPeriodicTasks({.now_ms = now_ms,
                              .leader = leader_,
                              .applied = core_->state_lost() ? Index() : core_->applied()});
  lease_requests_.RunPeriodicTasks(now_ms);
  compaction_.Advance(&apply_.machine());
  maintenance_.Advance(&apply_.machine());
  maintenance_.FlushWhenIdle(&apply_.machine(), core_->log().last().index);
  RequestDamagedValues();
  time_offset_ms_.store(StampMs() - environment_.clock->MonotonicMs(), std::memory_order_relaxed);
  if (pending_.HasHeld() && now_ms >= proposals_wait_until_ms_) ScheduleStep();
  if (now_ms >= log_compaction_requested_ms_ + options_.retention_every_ms) {
    log_compaction_requested_ms_ = now_ms;
    RequestLogCompaction();
  }
  MaybeFinishStop();
}

// Returns the index up to which the log can be deleted: what is durable in the state and no member
// or archive needs.
Index Node::RetentionTarget() const {
  Index target =
      std::min(apply_.machine().durable(), sizes_.LowestKeeping(options_.log_kept_bytes_min));
  // All members keep these entries, because the next leader continues the archive.
  if (const uint64_t hold = options_.archive_hold_bytes_max; hold != 0) {
    target = std::min(target, std::max(apply_.machine().archived(), sizes_.LowestKeeping(hold)));
  }
  if (!leading_) return target;
  if (const Index pinned = sender_.Pinned(); !pinned.IsNone()) target = std::min(target, pinned);
  const Index lowest = sizes_.LowestKeeping(options_.log_kept_bytes_max);
  for (const raft::Progress& peer : core_->peers()) {
    target = std::min(target, std::max(peer.match, lowest));
  }
  return target;
}

void Node::RequestLogCompaction() {
  const Index durable = apply_.machine().durable();
  // Sync an idle state too, so that a restart finds it complete and the log can be deleted.
  if (durable < core_->applied() && durable == durable_seen_) {
    apply_.Sync();
  }
  durable_seen_ = durable;
  sender_.FreeStalled(sizes_.LowestKeeping(options_.log_kept_bytes_max));
  const Index target = RetentionTarget();
  if (target > core_->log().base().index) Feed(raft::Compact{target});
}

// Deletes on disk what the core has dropped from the log, after saving the config that is valid at
// the new base.
void Node::CompactLog() {
  const raft::Position base = core_->log().base();
  if (base.index <= compacted_) return;
  compacted_ = base.index;
  sizes_.CompactTo(base.index);
  SaveConfig(base, core_->configs().At(base.index)->Encode(members_->membership()->Encode()),
             [this, base] {
               if (!shutdown_.is_closed()) writer_->Compact(base);
             });
}

void Node::PublishStatus() {
  std::shared_ptr<const raft::Config> config = core_->configs().At(core_->log().last().index);
  const std::lock_guard lock(status_mutex_);
  if (status_.leader != leader_ || status_.config != config ||
      status_.membership != members_->membership()) {
    ++status_changes_;
  }
  if (status_.term != core_->term()) published_term_ = core_->term();
  status_.id = core_->id();
  status_.cluster_id = cluster_id_;
  status_.role = core_->role();
  status_.health = core_->health();
  status_.leader = leader_;
  status_.term = core_->term();
  status_.last = core_->log().last().index;
  status_.commit = core_->commit();
  status_.applied = core_->applied();
  status_.log_base = core_->log().base().index;
  status_.archived = apply_.machine().archived();
  status_.log_bytes = log_bytes_;
  status_.config = std::move(config);
  status_.committed_config = core_->configs().At(core_->commit());
  status_.membership = members_->membership();
}

}  // namespace keel::node
