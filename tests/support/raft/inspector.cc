#include "tests/support/raft/inspector.h"

#include <ranges>
#include <type_traits>

#include "base/coding.h"

namespace keel::raft {

// Each type is taken apart by a structured binding, which must name all of its fields. So a new
// field does not compile until it is encoded here.
#define KEEL_ENCODE_FIELDS(Type, ...)  \
  void Add(const Type& whole) {        \
    const auto& [__VA_ARGS__] = whole; \
    AddAll(__VA_ARGS__);               \
  }

class Inspector {
 public:
  explicit Inspector(std::string* bytes) : bytes_(bytes) {}

  static bool MakeDue(Raft& core, Timer timer);
  static void StopTrace(Raft& core) { core.trace_ = TraceWriter(core.id(), nullptr); }

  template <class... Values>
  void AddAll(const Values&... values) {
    (Add(values), ...);
  }

  template <class T>
  void Add(const T& value) {
    if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
      AppendVarint64(bytes_, static_cast<uint64_t>(value));
    } else if constexpr (std::ranges::range<T>) {
      Add(value.size());
      for (const auto& element : value) Add(element);
    } else if constexpr (requires { *value; }) {
      Add(static_cast<bool>(value));
      if (value) Add(*value);
    } else {
      Add(value.value());
    }
  }
  void Add(const Payload& payload) { Add(payload.view()); }
  void Add(const Body& body) {
    Add(body.index());
    std::visit([this](const auto& alternative) { this->Add(alternative); }, body);
  }
  void Add(const Ring<Entry>& ring) {
    Add(ring.size());
    for (size_t i = 0; i < ring.size(); ++i) Add(ring[i]);
  }

  // ---- types.h, config.h, message.h ----
  KEEL_ENCODE_FIELDS(Entry, term, index, kind, payload)
  KEEL_ENCODE_FIELDS(Position, index, term)
  KEEL_ENCODE_FIELDS(Vote, term, candidate)
  KEEL_ENCODE_FIELDS(SnapshotMeta, last, config)
  KEEL_ENCODE_FIELDS(ReadId, node, boot, sequence)
  KEEL_ENCODE_FIELDS(Member, id, votes, votes_outgoing, learns, promotes, priority)
  KEEL_ENCODE_FIELDS(Config, members, tombstones, joint)
  KEEL_ENCODE_FIELDS(Message, from, to, term, body)
  KEEL_ENCODE_FIELDS(VoteRequest, pre, forced, for_term, round, last)
  KEEL_ENCODE_FIELDS(VoteReply, pre, granted, removed, for_term, round, has_leader)
  KEEL_ENCODE_FIELDS(AppendRequest, prev, commit, entries, is_notice)
  KEEL_ENCODE_FIELDS(AppendReply, success, health, boot, match, refused, hint)
  KEEL_ENCODE_FIELDS(HeartbeatRequest, commit, round, healed, from, damaged, unanswered, patience)
  KEEL_ENCODE_FIELDS(InstallSnapshot, meta)
  KEEL_ENCODE_FIELDS(ReadIndexRequest, ids)
  KEEL_ENCODE_FIELDS(ReadIndexReply, ids, index, refused, too_many)
  void Add(const TimeoutNow&) { static_assert(std::is_empty_v<TimeoutNow>); }

  // ---- the parts of a core ----
  KEEL_ENCODE_FIELDS(Log, base, last, runs, cache, cached_from, cached_bytes)
  KEEL_ENCODE_FIELDS(Log::TermRun, first, term)
  KEEL_ENCODE_FIELDS(ConfigHistory, configs)
  KEEL_ENCODE_FIELDS(ConfigHistory::Step, index, config)
  KEEL_ENCODE_FIELDS(Durability::InFlight, id, issued_at, vote, last)
  KEEL_ENCODE_FIELDS(Durability, in_flight, last_issued, slowest_ms, vote, index)
  KEEL_ENCODE_FIELDS(FailureDetector, heartbeat_ms, timeout_ms_min, timeout_ms_max, now, leader,
                     heard_at, deadline, suspects, unanswered, measures_gap, tolerance_ms, gap_ms,
                     previous_gap_ms, window_end, accused, accused_heard_at, ignored_return,
                     patience_ms, patient_until)
  KEEL_ENCODE_FIELDS(FailureDetector::Leader, id, term)
  KEEL_ENCODE_FIELDS(PendingReads, requester, ids, index)
  KEEL_ENCODE_FIELDS(ReadRounds, waiting, in_flight, count)
  KEEL_ENCODE_FIELDS(ReadRounds::Round, number, reads)

  // ---- progress.h ----
  KEEL_ENCODE_FIELDS(Progress, id, match, flow, snapshot, rebuild, liveness, status, repair,
                     catch_up)
  KEEL_ENCODE_FIELDS(Inflight, sent, bytes)
  KEEL_ENCODE_FIELDS(Inflight::Sent, last, bytes)
  KEEL_ENCODE_FIELDS(SnapshotTransfer, needed, requested_at, offer)
  KEEL_ENCODE_FIELDS(Rebuild, commit, request_at, offer, offer_at)
  KEEL_ENCODE_FIELDS(Liveness, is_active, was_active, heard_at, silent_from, unanswered_since,
                     steady_since, round_acked)
  KEEL_ENCODE_FIELDS(Repair, boot, health, acknowledged_before, lost, reported, heal_target)
  KEEL_ENCODE_FIELDS(CatchUp, target, began_at, is_done)

  // ---- raft.h ----
  KEEL_ENCODE_FIELDS(Raft::Install, unsaved, keeps_log, persist)
  KEEL_ENCODE_FIELDS(Raft::Delivered, last, bytes)
  KEEL_ENCODE_FIELDS(Raft::Apply, unapplied, bytes, fetching, fetch_not_before, progress_at)
  KEEL_ENCODE_FIELDS(Raft::FastElection, since, until, has_yielded)
  KEEL_ENCODE_FIELDS(Raft::ForwardedRead, id, requested_at)
  KEEL_ENCODE_FIELDS(Raft::RecordedBallot, voter, granted)
  KEEL_ENCODE_FIELDS(Raft::Campaign, round, ballots, first_refused_at, last_refused_at)
  KEEL_ENCODE_FIELDS(Raft::Tail, settled, bytes)
  KEEL_ENCODE_FIELDS(Raft::QuorumCheck, commit, last, commit_before)
  KEEL_ENCODE_FIELDS(Raft::HeldReads, reads, count)
  KEEL_ENCODE_FIELDS(Raft::Transfer, target, deadline, is_requested, sent)
  KEEL_ENCODE_FIELDS(Raft::Yields, count, last_at)

  // `received`, `is_disk_idle`, `is_full` and `delivery` decide only when a timeout ends, or
  // whether a leader with a majority resigns at its quorum check. Neither happens while the clock
  // stands still.
  void Add(const HeartbeatReply& reply) {
    const auto& [round, health, boot, commit, received, applied, is_disk_idle, disk_ms, state,
                 degraded, is_full] = reply;
    AddAll(round, health, boot, commit, applied, disk_ms, state, degraded);
  }
  void Add(const PeerStatus& status) {
    const auto& [received, applied, is_disk_idle, disk_ms, degraded, is_full, state] = status;
    AddAll(applied, disk_ms, degraded, state);
  }
  void Add(const Flow& flow) {
    const auto& [state, next, commit_sent, probing, fetching, broke, inflight, timer, delivery] =
        flow;
    AddAll(state, next, commit_sent, probing, fetching, broke, inflight, timer);
  }

  // A timer that starts sets its other fields again.
  void Add(const ReplyTimer& timer) {
    const auto& [is_running, due, wait_ms] = timer;
    Add(is_running);
    if (is_running) AddAll(due, wait_ms);
  }

  // The number of a write only tells whether it is in flight, and in which place.
  void Add(const PersistId& id) {
    Add(durability_->IsInFlight(id) ? 1 + (durability_->last_issued() - id) : 0);
  }
  void Add(const Raft::PendingReply& reply) {
    const auto& [to, match, after] = reply;
    Add(after);
    if (durability_->IsInFlight(after)) AddAll(to, match);
  }

  // The random numbers only choose `election_due`, which a clock that stands still never reaches.
  // `trace`, `out`, `dropped` and `scratch` influence no later step.
  void Add(const Raft& core) {
    const auto& [options, trace, prng, now, started, out, vote, vote_unsaved, log, configs,
                 durability, unsaved_from, install, commit, delivered, applied, apply, state_health,
                 degraded, role, leader, detector, election_due, fast_election, damaged, removed,
                 dropped, verified, heal_from, pending_reply, forwarded_reads, campaign, peers,
                 term_start, commit_may_move, tail, heartbeat_due, duties_due, quorum_check_due,
                 checked, round, commit_at_tick, reads, held, scratch, transfer, yields, resigns] =
        core;
    durability_ = &durability;
    AddAll(options.id, options.boot, now, started, vote, vote_unsaved, log, configs, durability,
           unsaved_from, install, commit, delivered, applied, apply, state_health, degraded, role,
           leader, detector, fast_election, damaged, removed, verified, heal_from, pending_reply,
           forwarded_reads, campaign, peers, term_start, commit_may_move, tail, heartbeat_due,
           duties_due, quorum_check_due, checked, round, commit_at_tick, reads, held, transfer,
           yields, resigns);
  }

 private:
  std::string* bytes_;
  const Durability* durability_ = nullptr;  // of the core that is being encoded
};

#undef KEEL_ENCODE_FIELDS

bool Inspector::MakeDue(Raft& core, Timer timer) {
  if ((core.role() == Role::kLeader) == (timer == Timer::kElection)) return false;
  switch (timer) {
    case Timer::kElection:
      core.election_due_ = core.now_;
      break;
    case Timer::kHeartbeat:
      core.heartbeat_due_ = core.now_;
      for (Progress& peer : core.peers_) peer.flow.timer.Expire(core.now_);
      break;
    case Timer::kQuorum:
      core.quorum_check_due_ = core.now_;
      for (Progress& peer : core.peers_)
        peer.liveness.is_active_ = peer.liveness.was_active_ = false;
      break;
    case Timer::kTransfer:
      if (!core.transfer_.has_value()) return false;
      core.transfer_->deadline = core.now_;
      break;
  }
  return true;
}

bool MakeDue(Raft& core, Timer timer) { return Inspector::MakeDue(core, timer); }

Raft CopyWithoutTrace(const Raft& core) {
  Raft copy = core;
  Inspector::StopTrace(copy);
  return copy;
}

void Encode(const Raft& core, std::string* bytes) { Inspector(bytes).Add(core); }
void Encode(const Message& message, std::string* bytes) { Inspector(bytes).Add(message); }
void Encode(const Entry& entry, std::string* bytes) { Inspector(bytes).Add(entry); }
void Encode(const SnapshotMeta& meta, std::string* bytes) { Inspector(bytes).Add(meta); }
void Encode(uint64_t number, std::string* bytes) { Inspector(bytes).Add(number); }

void Encode(const Persist& write, std::string* bytes) {
  const auto& [id, vote, snapshot, keeps_log, entries] = write;
  Inspector(bytes).AddAll(vote, snapshot, keeps_log, entries);
}

}  // namespace keel::raft
