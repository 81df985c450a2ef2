// States what holds between the parts of a node after every task. Each role checks only the fields
// that it owns. Only tests call these functions; see "Invariants" in docs/design/testing.md.
#include <algorithm>
#include <vector>

#include "base/check.h"
#include "server/node/node.h"

namespace keel::node {

void Node::CheckInvariants() const {
  storage_.CheckInvariants();
  if (!environment_.roles.node->IsCurrent()) return;
  core_.CheckInvariants();
  steps_.CheckInvariants();
  requests_.CheckInvariants();
  if (shutdown_.is_closed()) {
    // No step follows, so a request that still waited would never get its outcome.
    KEEL_CHECK(pending().size() == 0 && reads().size() == 0);
    return;
  }
  outbox_.CheckInvariants(core_.durability());
  // The parts act on their copy of the leadership. An old one would let a former leader expire
  // leases and keys.
  KEEL_CHECK(leadership_.is_own == (core_.role() == raft::Role::kLeader));
  KEEL_CHECK(!leadership_.is_own || leadership_.term == core_.term());
}

// ---- the node role ----

// Every input gets its step, and after the first step the core is never left without a timer.
void StepQueue::CheckInvariants() const {
  if (is_stopped_ || is_scheduled_) return;
  KEEL_CHECK(waiting_.empty());
  KEEL_CHECK(tick_at_.IsNone() || !tick_timer_.IsNone());
}

// Messages leave in the order of their writes. One that waits for a write that has completed would
// stay until the next write, which may never come.
void Outbox::CheckInvariants(const raft::Durability& writes) const {
  KEEL_CHECK(std::ranges::is_sorted(waiting_, {}, &Waiting::after));
  for (const Waiting& waiting : waiting_) KEEL_CHECK(writes.IsInFlight(waiting.after));
}

void Requests::CheckInvariants() const {
  pending().CheckInvariants();
  leases_.manager().CheckInvariants();
  // While the core has a lost state or installs a snapshot, it is ahead of the store.
  const bool is_behind = core_.state_lost() || storage_.installation().is_running();
  reads_.CheckInvariants(is_behind ? Index() : core_.applied());
}

void PendingProposals::CheckInvariants() const {
  size_t count = 0;
  size_t held_count = 0;
  size_t bytes = 0;
  std::vector<uint64_t> appended;
  for (size_t i = 0; i < ring_.size(); ++i) {
    const Entry& entry = ring_[i];
    const uint64_t sequence = first_sequence_ + i;
    // Proposals that have ended leave from the front, or the ring would grow without limit.
    KEEL_CHECK(entry.proposal.done || i > 0);
    if (!entry.proposal.done) continue;
    ++count;
    bytes += entry.proposal.command.size() + kOverheadBytes;

    // Take submits all proposals from `first_held_` on. It would skip a held one before that, and
    // a submitted one after it would be applied twice (pitfall 58).
    KEEL_CHECK((entry.stage == Stage::kHeld) == (sequence >= first_held_));
    held_count += entry.stage == Stage::kHeld ? 1 : 0;
    if (entry.stage == Stage::kInLog) appended.push_back(sequence);

    // These two shortcuts must not hide a proposal that is due, or whose leader is lost.
    KEEL_CHECK(first_deadline_ms_ <= entry.deadline_ms);
    if (entry.leader_lost) KEEL_CHECK(!lost_term_.IsNone() && lost_term_ <= entry.leader.term);
  }
  // The limits use these sums, so a leak would refuse all proposals in the end.
  KEEL_CHECK(count == count_ && held_count == held_count_ && bytes == size_bytes_);

  // A proposal in the log has one index, and the others have none. If another entry is applied
  // there, the proposal is submitted again, which is safe only if it has no second place.
  KEEL_CHECK(std::ranges::is_sorted(in_log_));
  std::vector<uint64_t> placed;
  for (const auto& [index, sequence] : in_log_) {
    const bool has_ended =
        sequence < first_sequence_ || !ring_[sequence - first_sequence_].proposal.done;
    if (!has_ended) placed.push_back(sequence);
  }
  std::ranges::sort(placed);
  KEEL_CHECK(placed == appended);
}

void LinearizableReads::CheckInvariants(Index applied) const {
  // A read that waits for an applied index would get its answer only after the next write.
  KEEL_CHECK(waiting_.empty() || waiting_.begin()->first > applied);
  // A retry moves a read from one list to another, so it never exceeds the limit.
  KEEL_CHECK(size() <= options_.reads_max);
}

void LeaseManager::CheckInvariants() const {
  // A leader has a clock exactly while it knows every lease, and the clock always has a next tick.
  // Otherwise leases would expire by mistake, or never.
  const bool knows_leases = !term_.IsNone() && applied_term_ == term_;
  KEEL_CHECK((clock_ != nullptr) == (knows_leases && mode_ == LeaseMode::kRunning));
  if (clock_ != nullptr) {
    KEEL_CHECK(ticking_);
    clock_->CheckInvariants();
  }

  // No request waits for an event that is over.
  KEEL_CHECK(awaiting_apply_.empty() || awaiting_apply_.begin()->first > applied_);
  KEEL_CHECK(awaiting_revoke_.empty() || expiring_);
  // An entry without a renewal would keep its lease alive for ever.
  for (const auto& [id, count] : open_renewals_) KEEL_CHECK(count > 0);
}

// ---- the disk ----

void MemberStorage::CheckInvariants() const {
  if (environment_.roles.wal->IsCurrent()) writer_.CheckInvariants();
  if (environment_.roles.apply->IsCurrent()) apply_.CheckInvariants();
  if (!environment_.roles.node->IsCurrent() || links_.shutdown.is_closed()) return;
  retention_.sizes().CheckInvariants(core_.log());
  if (core_.state_lost() || installation_.is_running()) return;

  // The log drops an entry only when the store has it durably, or a crash would lose it. An
  // engine that has just been opened reports no such index.
  const Index durable = machine().durable();
  KEEL_CHECK(durable.IsNone() || core_.log().base().index <= durable);
  // The store has all that the core counts as applied, and nothing that is not committed.
  const Index applied = view()->applied();
  KEEL_CHECK(core_.applied() <= applied && applied <= core_.delivered());
}

// The marks span exactly the core's log, and ascend, because they are searched by both fields.
void LogSizes::CheckInvariants(const raft::Log& log) const {
  KEEL_CHECK(marks_.front().index == log.base().index && marks_.back().index == log.last().index);
  KEEL_CHECK(std::ranges::is_sorted(marks_, {}, &Mark::index));
  KEEL_CHECK(std::ranges::is_sorted(marks_, {}, &Mark::offset));
}

void WalWriter::CheckInvariants() const {
  if (failed_ || closed_) return;
  log_->CheckInvariants();
  // The vote is saved before the entries of its term, or a start would refuse the log.
  KEEL_CHECK(log_->last().term <= vote_->record().term);
  // If writes are queued, a task is scheduled to write them.
  KEEL_CHECK(scheduled_ || (queue_.empty() && group_.empty()));

  // One report confirms all earlier writes too, so they must stay in order. Commit looks for a
  // snapshot only at the front of a group.
  raft::PersistId previous;
  const auto check_order = [&previous](const Item& item) {
    if (item.persist.id.IsNone()) return;
    KEEL_CHECK(item.persist.id > previous);
    previous = item.persist.id;
  };
  for (const Item& item : group_) {
    check_order(item);
    KEEL_CHECK(&item == &group_.front() || !item.persist.snapshot.has_value());
  }
  std::ranges::for_each(queue_, check_order);
}

void ApplyLoop::CheckInvariants() const {
  if (ended_) return;
  machine_->CheckInvariants();
  // The entries that wait continue the store without a gap, and a task will apply them.
  if (queue_.empty()) return;
  KEEL_CHECK(applied_count_ < queue_.size());
  const Index next = machine_->store().state().applied.Next();
  KEEL_CHECK(queue_[applied_count_].index == next);
  KEEL_CHECK(queue_.back().index.Next() == next + (queue_.size() - applied_count_));
  KEEL_CHECK(scheduled_ || is_paused_);
}

void StateMachine::CheckInvariants() const {
  store().CheckInvariants();
  hub_->CheckInvariants();
  // Watchers learn of every revision, also of one that has no events or came with a snapshot.
  KEEL_CHECK(hub_->current() == store().state().revision);
  // The log is deleted up to the durable index, so that must not run ahead of the state.
  KEEL_CHECK(durable() <= store().state().applied);
  // Other threads read these copies. The first one decides how much of the log may be deleted.
  KEEL_CHECK(archived() == store().archived() && alarms() == store().alarms().raised());
}

}  // namespace keel::node
