// One member of the cluster: the Raft core, and everything that carries out the core's output.
//
// The node role owns the core. All inputs that have arrived since the last step go into the next
// one. The node then carries out the output in the order that raft/io.h demands: disk writes go to
// the WAL role, messages to the transport, committed entries to the apply role, and every proposal,
// read and membership change gets exactly one outcome. Nothing in this class blocks, reads a socket
// or starts a thread.
//
// Threads: the methods below "any thread" may be called from any thread. Callbacks run on the node
// role unless their comment says otherwise, and must not block it. To shut down, call Stop(), wait
// for its callback, end the roles, and then destroy the node. A node that has failed calls
// on_failed once; the process should then end.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/histogram.h"
#include "kv/mvcc/alarms.h"
#include "kv/mvcc/command.h"
#include "raft/raft.h"
#include "server/node/append_pacer.h"
#include "server/node/apply_loop.h"
#include "server/node/batch_sizes.h"
#include "server/node/cluster_clock.h"
#include "server/node/command_gate.h"
#include "server/node/compaction.h"
#include "server/node/corruption_checker.h"
#include "server/node/defragmentation.h"
#include "server/node/engine_storage.h"
#include "server/node/lease_manager.h"
#include "server/node/lease_request_tracker.h"
#include "server/node/linearizable_reads.h"
#include "server/node/log_sizes.h"
#include "server/node/maintenance.h"
#include "server/node/member_files.h"
#include "server/node/membership_manager.h"
#include "server/node/options.h"
#include "server/node/pending_proposals.h"
#include "server/node/shutdown.h"
#include "server/node/snapshot_receiver.h"
#include "server/node/snapshot_sender.h"
#include "server/node/transport.h"
#include "server/node/voided_entries.h"
#include "server/node/wal_writer.h"
#include "server/node/write_fence.h"

namespace keel::node {

struct NodeStatus {
  NodeId id;
  uint64_t cluster_id = 0;
  raft::Role role = raft::Role::kFollower;
  raft::Health health = raft::Health::kWhole;
  NodeId leader;
  Term term;
  Index last;
  Index commit;
  Index applied;
  Index log_base;  // the log contains the entries after this one
  Index archived;  // the archive contains the log up to here
  uint64_t log_bytes = 0;
  std::shared_ptr<const raft::Config> config;  // the newest in the log
  std::shared_ptr<const raft::Config> committed_config;
  std::shared_ptr<const Membership> membership;
};

class Node final : public TransportSink {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Roles roles;
    FileSystem* files = nullptr;
    EngineStorage* states = nullptr;
    Transport* transport = nullptr;
    std::shared_ptr<ApplyMarker> apply_marker;  // may be null
    // Open() calls this before it changes the log. May be null.
    std::function<void(const wal::RecoveryReport&)> on_log_read;
    // Called on the node role when an entry has become void and that is durable. May be null.
    std::function<void(const raft::Position&)> on_voided;
    // Called on the node role. The member cannot continue until it is restarted.
    std::function<void(Status)> on_failed;
    // Called on the node role. The cluster has removed this member, or another member must be
    // replaced.
    std::function<void(const raft::Notice&)> on_notice;
    // Called on the node role, at the start and after each change, with the committed config and
    // the addresses of all members in the log, whether their entries are committed or not.
    std::function<void(std::shared_ptr<const Membership>, std::shared_ptr<const raft::Config>)>
        on_members;
    // Called on the node role when a batch of entries took NodeOptions::slow_apply_ms or longer.
    // May be null.
    std::function<void(const AppliedBatch&)> on_slow_apply;
    // Called on the node role when reads have found damaged values, and when one is repaired. Both
    // may be null.
    std::function<void(const std::vector<ValueName>&)> on_value_damaged;
    std::function<void(const ValueName&)> on_value_repaired;
    raft::TraceSink* trace_sink = nullptr;
    // Called on the node role, for observers: with the inputs before each step, with the
    // output after it, and with the id of the newest durable write, before messages that waited for
    // it are sent. Each may be null.
    std::function<void(const raft::Raft&, std::span<const raft::Input>)> on_inputs;
    std::function<void(const raft::Raft&, const raft::Output&)> on_step;
    std::function<void(const raft::Raft&, raft::PersistId)> on_persisted;
  };

  // Restores the node from its files. Blocks the calling thread. The member's phase must be kMember
  // or kForced.
  [[nodiscard]] static Result<std::unique_ptr<Node>> Open(NodeOptions options,
                                                          Environment environment,
                                                          std::unique_ptr<MemberFiles> files);
  ~Node() override = default;

  // ---- any thread ----
  void Start();

  struct Request {
    std::string command;  // an encoded kv::Command
    // True for a request that frees space, or that must not wait for requests that need space. The
    // limits on pending proposals are 50% higher for it.
    bool essential = false;
    Term leader_term;  // if set, the request is dropped unless this node leads in this term
    WriteCheck check;
  };
  void Propose(Request request, ProposalDone done);
  // Returns a view that contains every write that any member acknowledged before the call.
  void Read(ReadDone done);
  // Submits many proposals and reads at once, which wakes the node role only once. It may wait
  // until the caller's task has ended (Executor::Defer).
  struct RequestBatch {
    std::vector<PendingProposals::Proposal> proposals;
    std::vector<ReadDone> reads;
  };
  void Submit(RequestBatch batch);
  // Runs `task` on the node role. If a callback calls this, the task follows all outcomes that are
  // reported together with that one.
  void Post(Task task) { environment_.roles.node->Post(std::move(task)); }
  // May be called on any member: a follower forwards the change to the leader, once. If another
  // change is still running, this one is refused; retry it later.
  void ChangeMembers(MemberChange change, ProposalDone done);
  // Transfers the leadership to `target` or, if it is none, to the best follower. Calls `done` when
  // the transfer has started or has been refused.
  void TransferLeadership(NodeId target, OnceCallback<raft::TransferOutcome> done);
  // Transfers the leadership if this node has it, waits for running requests, ends the remaining
  // ones, and makes everything durable. All of this takes at most options.stop_timeout_ms.
  void Stop(OnceCallback<Status> done);

  [[nodiscard]] NodeStatus status() const;
  // Parts of status() that need no lock.
  [[nodiscard]] NodeId id() const { return options_.raft.id; }
  [[nodiscard]] uint64_t cluster_id() const { return cluster_id_; }
  [[nodiscard]] Term term() const { return published_term_.load(std::memory_order_relaxed); }
  // Grows when the leader, the config or the membership in status() has changed.
  [[nodiscard]] uint64_t status_changes() const { return status_changes_.load(); }
  [[nodiscard]] const Release& release() const { return options_.release; }
  // Returns whether view() has everything that this member may ever have shown to a client. A crash
  // loses the newest part of the state, and a new member has none. Such a member must first apply
  // what a leader has confirmed as committed. Once true, the result stays true.
  [[nodiscard]] bool holds_state() const { return has_kept_state_ || reads_.has_succeeded(); }
  // The newest state on this node, which may be older than that of other members. Clients must not
  // see it before holds_state() is true.
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const { return apply_.machine().view(); }
  [[nodiscard]] kv::WatchHub& hub() { return apply_.machine().hub(); }
  [[nodiscard]] const kv::OperationCounts& operations() const { return apply_.machine().counts(); }
  // The time that a leader would stamp on entries now, as this node knows it.
  [[nodiscard]] uint64_t TimeMs() const {
    return environment_.clock->MonotonicMs() + time_offset_ms_.load(std::memory_order_relaxed);
  }
  // The approximate size of the state on this member's disk.
  [[nodiscard]] uint64_t StateBytes() const { return apply_.machine().SizeBytes(); }
  // Renews a lease, or returns its remaining time, by the leader's clock. Any lease that was
  // granted before the call is found.
  void RenewLease(kv::LeaseId id, LeaseQueryDone done);
  void LeaseRemaining(kv::LeaseId id, LeaseQueryDone done);
  // Reads entries of the log from `first` on: at least one, and more up to the size limit. Those
  // that have been applied are committed, and voided ones are replaced. The result is empty if the
  // log no longer has the entry, or does not have it yet. The callback runs on the node role.
  struct LogPiece {
    Index first;
    size_t size_bytes_max = 0;
  };
  void ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done);
  // Calls `done` once this member has deleted all versions that are compacted by now.
  void AwaitCompaction(OnceCallback<Status> done);
  // Waits like AwaitCompaction, then rewrites the state to free the disk space. The work runs on
  // `executor`, in tasks that block it for about a second each. All calls must pass the same
  // executor.
  void Defragment(Executor* executor, OnceCallback<Status> done);
  // Runs `task` on the apply role. Leases, sessions, users and alarms can be read only there.
  void RunOnApply(OnceCallback<const StateMachine&> task) { apply_.Run(std::move(task)); }

  // ---- TransportSink: any thread ----
  void OnPeerMessage(NodeId from, PeerMessage message) override;
  void OnPeerLost(const Loss& loss) override;

  // ---- node role: for tests and status pages ----
  [[nodiscard]] const raft::Raft& core() const { return *core_; }
  [[nodiscard]] Index KnownCommit() const { return members_->KnownCommit(); }
  [[nodiscard]] const PendingProposals& pending() const { return pending_; }
  [[nodiscard]] const LinearizableReads& reads() const { return reads_; }
  [[nodiscard]] const SnapshotSender& sender() const { return sender_; }
  [[nodiscard]] const ClusterClock& cluster_clock() const { return cluster_clock_; }
  // True while a snapshot from another member replaces this member's state.
  [[nodiscard]] bool is_installing() const { return installing_; }
  // Number of batches that took NodeOptions::slow_apply_ms or longer.
  [[nodiscard]] uint64_t slow_applies() const { return slow_applies_; }
  // How long the batches took. Any thread may read it.
  [[nodiscard]] const Histogram& apply_times() const { return apply_times_; }

 private:
  struct Batch {  // the proposals that the core got in one event
    NodeId from;  // this node, or the one that forwarded them
    raft::BootId boot;
    std::vector<uint64_t> sequences;
  };
  struct ForwardSeen {
    raft::BootId boot;
    uint64_t sequence = 0;
  };

  // ---- node_open.cc ----
  struct Opened;
  Node(NodeOptions options, Environment environment, std::unique_ptr<MemberFiles> files);
  [[nodiscard]] Status ReadLogFiles(Opened* opened, const wal::Position& state);
  [[nodiscard]] Status CheckLog(Opened* opened);
  [[nodiscard]] Status OpenState();
  [[nodiscard]] Status BeginLog(Opened* opened, std::optional<wal::Position> reset_to);
  [[nodiscard]] Status OpenCore(Opened opened);
  [[nodiscard]] Status OpenVoided(const Opened& opened, const raft::InitialState& restored);
  [[nodiscard]] Status ForceNewCluster(Opened* opened, const ConfigAndMembers& at_base);
  [[nodiscard]] Status CheckForceNewCluster(const Opened& opened,
                                            const raft::InitialState& restored) const;
  [[nodiscard]] Membership OnlySelf(const std::map<Index, raft::Entry>& configs,
                                    const ConfigAndMembers& at_base) const;
  [[nodiscard]] WalWriter::Options WriterOptions();
  [[nodiscard]] MembershipManager::Options MembershipOptions();
  [[nodiscard]] ApplyLoop::Options ApplyOptions();

  // ---- node_step.cc: steps of the core, and their output ----
  [[nodiscard]] uint64_t NowMs() const;
  void TakeRead(ReadDone done, ReadWait wait = ReadWait::kForState);
  void CatchUp();
  void OnFirstWatcher();  // any thread
  void Feed(raft::Event event);
  void ScheduleStep();
  void Step();
  void HandleOutput();
  void WritePersist();
  void SendCoreMessage(raft::Message message);
  [[nodiscard]] bool AdoptVoided(const CoreMessage& message);
  void SaveVoided();
  void SendMessages();
  void FinishReads();
  void RetryReads();
  void StartFetches();
  void UpdateLeadership();
  void ScheduleTick();
  void OnPersisted(raft::PersistId id);
  void OnApplied(AppliedBatch batch);
  void NoteTimes(AppliedBatch* batch, uint64_t now_ms);
  void OnFailed(const Status& status);
  void PublishStatus();
  void RunPeriodicTasks();
  void SchedulePeriodicTasks();
  void RequestLogCompaction();
  void CompactLog();
  [[nodiscard]] Index RetentionTarget() const;

  // ---- node_proposals.cc ----
  void TakeProposals(std::span<PendingProposals::Proposal> proposals);
  void SubmitProposals();
  [[nodiscard]] bool IsReplicating() const { return core_->commit() < core_->log().last().index; }
  [[nodiscard]] bool IsPipelining() const { return pacer_.uncommitted_batches() > 1; }
  [[nodiscard]] bool IsBatching() const;
  [[nodiscard]] uint64_t BatchDueUs() const;
  void ContinueBatching();
  void FlushBatch();
  [[nodiscard]] uint64_t StampMs() const;
  [[nodiscard]] Rejection Admit(const Payload& command, const WriteCheck& check);
  void ProposeLocally();
  void ForwardTo(NodeId leader);
  void OnForward(NodeId from, const Forward& forward);
  void RefuseForward(NodeId from, const Forward& forward);
  void OnForwardReply(NodeId from, const ForwardReply& reply);
  void OnProposalResult(const raft::ProposalResult& result);

  // ---- node_leases.cc ----
  [[nodiscard]] LeaseManager::Options LeaseOptions();
  void ConfirmLeader(LeaseManager::Confirmed done);
  void OnLeaseRequest(NodeId from, const LeaseRequest& request);
  void ReplyToLeaseRequest(const LeaseRequest& request, LeaseQueryDone done);
  void SendLeaseRequest(NodeId leader, const LeaseRequest& request);

  // ---- node_corruption.cc ----
  void BroadcastChainHashes(std::vector<kv::ChainHash> hashes);
  void OnChainHashes(NodeId member, const ChainHashes& reply);
  void RaiseCorrupt();
  void ClearAlarmsOfRemoved(const kv::Alarms::Raised& raised);
  void ProposeAlarm(const kv::AlarmOp& alarm, bool* is_proposed);

  // ---- node_values.cc ----
  void RequestDamagedValues();
  void OnValueRequest(NodeId from, ValueRequest request);
  void OnValueReply(ValueReply reply);

  // ---- node_snapshots.cc ----
  [[nodiscard]] SnapshotSender::Options SenderOptions();
  [[nodiscard]] SnapshotReceiver::Options ReceiverOptions();
  void WantSnapshot(const raft::SnapshotWanted& wanted);
  void BeginSnapshots();
  [[nodiscard]] bool MayPassToCore(const raft::Message& message);
  void BeginInstall();
  void Install();
  void FinishInstall(const std::string& membership);
  struct ConfigSave {
    raft::Position base;
    std::string config;
    std::vector<OnceCallback<>> then;
  };
  void SaveConfig(const raft::Position& base, std::string config, OnceCallback<> then);
  void BeginSave();
  void TrySave(std::shared_ptr<ConfigSave> save);
  void OnSaved(ConfigSave* save, const Status& status);
  void EndInstall();
  void RemoveOldStateLater();

  // ---- node.cc: shutdown ----
  void BeginStop(OnceCallback<Status> done);
  void MaybeFinishStop();
  void FinishStop();
  void MarkCleanStop();

  const NodeOptions options_;
  const Environment environment_;
  const std::unique_ptr<MemberFiles> files_;  // belongs to the WAL role once the node is open
  uint64_t cluster_id_;                       // constant once the node is open
  const raft::BootId boot_;
  bool has_kept_state_ = false;  // constant once the node is open
  std::unique_ptr<raft::Raft> core_;
  std::unique_ptr<MembershipManager> members_;
  LogPlaces places_;
  std::unique_ptr<WalWriter> writer_;
  ApplyLoop apply_;
  VoidedEntries voided_;
  Defragmentation defragmentation_{
      [this](std::string* from) { return apply_.machine().Defragment(from); }};
  CompactionLoop compaction_;
  MaintenanceLoop maintenance_;
  PendingProposals pending_;
  CommandGate gate_;
  WriteFence fence_;
  AppendPacer pacer_{{.executor = environment_.roles.node,
                      .clock = environment_.clock,
                      .pacing = options_.pacing,
                      .send = [this](raft::Message next) { SendCoreMessage(std::move(next)); }}};
  LinearizableReads reads_;
  SnapshotSender sender_;
  SnapshotReceiver receiver_;
  std::map<NodeId, std::shared_ptr<const kv::ReadView>> snapshots_wanted_;
  LogSizes sizes_;

  // The current step.
  std::vector<raft::Input> inputs_;
  std::vector<raft::Input> stepping_;
  raft::Output out_;
  bool step_scheduled_ = false;
  TimerId wake_timer_;
  raft::Instant wake_at_;

  // Messages that wait until a write is durable.
  struct DeferredMessages {
    raft::PersistId after;
    std::vector<raft::Message> messages;
  };
  std::deque<DeferredMessages> deferred_messages_;
  std::deque<raft::Persist> held_persists_;  // writes that wait until a snapshot is installed
  bool installing_ = false;
  // Snapshots that the core has accepted and the receiver has not installed yet.
  size_t installs_due_ = 0;

  // Entries that are committed but not applied, grouped by the step that committed them.
  struct Commit {
    Index through;
    uint64_t at_ms = 0;
  };
  std::deque<Commit> commits_;
  uint64_t slow_applies_ = 0;
  Histogram apply_times_;

  // The leader and the term after the last step.
  NodeId leader_;
  Term term_;
  bool leading_ = false;

  // Running proposals.
  std::map<uint64_t, Batch> batches_;
  uint64_t next_batch_ = 1;
  uint64_t proposals_wait_until_ms_ = 0;    // during a leadership transfer no proposals are sent
  std::optional<uint64_t> batch_began_us_;  // none: no batch is being collected
  TimerId batch_timer_;
  BatchSizes batch_sizes_{options_.proposals_per_batch_max};
  std::map<NodeId, ForwardSeen> forwards_seen_;
  LeaseManager leases_;
  LeaseRequestTracker lease_requests_;
  std::vector<OnceCallback<raft::TransferOutcome>> transfers_;

  ClusterClock cluster_clock_;
  // The cluster's time minus the monotonic clock; updated periodically.
  std::atomic<uint64_t> time_offset_ms_ = 0;

  CorruptionChecker corruption_checker_;
  // Whether this member has proposed such a change and does not know its outcome yet.
  bool corrupt_alarm_proposed_ = false;
  bool alarm_removal_proposed_ = false;

  uint64_t log_compaction_requested_ms_ = 0;
  Index durable_seen_;
  Index compacted_;
  std::string config_saved_;  // the newest one that was passed to SaveConfig
  std::optional<ConfigSave> config_wanted_;
  bool saving_config_ = false;
  uint64_t log_bytes_ = 0;

  Shutdown shutdown_;

  mutable std::mutex status_mutex_;
  NodeStatus status_;  // guarded by status_mutex_
  // Other threads read these for each request, so they do not share a cache line with the status.
  alignas(64) std::atomic<Term> published_term_;
  std::atomic<uint64_t> status_changes_ = 0;
};

}  // namespace keel::node
