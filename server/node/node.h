// One member of the cluster: the Raft core, and everything that carries out the core's output.
//
// All inputs that have arrived since the last step of the core go into the next one. The node then
// passes each part of the output to the object that handles it, in the order that raft/io.h
// demands, and every proposal, read and membership change gets exactly one outcome. The list of
// fields below is a map of these parts; node_open.cc connects them. Nothing in this class blocks,
// reads a socket or starts a thread.
//
// Threads: the methods below "any thread" may be called from any thread. Callbacks run on the node
// role unless their comment says otherwise, and must not block it. To shut down, call Stop(), wait
// for its callback, end the roles, and then destroy the node. A node that has failed calls
// on_failed once; the process should then end.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/histogram.h"
#include "kv/command/command.h"
#include "raft/raft.h"
#include "server/node/apply/apply_loop.h"
#include "server/node/apply/apply_times.h"
#include "server/node/apply/defragmentation.h"
#include "server/node/apply/maintenance.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/cluster_clock.h"
#include "server/node/integrity/corruption_monitor.h"
#include "server/node/integrity/value_repair.h"
#include "server/node/leases/key_expiry.h"
#include "server/node/leases/lease_router.h"
#include "server/node/linearizable_reads.h"
#include "server/node/member_recovery.h"
#include "server/node/members/membership_manager.h"
#include "server/node/messages/proposal.h"
#include "server/node/messages/transport.h"
#include "server/node/options.h"
#include "server/node/outbox.h"
#include "server/node/proposals/proposal_router.h"
#include "server/node/published_status.h"
#include "server/node/shutdown.h"
#include "server/node/snapshots/snapshot_installation.h"
#include "server/node/snapshots/snapshot_sender.h"
#include "server/node/step_queue.h"
#include "server/node/storage/engine_storage.h"
#include "server/node/storage/log_retention.h"
#include "server/node/storage/member_files.h"
#include "server/node/storage/own_disk.h"
#include "server/node/storage/record_writer.h"
#include "server/node/storage/wal_writer.h"

namespace keel::node {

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
    // Open() calls this before it forces a new cluster. An error refuses that. May be null.
    std::function<Status(const ConfigAndMembers&)> check_cluster_is_lost;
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
    // Called on the node role with the damage of the store, and with OK once a new store has
    // replaced it. May be null.
    std::function<void(const Status&)> on_store_damage;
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

  void Propose(Proposal proposal) {
    Post([this, proposal = std::move(proposal)]() mutable { TakeProposals({&proposal, 1}); });
  }
  // Returns a view that contains every write that any member acknowledged before the call.
  void Read(ReadDone done, ReadWait wait = ReadWait::kForState);
  // Submits many proposals and reads at once, which wakes the node role only once.
  struct RequestBatch {
    std::vector<Proposal> proposals;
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

  [[nodiscard]] NodeStatus status() const { return status_.Get(); }
  // Parts of status() that need no lock.
  [[nodiscard]] NodeId id() const { return options_.raft.id; }
  [[nodiscard]] uint64_t cluster_id() const { return status_.cluster_id(); }
  [[nodiscard]] Term term() const { return status_.term(); }
  [[nodiscard]] const ProgramVersion& program_version() const { return options_.program_version; }
  // Returns whether view() has everything that this member may ever have shown to a client. A crash
  // loses the newest part of the state, and a new member has none. Such a member must first apply
  // what a leader has confirmed as committed. The result is also false while damage has made
  // the store unusable, but view() never goes back.
  [[nodiscard]] bool holds_state() const {
    return reads_.holds_state() && installation_.is_store_usable();
  }
  // The newest state on this node, which may be older than that of other members. Clients must not
  // see it before holds_state() is true.
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const { return apply_.machine().view(); }
  [[nodiscard]] kv::WatchHub& hub() { return apply_.machine().hub(); }
  [[nodiscard]] uint64_t predecessor_id() const { return apply_.machine().predecessor_id(); }
  [[nodiscard]] const kv::OperationCounts& operations() const { return apply_.machine().counts(); }
  // The time that a leader would stamp on entries now, as this node knows it.
  [[nodiscard]] uint64_t TimeMs() const {
    return environment_.clock->MonotonicMs() + status_.time_offset_ms();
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
  // For the scrubber; see wal/extent.h. The callback runs on the WAL role.
  void FindLogExtent(Index after, OnceCallback<std::optional<wal::Extent>> done) {
    writer_.FindExtent(after, std::move(done));
  }
  // Drops the entries up to `last` once the state has them durably, as a start does with damage.
  void DropDamagedLog(Index last) {
    Post([this, last] { retention_.OnDamage(last); });
  }
  // Calls `done` once this member has deleted all versions that are compacted by now.
  void AwaitCompaction(OnceCallback<Status> done) {
    Post([this, done = std::move(done)]() mutable {
      maintenance_.AwaitCompaction(std::move(done));
    });
  }
  // Waits like AwaitCompaction, then rewrites the state to free the disk space. The work runs on
  // `executor`, in tasks that block it for about a second each. All calls must pass the same
  // executor.
  void Defragment(Executor* executor, OnceCallback<Status> done);
  // Runs `task` on the apply role. Leases, sessions and users can be read only there.
  void RunOnApply(OnceCallback<const StateMachine&> task) { apply_.Run(std::move(task)); }
  // Calls `done` once the apply role has shown that it does not hang, also in the middle of a long
  // command. It runs on the node role or the apply role.
  void AwaitApplyProgress(Task done) { apply_.AwaitProgress(std::move(done)); }
  // The alarms that were raised after the last applied batch.
  [[nodiscard]] kv::Alarms::Raised alarms() const { return apply_.machine().alarms(); }
  // Sets how much log the disk has room for. The node keeps no more for members and the archive.
  void SetLogRoom(uint64_t size_bytes) {
    Post([this, size_bytes] { retention_.SetRoom(size_bytes); });
  }
  // While this is set, the node leaves the leadership to the members for which it is not.
  void SetDegraded(bool is_degraded) {
    Post([this, is_degraded] {
      disk_.SetOtherwiseDegraded(is_degraded);
      steps_.Add(raft::Degraded{disk_.IsDegraded()});
    });
  }
  // Until the first call, this member's disk sets no limit.
  void ReportDisk(const DiskReport& measured) {
    Post([this, measured] {
      const bool has_changed = measured.is_low != disk_.report().is_low;
      disk_.OnMeasured(measured);
      if (has_changed) steps_.Add(raft::Degraded{disk_.IsDegraded()});
    });
  }

  // ---- TransportSink: any thread ----
  void OnPeerMessage(NodeId from, PeerMessage message) override;
  void OnPeerLost(const Loss& loss) override;

  // ---- node role: for tests and status pages ----
  [[nodiscard]] const raft::Raft& core() const { return core_; }
  [[nodiscard]] Index KnownCommit() const { return members_.KnownCommit(); }
  [[nodiscard]] const PendingProposals& pending() const { return proposals_.pending(); }
  [[nodiscard]] const LinearizableReads& reads() const { return reads_; }
  [[nodiscard]] const SnapshotSender& sender() const { return sender_; }
  [[nodiscard]] const ClusterClock& cluster_clock() const { return cluster_clock_; }
  // True while a snapshot from another member replaces this member's state.
  [[nodiscard]] bool is_installing() const { return installation_.is_running(); }
  // Number of batches that took NodeOptions::slow_apply_ms or longer.
  [[nodiscard]] uint64_t slow_applies() const { return apply_times_.slow_count(); }
  // How long the batches took. Any thread may read it.
  [[nodiscard]] const Histogram& apply_times() const { return apply_times_.histogram(); }

 private:
  // ---- node_open.cc ----
  Node(Environment environment, RecoveredMember member);
  [[nodiscard]] std::function<void(const Status&)> FailureHandler();
  [[nodiscard]] std::function<void(const Status&)> StoreFailureHandler();
  [[nodiscard]] WalWriter::Options WriterOptions();
  [[nodiscard]] ApplyLoop::Options ApplyOptions();
  [[nodiscard]] Outbox::Options OutboxOptions();
  [[nodiscard]] MembershipManager::Options MembershipOptions();
  [[nodiscard]] ProposalRouter::Options ProposalOptions();
  [[nodiscard]] LeaseRouter::Options LeaseOptions();
  [[nodiscard]] KeyExpiry::Options ExpiryOptions();
  [[nodiscard]] SnapshotSender::Options SenderOptions();
  [[nodiscard]] SnapshotInstallation::Options InstallationOptions();

  // ---- inputs ----
  void TakeProposals(std::span<Proposal> proposals);
  void TakeRead(ReadDone done, ReadWait wait = ReadWait::kForState);
  void CatchUp();
  void ConfirmLeader(LeaseManager::Confirmed done);
  void Dispatch(NodeId from, PeerMessage* message);
  void OnCoreMessage(NodeId from, CoreMessage* wrapped);
  void OnPersisted(raft::PersistId id);
  void OnApplied(AppliedBatch batch);

  // ---- a step of the core, and its output ----
  void Step();
  void Persist();
  void Apply();
  void FinishReads();
  void RetryReads();
  void StartFetches();
  void ReportResults();
  void UpdateLeadership();
  void CompactLog();
  void PublishStatus();

  // ---- time ----
  [[nodiscard]] uint64_t NowMs() const { return steps_.NowMs(); }
  [[nodiscard]] kv::TimeStamp MakeTimeStamp();
  void SchedulePeriodicTasks();
  void RunPeriodicTasks();
  void RefuseWaitingRequests();
  void RequestLogCompaction();
  void UpdateAdmission();

  // ---- the end ----
  void OnFailed(const Status& status);
  void MaybeFinishStop();
  void FinishStop();

  const NodeOptions options_;
  const Environment environment_;

  // The core, with its inputs and its output.
  raft::Raft core_;
  StepQueue steps_;
  raft::Output out_;
  struct Leadership {
    NodeId leader;
    Term term;
    bool is_own = false;

    friend bool operator==(const Leadership&, const Leadership&) = default;
  };
  Leadership leadership_;  // as the parts below know it
  Outbox outbox_;

  // The data directory.
  RecordWriter record_;
  LogPlaces places_;
  WalWriter writer_;
  LogRetention retention_;
  OwnDisk disk_;
  VoidedEntries voided_;
  ApplyLoop apply_;
  ApplyTimes apply_times_;
  MaintenanceLoop maintenance_;
  Defragmentation defragmentation_;

  // Requests that wait for their outcome.
  ProposalRouter proposals_;
  LinearizableReads reads_;
  LeaseRouter leases_;
  KeyExpiry expiry_;
  MembershipManager members_;
  std::vector<OnceCallback<raft::TransferOutcome>> transfers_;

  // Work with the other members beside the log.
  SnapshotSender sender_;
  SnapshotInstallation installation_;
  CorruptionMonitor corruption_;
  ValueRepair value_repair_;
  ClusterClock cluster_clock_;

  Shutdown shutdown_;
  PublishedStatus status_;
};

}  // namespace keel::node
