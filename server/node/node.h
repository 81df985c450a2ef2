// One member of the cluster: the Raft core, and everything that carries out the core's output.
//
// All inputs that have arrived since the last step of the core go into the next one. The node then
// passes each part of the output to the object that handles it, in the order that raft/io.h
// demands, and every proposal, read and membership change gets exactly one outcome. MemberStorage
// has the parts that use the disk, and Requests those that wait for an outcome. Nothing in this
// class blocks, reads a socket or starts a thread.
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

#include "base/histogram.h"
#include "kv/command/command.h"
#include "raft/raft.h"
#include "server/node/cluster_clock.h"
#include "server/node/environment.h"
#include "server/node/integrity/corruption_monitor.h"
#include "server/node/member_recovery.h"
#include "server/node/member_storage.h"
#include "server/node/members/membership_manager.h"
#include "server/node/messages/proposal.h"
#include "server/node/messages/transport.h"
#include "server/node/options.h"
#include "server/node/outbox.h"
#include "server/node/published_status.h"
#include "server/node/requests.h"
#include "server/node/shutdown.h"
#include "server/node/step_queue.h"
#include "server/node/storage/member_files.h"

namespace keel::node {

class Node final : public TransportSink {
 public:
  using Environment = NodeEnvironment;

  // Restores the node from its files. Blocks the calling thread. The member's phase must be kMember
  // or kForced.
  [[nodiscard]] static Result<std::unique_ptr<Node>> Open(NodeOptions options,
                                                          Environment environment,
                                                          std::unique_ptr<MemberFiles> files);
  ~Node() override = default;

  // ---- any thread ----
  void Start();

  void Propose(Proposal proposal) { requests_.Propose(std::move(proposal)); }
  // Returns a view that contains every write that any member acknowledged before the call.
  void Read(ReadDone done, ReadWait wait = ReadWait::kForState) {
    requests_.Read(std::move(done), wait);
  }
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
  [[nodiscard]] bool holds_state() const { return requests_.holds_state(); }
  // The newest state on this node, which may be older than that of other members. Clients must not
  // see it before holds_state() is true.
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const { return storage_.view(); }
  [[nodiscard]] kv::WatchHub& hub() { return storage_.apply().machine().hub(); }
  [[nodiscard]] uint64_t predecessor_id() const { return storage_.machine().predecessor_id(); }
  [[nodiscard]] const kv::OperationCounts& operations() const {
    return storage_.machine().counts();
  }
  // The time that a leader would stamp on entries now, as this node knows it.
  [[nodiscard]] uint64_t TimeMs() const {
    return environment_.clock->MonotonicMs() + status_.time_offset_ms();
  }
  // The approximate size of the state on this member's disk.
  [[nodiscard]] uint64_t StateBytes() const { return storage_.machine().SizeBytes(); }
  // Renews a lease, or returns its remaining time, by the leader's clock. Any lease that was
  // granted before the call is found.
  void RenewLease(kv::LeaseId id, LeaseQueryDone done);
  void LeaseRemaining(kv::LeaseId id, LeaseQueryDone done);
  // Reads entries of the log from `first` on: at least one, and more up to the size limit. Those
  // that have been applied are committed, and voided ones are replaced. The result is empty if the
  // log no longer has the entry, or does not have it yet. The callback runs on the node role.
  void ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done) {
    storage_.ReadLog(piece, std::move(done));
  }
  // For the scrubber; see wal/extent.h. The callback runs on the WAL role.
  void FindLogExtent(Index after, OnceCallback<std::optional<wal::Extent>> done) {
    storage_.log().FindExtent(after, std::move(done));
  }
  // Drops the entries up to `last` once the state has them durably, as a start does with damage.
  void DropDamagedLog(Index last) {
    Post([this, last] { storage_.retention().DropEarly(last); });
  }
  // Calls `done` once this member has deleted all versions that are compacted by now.
  void AwaitCompaction(OnceCallback<Status> done) { storage_.AwaitCompaction(std::move(done)); }
  // Waits like AwaitCompaction, then rewrites the state to free the disk space. The work runs on
  // `executor`, in tasks that block it for about a second each. All calls must pass the same
  // executor.
  void Defragment(Executor* executor, OnceCallback<Status> done) {
    storage_.Defragment(executor, std::move(done));
  }
  // See Purge::Request.
  void RequestPurge(Index index, OnceCallback<PurgeProgress> done) {
    Post([this, index, done = std::move(done)]() mutable {
      std::move(done)(storage_.purge().Request(index));
    });
  }
  // Runs `task` on the apply role. Leases, sessions and users can be read only there.
  void RunOnApply(OnceCallback<const StateMachine&> task) { storage_.apply().Run(std::move(task)); }
  // Calls `done` once the apply role has shown that it does not hang, also in the middle of a long
  // command. It runs on the node role or the apply role.
  void AwaitApplyProgress(Task done) { storage_.apply().AwaitProgress(std::move(done)); }
  // The alarms that were raised after the last applied batch.
  [[nodiscard]] kv::Alarms::Raised alarms() const { return storage_.machine().alarms(); }
  // Sets how much log the disk has room for. The node keeps no more for members and the archive.
  void SetLogRoom(uint64_t size_bytes) {
    Post([this, size_bytes] { storage_.retention().SetRoom(size_bytes); });
  }
  // While this is set, the node leaves the leadership to the members for which it is not.
  void SetDegraded(bool is_degraded) {
    Post([this, is_degraded] {
      storage_.disk().SetOtherwiseDegraded(is_degraded);
      steps_.Add(raft::Degraded{storage_.disk().IsDegraded()});
    });
  }
  // Until the first call, this member's disk sets no limit.
  void ReportDisk(const DiskReport& measured) {
    Post([this, measured] {
      const bool has_changed = measured.is_low != storage_.disk().report().is_low;
      storage_.disk().OnMeasured(measured);
      if (has_changed) steps_.Add(raft::Degraded{storage_.disk().IsDegraded()});
    });
  }

  // ---- TransportSink: any thread ----
  void OnPeerMessage(NodeId from, PeerMessage message) override;
  void OnPeerLost(const Loss& loss) override;

  // ---- node role: for tests and status pages ----
  [[nodiscard]] const raft::Raft& core() const { return core_; }
  [[nodiscard]] Index KnownCommit() const { return members_.KnownCommit(); }
  [[nodiscard]] const PendingProposals& pending() const { return requests_.pending(); }
  [[nodiscard]] const LinearizableReads& reads() const { return requests_.reads(); }
  [[nodiscard]] const SnapshotSender& sender() const { return storage_.sender(); }
  [[nodiscard]] const ClusterClock& cluster_clock() const { return cluster_clock_; }
  // True while a snapshot from another member replaces this member's state.
  [[nodiscard]] bool is_installing() const { return storage_.installation().is_running(); }
  // Number of batches that took NodeOptions::slow_apply_ms or longer.
  [[nodiscard]] uint64_t slow_applies() const { return storage_.apply_times().slow_count(); }
  // How long the batches took. Any thread may read it.
  [[nodiscard]] const Histogram& apply_times() const { return storage_.apply_times().histogram(); }

  // ---- any role: for tests ----
  // Checks the parts that belong to the calling role, and aborts if their fields contradict each
  // other. Call it between two tasks.
  void CheckInvariants() const;

 private:
  Node(Environment environment, RecoveredMember member);
  [[nodiscard]] MemberStorage::Links StorageLinks();
  [[nodiscard]] Outbox::Options OutboxOptions();
  [[nodiscard]] MembershipManager::Options MembershipOptions();

  // ---- inputs ----
  void Dispatch(NodeId from, PeerMessage* message);
  void OnCoreMessage(NodeId from, CoreMessage* wrapped);
  void OnPersisted(raft::PersistId id);
  void OnApplied(AppliedBatch batch);

  // ---- a step of the core, and its output ----
  void Step();
  void Persist();
  void ReportResults();
  void UpdateLeadership();
  void PublishStatus();

  // ---- time ----
  [[nodiscard]] uint64_t NowMs() const { return steps_.NowMs(); }
  [[nodiscard]] kv::TimeStamp MakeTimeStamp();
  void SchedulePeriodicTasks();
  void RunPeriodicTasks();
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
  Leadership leadership_;  // as the parts below know it

  MemberStorage storage_;
  Requests requests_;
  Outbox outbox_;
  MembershipManager members_;
  std::vector<OnceCallback<raft::TransferOutcome>> transfers_;
  CorruptionMonitor corruption_;
  ClusterClock cluster_clock_;

  Shutdown shutdown_;
  PublishedStatus status_;
};

}  // namespace keel::node
