// The consensus core of one member: a pure state machine. Events go in, one update comes out.
//
// The core does no I/O, reads no clock, starts no thread and draws random numbers only from its
// seed: the same options, initial state and inputs give the same outputs, bit for bit. The driver
// owns the core, calls it from one thread at a time and carries out each Output (raft/io.h). Only
// writes that the driver has confirmed count as durable, never those in flight.
//
// The implementation is sorted by subject: raft.cc (events, terms, durability), apply.cc,
// election.cc, follower.cc, leader.cc, replication.cc, members.cc, reads.cc, transfer.cc,
// fitness.cc, rebuild.cc, invariants.cc. raft/README.md explains them all.
#pragma once

#include <compare>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/prng.h"
#include "raft/config_history.h"
#include "raft/durability.h"
#include "raft/failure_detector.h"
#include "raft/initial_state.h"
#include "raft/io.h"
#include "raft/log.h"
#include "raft/options.h"
#include "raft/progress.h"
#include "raft/quorum.h"
#include "raft/read_rounds.h"
#include "raft/trace_writer.h"

namespace keel::raft {

enum class Role : uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
[[nodiscard]] std::string_view ToString(Role role);

class Raft {
 public:
  // Requires options.Validate() to be empty. A non-null `sink` must outlive the core.
  Raft(const Options& options, InitialState past, TraceSink* sink = nullptr);

  // Handles the events in order and writes all their effects to `out`, whose buffers are reused. It
  // never fails: the core drops and counts invalid messages.
  void Step(std::span<const Input> inputs, Output& out);

  // The state, for the driver's status pages and for the invariants.
  [[nodiscard]] NodeId id() const { return options_.id; }
  [[nodiscard]] const Options& options() const { return options_; }
  [[nodiscard]] Role role() const { return role_; }
  // Returns no id while this member suspects the leader.
  [[nodiscard]] NodeId leader() const { return detector_.suspects() ? NodeId() : leader_; }
  // Returns whether there is a leader, or was one less than an election timeout ago.
  [[nodiscard]] bool HadLeaderLately() const;
  // Returns whether the others have had a leader for an election timeout, and this member has not.
  [[nodiscard]] bool IsCutOff() const;
  [[nodiscard]] const FailureDetector& detector() const { return detector_; }
  [[nodiscard]] const Vote& vote() const { return vote_; }
  [[nodiscard]] Term term() const { return vote_.term; }
  [[nodiscard]] const Log& log() const { return log_; }
  [[nodiscard]] Index commit() const { return commit_; }
  [[nodiscard]] Index applied() const { return applied_; }
  [[nodiscard]] Index delivered() const { return delivered_; }
  [[nodiscard]] const Durability& durability() const { return durability_; }
  [[nodiscard]] const ConfigHistory& configs() const { return configs_; }
  [[nodiscard]] const Config& config() const { return configs_.current(); }
  [[nodiscard]] Health health() const;
  [[nodiscard]] StateHealth state_health() const { return state_health_; }
  [[nodiscard]] bool state_lost() const { return state_health_ == StateHealth::kLost; }
  [[nodiscard]] bool IsStateIntact() const { return state_health_ == StateHealth::kIntact; }
  [[nodiscard]] const std::vector<Progress>& peers() const { return peers_; }
  [[nodiscard]] Index commit_at_tick() const { return commit_at_tick_; }
  [[nodiscard]] size_t uncommitted_bytes() const { return tail_.bytes; }
  [[nodiscard]] size_t unapplied_bytes() const { return apply_.unapplied_bytes; }
  // Returns the number of pending reads. On a leader they wait for their rounds, on a follower for
  // the leader's reply.
  [[nodiscard]] size_t pending_reads() const {
    return PendingReadCount() + forwarded_reads_.size();
  }
  [[nodiscard]] uint64_t dropped_message_count() const { return dropped_message_count_; }

  // Returns the metadata of a snapshot that covers exactly the entries up to `index`. Requires that
  // the log's base <= index <= applied().
  [[nodiscard]] SnapshotMeta MetaAt(Index index) const;

  // Aborts if the fields contradict each other. Tests call it between two steps.
  void CheckInvariants() const;

 private:
  friend class Inspector;  // tests/support/raft/inspector.cc compares the states of cores

  // ---- raft.cc: events, terms, durability ----
  void Handle(const Event& event);
  void OnTick();
  void OnMessage(const Message& message);
  [[nodiscard]] bool AdoptTerm(const Message& message);
  void ReplyToStaleMessage(const Message& message);
  void OnPersistDone(const PersistDone& done);
  void OnPeerLost(const PeerLost& lost);
  void Drop(const Message& message, std::string_view why);
  void SetVote(Vote vote);
  void BecomeFollower(Term term, NodeId leader, std::string_view why);
  void TruncateLog(Index from);
  void TruncatePendingReplies(Index from);
  void Finish();
  void Settle();
  void FillPersist();
  void SendPersistedReplies();
  void Send(NodeId to, Body body);
  void SendAfterPersist(NodeId to, Body body);
  [[nodiscard]] bool IsDiskStalled() const;
  [[nodiscard]] DurationMs DiskMs() const;
  [[nodiscard]] bool IsApplying() const;
  [[nodiscard]] bool IsApplyStalled() const;
  [[nodiscard]] Instant NextWake() const;

  // ---- apply.cc ----
  void CommitTo(Index index);
  [[nodiscard]] Index Deliverable() const;
  void Deliver();
  void DeliverCommitted(std::vector<Entry> entries, size_t bytes);
  void OnApplied(const Applied& applied);
  void OnCompact(const Compact& compact);
  void OnEntriesFetched(const EntriesFetched& fetched);
  [[nodiscard]] bool IsInstalling() const;

  // ---- election.cc ----
  void ResetElectionTimer();
  void CheckLeader();
  void SuspectLeader();
  void BeginFastElection();
  [[nodiscard]] bool IsElectionFast() const { return now_ < fast_election_.until; }
  void RepeatPreVoteWithin(DurationMs delay_ms);
  void YieldTo(NodeId other);
  [[nodiscard]] bool MayCampaign() const;
  [[nodiscard]] uint32_t PriorityRank() const;
  void OnElectionTimeout();
  void StartPreVote(std::string_view why);
  void StartElection(bool forced);
  void RequestVotes(bool pre, bool forced);
  void OnVoteRequest(const Message& message, const VoteRequest& request);
  [[nodiscard]] std::string_view CheckVoteRequest(const Message& message,
                                                  const VoteRequest& request) const;
  void OnVoteReply(const Message& message, const VoteReply& reply);
  void NoteLeaderElsewhere();
  void CountBallots();
  void RecordBallot(NodeId voter, bool granted);
  [[nodiscard]] bool IsSticky(NodeId candidate) const;
  [[nodiscard]] bool IsRemovedForGood(NodeId id) const;
  void OnRemoved();

  // ---- follower.cc ----
  [[nodiscard]] bool AcceptLeader(const Message& message);
  void OnAppend(const Message& message, const AppendRequest& append);
  [[nodiscard]] bool AcceptEntries(const AppendRequest& append);
  void Refuse(NodeId to, const Position& prev);
  void Acknowledge(NodeId to, Index match, bool entries_came);
  void OnHeartbeat(const Message& message, const HeartbeatRequest& heartbeat);
  void OnInstallSnapshot(const Message& message, const InstallSnapshot& install);
  [[nodiscard]] bool HasSnapshotEnd(const Position& last) const;
  [[nodiscard]] bool HasForgottenItsVote(const Config& members) const;
  void ReplaceState(NodeId leader, const SnapshotMeta& meta, bool keeps_log);
  void Verify(Index index);
  void MaybeHeal();

  // ---- leader.cc ----
  void BecomeLeader();
  void LeaderTick();
  void CheckQuorum();
  [[nodiscard]] bool ReachesMajority();
  [[nodiscard]] bool IsUnanswered(const Progress& peer) const;
  [[nodiscard]] bool LacksMajority(NodeId even_with) const;
  void Broadcast();
  void OnPropose(const Propose& propose);
  [[nodiscard]] ProposalRefusal CheckProposal(const Payload& payload) const;
  void AppendOwn(EntryKind kind, Payload payload);
  void OnHeartbeatReply(const Message& message, const HeartbeatReply& reply);
  [[nodiscard]] bool NoteHealth(Progress& peer, BootId boot, Health reported);
  void MaybeCommit();
  [[nodiscard]] Index MajorityMatch() const;
  void StepDown(std::string_view why);
  void Resign(std::string_view why);
  void AbandonLeadership();
  [[nodiscard]] Progress* Peer(NodeId id);
  [[nodiscard]] const Progress* Peer(NodeId id) const;

  // ---- replication.cc ----
  void Replicate(Progress& peer);
  [[nodiscard]] bool IsSendable(Progress& peer);
  void SendAppend(Progress& peer, bool with_entries);
  void SendCommitNotice(Progress& peer);
  void SendEntries(Progress& peer, std::vector<Entry> entries, size_t bytes);
  [[nodiscard]] DurationMs RetryMs() const;
  void ProbeAgain(Progress& peer);
  void OnAppendReply(const Message& message, const AppendReply& reply);
  void OnAcknowledged(Progress& peer, const AppendReply& reply);
  void OnRefused(Progress& peer, const AppendReply& reply);
  void WantSnapshot(Progress& peer, Index at_least);
  void OnSnapshotReady(const SnapshotReady& ready);
  void OnSnapshotFailed(const SnapshotFailed& failed);

  // ---- members.cc ----
  void OnChangeConfig(const ChangeConfig& change);
  [[nodiscard]] ConfigRefusal CheckMayChangeConfig() const;
  [[nodiscard]] ConfigRefusal CheckConfigChange(const ChangeConfig& change) const;
  void AppendConfig(const std::shared_ptr<const Config>& config, std::string_view context);
  void OnConfigAppended();
  void OnConfigCommitted();
  void PromoteLearners();
  [[nodiscard]] bool IsCaughtUp(NodeId id) const;

  // ---- reads.cc ----
  void OnReadRequest(const ReadRequest& request);
  void OnReadIndexRequest(const Message& message, const ReadIndexRequest& request);
  void OnReadIndexReply(const Message& message, const ReadIndexReply& reply);
  void StartReadsAsLeader(NodeId requester, std::vector<ReadId> ids);
  void AnswerReads(const PendingReads& reads, Index index);
  void RefuseReads(const PendingReads& reads, ReadRefusal reason);
  void ReleaseHeldReads();
  void ConfirmRounds();
  void ForwardReads(std::vector<ReadId> ids);
  void DropForwardedReads(ReadRefusal reason);
  void ExpireForwardedReads();
  [[nodiscard]] size_t PendingReadCount() const;

  // ---- transfer.cc ----
  void OnTransferLeadership(const TransferLeadership& transfer);
  void OnTimeoutNow(const Message& message);
  void StartTransfer(NodeId target, bool is_requested);
  void AdvanceTransfer();
  void ExpireTransfer();

  // ---- fitness.cc ----
  // The leader compares two members field by field, from the top. The first difference decides.
  struct Fitness {
    bool can_lead = false;          // it is a voter that replies, and has its whole log and a state
    bool keeps_up = false;          // neither its disk nor its state machine holds it back
    bool is_intact = false;         // its state has no known damage
    bool is_fully_working = false;  // it is not degraded; false unless all of the above holds
    uint32_t priority = 0;          // 0 unless it keeps up and is intact

    friend auto operator<=>(const Fitness&, const Fitness&) = default;
  };
  void OnDegraded(const Degraded& degraded);
  [[nodiscard]] Fitness Rate(NodeId member_id, bool keeps_up, StateHealth state) const;
  [[nodiscard]] Fitness OwnFitness() const;
  [[nodiscard]] Fitness FitnessOf(const Progress& peer) const;
  [[nodiscard]] bool KeepsUp(const Progress& peer) const;
  [[nodiscard]] bool IsDiskTooSlowToLead() const;
  [[nodiscard]] std::optional<DurationMs> FollowersDiskMs() const;
  void MaybeYield();
  [[nodiscard]] bool HasWaitedFor(const Progress& peer) const;
  [[nodiscard]] NodeId BestSuccessor() const;

  // ---- rebuild.cc ----
  void OnStateDamaged();
  void AdvanceRebuild(Progress& peer);
  void OfferRebuild(Progress& peer, const SnapshotMeta& meta);
  [[nodiscard]] Index CommitFor(const Progress& peer) const;

  // ---- invariants.cc ----
  void CheckStorageInvariants() const;
  void CheckApplyInvariants() const;
  void CheckRoleInvariants() const;
  void CheckLeaderInvariants() const;

  const Options options_;
  TraceWriter trace_;
  Prng prng_;
  Instant now_;
  bool started_ = false;   // the first input has set the clock
  Output* out_ = nullptr;  // the output of the current step

  // State that is on disk, or being written.
  Vote vote_;
  bool vote_unsaved_ = false;
  Log log_;
  ConfigHistory configs_;
  Durability durability_;
  Index unsaved_from_;  // entries from here on are not yet part of a write
  struct Install {
    std::optional<SnapshotMeta> unsaved;  // not yet part of a write
    bool keeps_log = false;
    PersistId persist;  // the latest write that installs a snapshot
  };
  Install install_;

  // Progress of the state machine. Invariant: applied <= delivered <= commit.
  Index commit_;
  Index delivered_;
  Index applied_;
  struct Delivered {
    Index last;
    size_t bytes = 0;
  };
  struct Apply {
    std::deque<Delivered> unapplied;
    size_t unapplied_bytes = 0;
    bool fetching = false;
    Instant fetch_not_before;  // set from a fetch without entries until the next delivery
    Instant progress_at;       // when the driver last applied a batch, or got work while idle
  };
  Apply apply_;
  StateHealth state_health_ = StateHealth::kIntact;
  bool is_degraded_ = false;

  // State of every role.
  Role role_ = Role::kFollower;
  NodeId leader_;
  FailureDetector detector_;
  Instant election_due_;
  // The time in which this member expects that there is no leader, and repeats pre-votes quickly.
  struct FastElection {
    Instant since;
    Instant until;
    bool has_yielded = false;
  };
  FastElection fast_election_;
  bool damaged_ = false;
  bool removed_ = false;
  uint64_t dropped_message_count_ = 0;

  // State of a follower.
  Index verified_;   // this log equals the leader's up to here
  Index heal_from_;  // if damaged: healthy once durable and verified up to here
  struct PendingReply {
    NodeId to;
    Index match;
    PersistId after;  // none: no reply is waiting
  };
  PendingReply pending_reply_;  // the newest acknowledgement that waits for the disk
  struct ForwardedRead {
    ReadId id;
    Instant requested_at;
  };
  std::deque<ForwardedRead> forwarded_reads_;

  // State of a candidate.
  struct RecordedBallot {
    NodeId voter;
    bool granted = false;
  };
  struct Campaign {
    uint64_t round = 0;  // counts all campaigns of this boot
    std::vector<RecordedBallot> ballots;
    // The first and the last of a series of refusals by members that have a leader.
    Instant first_refused_at;
    Instant last_refused_at;
  };
  Campaign campaign_;

  // State of a leader.
  std::vector<Progress> peers_;  // every member of the config except this one, sorted by id
  Index term_start_;             // the index of the term's first entry
  bool commit_may_move_ = false;
  struct Tail {
    Index settled;     // committed and durable up to here, so no longer charged
    size_t bytes = 0;  // the cost of all entries after `settled`
  };
  Tail tail_;
  Instant heartbeat_due_;
  Instant duties_due_;  // for duties other than heartbeats; broadcasts do not postpone it
  Instant quorum_check_due_;
  struct QuorumCheck {
    Index commit;  // the commit and last index at the last quorum check
    Index last;
    Index commit_before;  // at the check before it
  };
  QuorumCheck checked_;
  uint64_t round_ = 0;
  Index commit_at_tick_;
  ReadRounds reads_;
  struct HeldReads {
    std::vector<PendingReads> reads;
    size_t count = 0;  // number of single reads
  };
  HeldReads held_;  // reads that wait for the term's first commit
  std::vector<PendingReads> read_scratch_;
  struct Transfer {
    NodeId target;
    Instant deadline;
    bool is_requested = false;  // false: the leader yields to a fitter member
    bool sent = false;
  };
  std::optional<Transfer> transfer_;
  // Transfers to fitter members. They are remembered beyond the term.
  struct Yields {
    uint32_t count = 0;
    Instant last_at;
  };
  Yields yields_;
  bool resign_at_finish_ = false;
};

}  // namespace keel::raft
