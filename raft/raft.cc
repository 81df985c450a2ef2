#include "raft/raft.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::raft {

namespace {

bool IsFromLeader(const Message& message) {
  return std::holds_alternative<AppendRequest>(message.body) ||
         std::holds_alternative<HeartbeatRequest>(message.body) ||
         std::holds_alternative<InstallSnapshot>(message.body);
}

}  // namespace

std::string_view ToString(Role role) {
  switch (role) {
    case Role::kFollower:
      return "follower";
    case Role::kPreCandidate:
      return "pre-candidate";
    case Role::kCandidate:
      return "candidate";
    case Role::kLeader:
      return "leader";
  }
  return "?";
}

Raft::Raft(const Options& options, InitialState past, TraceSink* sink)
    : options_(options),
      trace_(options.id, sink),
      prng_(options.seed),
      vote_(past.vote),
      log_(std::move(past.log_)),
      configs_(std::move(past.configs_)),
      durability_(past.vote, log_.last().index),
      unsaved_from_(log_.last().index.Next()),
      detector_(options),
      damaged_(past.damaged) {
  const std::string wrong = options_.Validate();
  KEEL_CHECK(wrong.empty()) << wrong;
  KEEL_CHECK(past.applied <= log_.last().index)
      << "the state is ahead of the log: it contains entries that were never committed";
  KEEL_CHECK(vote_.term >= log_.last().term) << "the log has entries of a later term than the vote";
  // A state older than the log's first entry cannot be rebuilt from the log, because the entries
  // between them are missing (redisraft 43).
  const bool has_gap = past.applied < log_.base().index && !KEEL_MUTANT(kGapAfterSnapshot38);
  if (has_gap || past.state_lost) state_health_ = StateHealth::kLost;
  commit_ = delivered_ = applied_ = verified_ = std::max(log_.base().index, past.applied);
  trace_("starts in term ", vote_.term, ", log ", log_.base(), " to ", log_.last(), ", config ",
         config(), damaged_ ? ", damaged" : "", state_lost() ? ", state lost" : "");
}

Health Raft::health() const {
  if (damaged_) return Health::kDamaged;
  // A member that its own config does not name has not joined yet, or has lost its data since.
  const bool is_empty = config().Find(id()) == nullptr && !config().WasRemoved(id());
  return is_empty && !KEEL_MUTANT(kWipedMemberRejoins54) ? Health::kEmpty : Health::kWhole;
}

SnapshotMeta Raft::MetaAt(Index index) const {
  KEEL_CHECK(index <= applied_) << "a snapshot can only cover applied entries";
  const std::optional<Term> term = log_.TermAt(index);
  KEEL_CHECK(term.has_value()) << "the log no longer has the last entry of the snapshot";
  return {{index, *term}, configs_.At(index)};
}

void Raft::Step(std::span<const Input> inputs, Output& out) {
  out.Clear();
  out_ = &out;
  for (const Input& input : inputs) {
    now_ = std::max(now_, input.now);
    if (detector_.AdvanceTo(now_)) ResetElectionTimer();
    if (!started_) {
      started_ = true;
      ResetElectionTimer();
      // The only voter has no leader to wait for.
      const bool is_alone = config().VoterCount() == 1 && config().IsVoter(id());
      if (is_alone || options_.campaigns_at_start) BeginFastElection();
    }
    Handle(input.event);
  }
  Finish();
  out_ = nullptr;
}

void Raft::Handle(const Event& event) {
  struct Visitor {
    Raft& raft;
    void operator()(const Tick&) { raft.OnTick(); }
    void operator()(const Message& m) { raft.OnMessage(m); }
    void operator()(const Propose& e) { raft.OnPropose(e); }
    void operator()(const ReadRequest& e) { raft.OnReadRequest(e); }
    void operator()(const ChangeConfig& e) { raft.OnChangeConfig(e); }
    void operator()(const TransferLeadership& e) { raft.OnTransferLeadership(e); }
    void operator()(const PersistDone& e) { raft.OnPersistDone(e); }
    void operator()(const Applied& e) { raft.OnApplied(e); }
    void operator()(const Compact& e) { raft.OnCompact(e); }
    void operator()(const SnapshotReady& e) { raft.OnSnapshotReady(e); }
    void operator()(const SnapshotFailed& e) { raft.OnSnapshotFailed(e); }
    void operator()(const EntriesFetched& e) { raft.OnEntriesFetched(e); }
    void operator()(const PeerLost& e) { raft.OnPeerLost(e); }
    void operator()(const Degraded& degraded) { raft.OnDegraded(degraded); }
    void operator()(const StateDamaged&) { raft.OnStateDamaged(); }
  };
  std::visit(Visitor{*this}, event);
}

void Raft::OnTick() {
  if (role_ == Role::kLeader) {
    LeaderTick();
    return;
  }
  ExpireForwardedReads();
  CheckLeader();
  if (now_ >= election_due_) OnElectionTimeout();
}

void Raft::Drop(const Message& message, std::string_view why) {
  ++dropped_message_count_;
  trace_("drops a message from ", message.from, ": ", why);
}

void Raft::OnMessage(const Message& message) {
  if (message.to != id() || !IsWellFormed(message)) return Drop(message, "it is malformed");
  detector_.OnAnyMessage(message);
  if (const auto* request = std::get_if<VoteRequest>(&message.body)) {
    CheckLeader();
    return OnVoteRequest(message, *request);
  }
  if (!AdoptTerm(message)) return;
  struct Visitor {
    Raft& raft;
    const Message& message;
    void operator()(const VoteRequest&) {}
    void operator()(const VoteReply& m) { raft.OnVoteReply(message, m); }
    void operator()(const AppendRequest& m) { raft.OnAppend(message, m); }
    void operator()(const AppendReply& m) { raft.OnAppendReply(message, m); }
    void operator()(const HeartbeatRequest& m) { raft.OnHeartbeat(message, m); }
    void operator()(const HeartbeatReply& m) { raft.OnHeartbeatReply(message, m); }
    void operator()(const TimeoutNow&) { raft.OnTimeoutNow(message); }
    void operator()(const InstallSnapshot& m) { raft.OnInstallSnapshot(message, m); }
    void operator()(const ReadIndexRequest& m) { raft.OnReadIndexRequest(message, m); }
    void operator()(const ReadIndexReply& m) { raft.OnReadIndexReply(message, m); }
  };
  std::visit(Visitor{*this, message}, message.body);
  // A pre-candidate still listens to a leader that gets no replies. So it may just have learnt that
  // it has lost entries, or that it is no longer a voter.
  if (role_ == Role::kPreCandidate && !MayCampaign()) {
    BecomeFollower(term(), NodeId(), "it may no longer campaign");
  }
}

// Handles the message's term (Raft §5.1). Returns false if the message has an older term, after
// replying to it.
bool Raft::AdoptTerm(const Message& message) {
  if (message.term > term()) {
    const NodeId new_leader = IsFromLeader(message) ? message.from : NodeId();
    BecomeFollower(message.term, new_leader, "a later term has begun");
    return true;
  }
  if (message.term == term()) return true;
  ReplyToStaleMessage(message);
  return false;
}

// Replies to a message of an older term. The sender may be an old leader, which must learn of the
// new term, or it would continue. Without a reply, a peer stuck in a later term would also never be
// heard (etcd 8501).
//
// The sender may lead the new term by the time the reply arrives, and would take a round or an
// index of the old message for one of this term. So the reply carries only the term (pitfall 70).
void Raft::ReplyToStaleMessage(const Message& message) {
  // The reply to a pre-vote naturally has a lower term, because the campaign has not started its
  // term yet.
  if (const auto* reply = std::get_if<VoteReply>(&message.body); reply != nullptr && reply->pre) {
    return OnVoteReply(message, *reply);
  }
  if (!IsFromLeader(message)) {
    ++dropped_message_count_;
    return;
  }
  HeartbeatReply reply{.round = kNoRound, .health = health(), .boot = options_.boot};
  const auto* heartbeat = std::get_if<HeartbeatRequest>(&message.body);
  if (KEEL_MUTANT(kEchoesOldRound70) && heartbeat != nullptr) reply.round = heartbeat->round;
  Send(message.from, reply);
}

void Raft::SetVote(Vote vote) {
  if (vote == vote_) return;
  vote_ = vote;
  vote_unsaved_ = true;
}

void Raft::BecomeFollower(Term new_term, NodeId new_leader, std::string_view why) {
  const bool led = role_ == Role::kLeader;
  const bool new_times = new_term != term() || new_leader != leader_;
  if (role_ != Role::kFollower || new_term != term()) {
    trace_("becomes a follower in term ", new_term, ": ", why);
  }
  if (led) AbandonLeadership();
  if (new_term != term()) {
    SetVote({new_term, NodeId()});
    detector_.StopWatching();
    campaign_.last_refused_at = Instant();
    if (led) detector_.OnDeposed();
  } else if (KEEL_MUTANT(kVoteErasedOnStepDown2) && role_ != Role::kFollower) {
    SetVote({new_term, NodeId()});
  }
  role_ = Role::kFollower;
  campaign_.ballots.clear();
  if (new_times) {
    leader_ = new_leader;
    verified_ = commit_;
    heal_from_ = Index();
    pending_reply_ = {};
    DropForwardedReads(ReadRefusal::kLeaderChanged);
  }
  if (led || new_times) ResetElectionTimer();
}

// Requires that `from` is after the commit index.
void Raft::TruncateLog(Index from) {
  KEEL_CHECK(from > commit_) << "cannot truncate committed entries";
  trace_("truncates its log from entry ", from, " on");
  pending_reply_ = {};
  log_.TruncateFrom(from);
  configs_.TruncateFrom(from);
  durability_.TruncateFrom(from);
  unsaved_from_ = std::min(unsaved_from_, from);
  TruncatePendingReplies(from);
}

// Removes acknowledgements of this step for entries from `from` on, because those entries never
// become durable.
void Raft::TruncatePendingReplies(Index from) {
  std::erase_if(out_->send_after_persist, [from](const Message& message) {
    const auto* reply = std::get_if<AppendReply>(&message.body);
    return reply != nullptr && reply->success && reply->match >= from;
  });
}

void Raft::OnPersistDone(const PersistDone& done) {
  durability_.Complete(done.id, now_);
  if (role_ == Role::kCandidate && durability_.vote() == vote_ && vote_.candidate == id()) {
    // The candidate's requests are sent only now, and the voters' disks may take as long as its own
    // did.
    election_due_ = std::max(election_due_, now_ + detector_.ElectionTimeoutMs() + 2 * DiskMs());
    RecordBallot(id(), true);
    CountBallots();
  }
  commit_may_move_ = true;
  MaybeHeal();
}

void Raft::OnPeerLost(const PeerLost& lost) {
  if (role_ == Role::kLeader) {
    if (Progress* peer = Peer(lost.peer); peer != nullptr) peer->NoteConnectionLost();
    return;
  }
  // The leader's replies may be lost, so the clients of these reads are told to retry, by then
  // perhaps with a new leader.
  if (lost.peer == leader_) DropForwardedReads(ReadRefusal::kTimedOut);
  // A broken connection alone proves nothing. The leader's process has ended only if its machine
  // also refuses a new connection.
  if (!lost.refused || lost.peer != leader_ || leader_.IsNone()) return;
  if (detector_.suspects() || role_ != Role::kFollower) return;
  trace_("finds that the leader's process has ended");
  SuspectLeader();
}

void Raft::Send(NodeId to, Body body) {
  out_->send_now.push_back({id(), to, term(), std::move(body)});
}

// Sends a message that confirms durability: the driver sends it once everything up to now is
// durable.
void Raft::SendAfterPersist(NodeId to, Body body) {
  out_->send_after_persist.push_back({id(), to, term(), std::move(body)});
}

// Ends a step: collects the effects of all its events in one update.
void Raft::Finish() {
  if (role_ == Role::kLeader) {
    MaybeCommit();
    if (reads_.WantsRound() && !reads_.HasRoundInFlight()) Broadcast();
  }
  if (role_ == Role::kLeader) {
    for (Progress& peer : peers_) Replicate(peer);
    AdvanceTransfer();
    if (resign_at_finish_) {
      Resign("it is no longer a voter");
      if (config().WasRemoved(id()) && configs_.current_index() <= commit_) OnRemoved();
    }
  }
  Deliver();
  FillPersist();
  SendPersistedReplies();
  Settle();
  const Index evictable = role_ == Role::kLeader ? tail_.settled : durability_.index();
  log_.Evict(evictable, options_.cache_bytes_max);
  // Entries that the state machine and all peers have received are needed only after a change of
  // leader, so few of them stay. New entries then reuse memory that is still in the CPU's cache.
  Index received = std::min(evictable, delivered_);
  for (const Progress& peer : peers_) received = std::min(received, peer.match);
  log_.Evict(received, options_.cache_bytes_max / 16);
  out_->wake_at = NextWake();
}

// Stops charging the leader for entries that are committed and durable on its own disk.
void Raft::Settle() {
  if (role_ != Role::kLeader) return;
  const Index upto = std::min(commit_, durability_.index());
  for (; tail_.settled < upto; tail_.settled = tail_.settled.Next()) {
    // tail_.bytes never included entries that were not cached when this leader was elected.
    if (log_.IsCached(tail_.settled.Next()))
      tail_.bytes -= CostBytes(log_.At(tail_.settled.Next()));
  }
}

void Raft::FillPersist() {
  Persist& persist = out_->persist;
  const bool has_entries = log_.last().index >= unsaved_from_;
  if (!vote_unsaved_ && !has_entries && !install_.unsaved.has_value()) return;
  persist.id = durability_.Issue(now_, vote_, log_.last().index);
  if (std::exchange(vote_unsaved_, false)) persist.vote = vote_;
  if (KEEL_MUTANT(kTermAndVoteApart1) && durability_.vote().term != term())
    persist.vote = Vote{term()};
  if (install_.unsaved.has_value()) {
    persist.snapshot = std::exchange(install_.unsaved, std::nullopt);
    persist.keeps_log = install_.keeps_log;
    install_.persist = persist.id;
  }
  if (has_entries) {
    log_.Slice(unsaved_from_, log_.last().index, SIZE_MAX, &persist.entries);
    unsaved_from_ = log_.last().index.Next();
  }
}

// Delays the messages that confirm durability until this step's write, or the last one in flight,
// has completed. If no write is in flight, the messages may be sent at once.
void Raft::SendPersistedReplies() {
  std::vector<Message>& promises = out_->send_after_persist;
  if (promises.empty()) return;
  if (durability_.IsIdle()) {
    std::move(promises.begin(), promises.end(), std::back_inserter(out_->send_now));
    promises.clear();
    return;
  }
  out_->after = durability_.last_issued();
  for (const Message& message : promises) {
    const auto* reply = std::get_if<AppendReply>(&message.body);
    if (reply != nullptr) pending_reply_ = {message.to, reply->match, out_->after};
  }
}

// The disk counts as stalled when a write takes three times as long as the slowest recent one, and
// at least an election timeout.
bool Raft::IsDiskStalled() const {
  const DurationMs timeout_ms = std::max(options_.election_timeout_ms, 3 * DiskMs());
  return !durability_.IsIdle() && now_ >= durability_.OldestIssuedAt() + timeout_ms;
}

DurationMs Raft::DiskMs() const {
  return std::min(durability_.slowest_ms(), 3 * options_.election_timeout_ms);
}

// Returns whether the driver has committed entries to apply, or to read from disk for that.
bool Raft::IsApplying() const {
  return applied_ < delivered_ || apply_.fetching || !apply_.fetch_not_before.IsNone();
}

bool Raft::IsApplyStalled() const {
  constexpr DurationMs kTimeouts = 10;
  return IsApplying() && now_ >= apply_.progress_at + kTimeouts * options_.election_timeout_ms;
}

Instant Raft::NextWake() const {
  // Reads also broadcast and so postpone the next heartbeat. The leader's other duties must not
  // wait for a pause in the reads, so they have a time of their own.
  const bool leads = role_ == Role::kLeader;
  Instant wake = leads ? std::min(heartbeat_due_, duties_due_) : election_due_;
  if (now_ < apply_.fetch_not_before) wake = std::min(wake, apply_.fetch_not_before);
  if (const Instant due = detector_.NextWake(); !due.IsNone()) wake = std::min(wake, due);
  // The driver must see when HadLeaderLately() changes.
  if (leader().IsNone() && HadLeaderLately()) {
    wake = std::min(wake, detector_.heard_at() + options_.election_timeout_ms);
  }
  if (!leads && !forwarded_reads_.empty()) {
    wake = std::min(wake, forwarded_reads_.front().requested_at + 2 * options_.election_timeout_ms);
  }
  return wake;
}

}  // namespace keel::raft
