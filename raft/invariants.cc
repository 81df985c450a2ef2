// States what holds between the fields of the core after every step, whatever its inputs were. Only
// tests call these functions; see "Invariants" in docs/design/testing.md.
#include <algorithm>
#include <optional>

#include "base/check.h"
#include "raft/raft.h"

namespace keel::raft {

void Raft::CheckInvariants() const {
  CheckStorageInvariants();
  CheckApplyInvariants();
  CheckRoleInvariants();
  if (role_ == Role::kLeader) CheckLeaderInvariants();
}

// ---- the log and the disk ----

void Raft::CheckStorageInvariants() const {
  const Position last = log_.last();
  log_.CheckInvariants();
  configs_.CheckInvariants(log_.base());
  durability_.CheckInvariants(vote_, last.index);

  // A start refuses a log with entries of a later term than the vote.
  KEEL_CHECK(last.term <= vote_.term);
  // A truncated config must not decide who votes.
  KEEL_CHECK(configs_.current_index() <= last.index);

  // A step hands every change to the driver. One that stayed behind would never become durable.
  KEEL_CHECK(!vote_unsaved_ && !install_.unsaved.has_value());
  KEEL_CHECK(unsaved_from_ == last.index.Next());

  // The driver cannot read an entry back before it is durable, so it must stay in the cache.
  KEEL_CHECK(log_.cached_from().Prev() <= std::max(durability_.index(), log_.base().index));
}

void Log::CheckInvariants() const {
  // The runs cover exactly the entries after the base, so that TermAt finds one for each index.
  KEEL_CHECK(base_.index <= last_.index);
  KEEL_CHECK(runs_.empty() == (base_.index == last_.index));
  KEEL_CHECK(last_.term == (runs_.empty() ? base_.term : runs_.back().term));
  if (!runs_.empty()) {
    KEEL_CHECK(runs_.front().first == first() && runs_.front().term >= base_.term);
    KEEL_CHECK(runs_.back().first <= last_.index);
  }
  KEEL_CHECK(std::ranges::adjacent_find(runs_, [](const TermRun& run, const TermRun& next) {
               return next.first <= run.first || next.term <= run.term;
             }) == runs_.end());

  // The cache is the end of the log without a gap, because At finds an entry by its position.
  KEEL_CHECK(cached_from_ >= first() && cached_from_ + cache_.size() == last_.index.Next());
  KEEL_CHECK(cache_.empty() || cache_[cache_.size() - 1].term == last_.term);
  size_t bytes = 0;
  for (size_t i = 0; i < cache_.size(); ++i) {
    KEEL_CHECK(cache_[i].index == cached_from_ + i);
    bytes += CostBytes(cache_[i]);
  }
  KEEL_CHECK(bytes == cached_bytes_);
}

// The first config is the one in force at the base, and every other one has its entry in the log.
// Otherwise a snapshot or a truncation would bring back the wrong members.
void ConfigHistory::CheckInvariants(const Position& base) const {
  KEEL_CHECK(!configs_.empty() && configs_.front().index <= base.index);
  for (size_t i = 1; i < configs_.size(); ++i) {
    KEEL_CHECK(configs_[i].index > std::max(configs_[i - 1].index, base.index));
  }
}

void Durability::CheckInvariants(const Vote& vote, Index last) const {
  // The writes in flight are the newest ones, and none of them takes back what an earlier one
  // makes durable.
  PersistId id(last_issued_.value() - in_flight_.size());
  Vote written_vote = vote_;
  Index written = index_;
  for (const InFlight& write : in_flight_) {
    id = id.Next();
    KEEL_CHECK(write.id == id);
    KEEL_CHECK(write.last >= written && write.vote.term >= written_vote.term);
    // A member votes once in a term (Raft §5.2).
    KEEL_CHECK(write.vote.term > written_vote.term || written_vote.candidate.IsNone() ||
               write.vote == written_vote);
    written_vote = write.vote;
    written = write.last;
  }

  // Once they have all completed, the disk has exactly the core's vote and log.
  KEEL_CHECK(written_vote == vote && written == last);
}

// ---- the state machine ----

void Raft::CheckApplyInvariants() const {
  // An entry passes these marks in order, and leaves the log only after the last of them.
  KEEL_CHECK(log_.base().index <= applied_ && applied_ <= delivered_);
  KEEL_CHECK(delivered_ <= commit_ && commit_ <= log_.last().index);
  // The state must never be ahead of the log on disk, from which a start continues it.
  KEEL_CHECK(delivered_ <= durability_.index() || IsInstalling());

  // The batches cover exactly the entries that are delivered and not applied. Bytes that stayed
  // counted would make a leader refuse proposals for ever.
  Index end = applied_;
  size_t bytes = 0;
  for (const Delivered& batch : apply_.unapplied) {
    KEEL_CHECK(batch.last > end);
    end = batch.last;
    bytes += batch.bytes;
  }
  KEEL_CHECK(end == delivered_ && bytes == apply_.unapplied_bytes);
}

// ---- the roles ----

void Raft::CheckRoleInvariants() const {
  const bool leads = role_ == Role::kLeader;
  const bool campaigns = role_ == Role::kPreCandidate || role_ == Role::kCandidate;
  KEEL_CHECK(leads == (leader_ == id()));
  KEEL_CHECK(!campaigns || leader_.IsNone());

  // A member that has given its vote to another one cannot win the term.
  if (leads || role_ == Role::kCandidate) KEEL_CHECK(vote_.candidate == id());
  // A member that has lost data may lack committed entries, so it must not try to lead.
  if (leads || campaigns) KEEL_CHECK(!damaged_ && !removed_ && !state_lost());

  // Ballots count only in their own campaign, and a voter counts once.
  KEEL_CHECK(campaigns || campaign_.ballots.empty());
  for (const RecordedBallot& ballot : campaign_.ballots) {
    KEEL_CHECK(std::ranges::count(campaign_.ballots, ballot.voter, &RecordedBallot::voter) == 1);
  }

  // A follower commits up to `verified_` without a look at the log.
  KEEL_CHECK(verified_ <= log_.last().index);
  // Only the leader to which a read was forwarded can answer it.
  KEEL_CHECK(forwarded_reads_.empty() || (role_ == Role::kFollower && !leader_.IsNone()));

  // A leader that steps down clears its peers, its transfer and its pending reads.
  if (leads) return;
  KEEL_CHECK(peers_.empty() && !transfer_.has_value() && !resign_at_finish_);
  KEEL_CHECK(held_.reads.empty() && PendingReadCount() == 0 && !reads_.HasRoundInFlight());
}

void Raft::CheckLeaderInvariants() const {
  const Position last = log_.last();
  // The leader's log ends with the entries of its own term (Raft §5.4.2).
  KEEL_CHECK(term_start_ <= last.index && last.term == term());
  KEEL_CHECK(term_start_ <= log_.base().index || log_.TermAt(term_start_) == term());

  // It replicates to exactly the other members, in the order in which Peer searches them.
  auto peer = peers_.begin();
  for (const Member& member : config().members()) {
    if (member.id == id()) continue;
    KEEL_CHECK(peer != peers_.end() && peer->id == member.id);
    peer->CheckInvariants();
    // A peer cannot have entries, a commit index or a round that the leader does not have.
    KEEL_CHECK(peer->flow.next <= last.index.Next());
    KEEL_CHECK(peer->flow.commit_sent <= commit_ && peer->rebuild.commit <= commit_);
    KEEL_CHECK(peer->liveness.round_acked() <= round_);
    ++peer;
  }
  KEEL_CHECK(peer == peers_.end());

  // It is charged for exactly the entries that are not both committed and durable. Too much would
  // make it refuse proposals for ever, and too little would let its memory grow.
  KEEL_CHECK(tail_.settled == std::min(commit_, durability_.index()));
  size_t bytes = 0;
  for (Index i = std::max(tail_.settled.Next(), log_.cached_from()); i <= last.index; i = i.Next())
    bytes += CostBytes(log_.At(i));
  KEEL_CHECK(bytes == tail_.bytes);

  // Reads are held until the term's first commit, and no longer (etcd 7331).
  size_t held_count = 0;
  for (const PendingReads& reads : held_.reads) held_count += reads.ids.size();
  KEEL_CHECK(held_count == held_.count);
  KEEL_CHECK(commit_ < term_start_ ? reads_.read_count() == 0 : held_.reads.empty());
  reads_.CheckInvariants(round_, commit_);
}

void Progress::CheckInvariants() const {
  KEEL_CHECK(match < flow.next);
  flow.inflight.CheckInvariants(*this);

  // A leftover of another state would pause the flow, or end it too early.
  KEEL_CHECK(flow.state == FlowState::kReplicate || flow.inflight.messages() == 0);
  KEEL_CHECK(flow.state == FlowState::kProbe || !flow.probing);
  KEEL_CHECK(flow.state == FlowState::kSnapshot || !snapshot.offer.has_value());
  KEEL_CHECK(flow.state != FlowState::kSnapshot || !IsRebuilding());

  // Any message can be lost. Without the timer, the leader would wait for its reply for ever.
  const bool awaits_reply = flow.probing || flow.inflight.messages() > 0 || snapshot.offer;
  KEEL_CHECK(!awaits_reply || flow.timer.is_running());

  // A snapshot that is too old would leave a gap in the peer's log, or take its state back.
  KEEL_CHECK(!snapshot.offer.has_value() || snapshot.offer->last.index >= snapshot.needed);
  KEEL_CHECK(!rebuild.offer.has_value() || rebuild.offer->last.index >= rebuild.commit);
}

// The appends in flight lie between the acknowledged entries and the next one. An append that no
// acknowledgement can free would keep its part of the window for ever.
void Inflight::CheckInvariants(const Progress& owner) const {
  Index end = owner.match;
  size_t bytes = 0;
  for (const Sent& append : sent_) {
    KEEL_CHECK(append.last > end);
    end = append.last;
    bytes += append.bytes;
  }
  KEEL_CHECK(sent_.empty() || end.Next() == owner.flow.next);
  KEEL_CHECK(bytes == bytes_);
}

void ReadRounds::CheckInvariants(uint64_t round, Index commit) const {
  // Confirm stops at the first round that is too new, so the rounds must ascend. A read with an
  // index that is not committed could wait for ever.
  size_t count = 0;
  const auto check_reads = [&](const std::vector<PendingReads>& all) {
    for (const PendingReads& reads : all) {
      KEEL_CHECK(reads.index <= commit);
      count += reads.ids.size();
    }
  };
  uint64_t previous = 0;
  for (const Round& sent : in_flight_) {
    KEEL_CHECK(previous < sent.number && sent.number <= round);
    previous = sent.number;
    check_reads(sent.reads);
  }
  check_reads(waiting_);
  KEEL_CHECK(count == read_count_);

  // Reads wait for a broadcast only while another round is in flight, whose end starts theirs.
  KEEL_CHECK(waiting_.empty() || !in_flight_.empty());
}

}  // namespace keel::raft
