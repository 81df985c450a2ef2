#include "server/node/proposals/pending_proposals.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::node {

PendingProposals::Entry* PendingProposals::Find(uint64_t sequence) {
  if (sequence < first_sequence_ || sequence >= next_sequence()) return nullptr;
  Entry& entry = ring_[sequence - first_sequence_];
  return entry.proposal.done ? &entry : nullptr;
}

void PendingProposals::ForEach(const auto& visit) {
  for (uint64_t sequence = first_sequence_, end = next_sequence(); sequence < end; ++sequence) {
    if (Entry* const entry = Find(sequence)) visit(sequence, *entry);
  }
}

void PendingProposals::Add(Proposal proposal, uint64_t now_ms) {
  if (stopped_) return std::move(proposal.done)(Dropped{DropReason::kShuttingDown});
  const size_t cost = proposal.command.size() + kOverheadBytes;
  // Proposals that free space must be accepted even when there is none.
  const auto bound = [&](size_t max) { return proposal.essential ? max + max / 2 : max; };
  if (count_ >= bound(options_.proposals_max) ||
      size_bytes_ + cost > bound(options_.proposals_bytes_max)) {
    return std::move(proposal.done)(Dropped{DropReason::kOverloaded});
  }
  size_bytes_ += cost;
  Hold({.proposal = std::move(proposal), .added_ms = now_ms});
}

void PendingProposals::Hold(Entry&& entry) {
  KEEL_CHECK(static_cast<bool>(entry.proposal.done)) << "a proposal needs a callback";
  entry.stage = Stage::kHeld;
  entry.submitted_ms = 0;
  entry.leader_lost = false;
  SetDeadline(&entry, entry.added_ms + options_.leader_timeout_ms);
  ring_.PushBack(std::move(entry));
  ++count_;
  ++held_count_;
}

PendingProposals::Entry PendingProposals::Remove(uint64_t sequence) {
  Entry entry = std::move(ring_[sequence - first_sequence_]);
  for (; !ring_.empty() && !ring_.front().proposal.done; ++first_sequence_) ring_.PopFront();
  --count_;
  if (entry.stage == Stage::kHeld) --held_count_;
  return entry;
}

void PendingProposals::SetDeadline(Entry* entry, uint64_t deadline_ms) {
  entry->deadline_ms = deadline_ms;
  first_deadline_ms_ = std::min(first_deadline_ms_, deadline_ms);
}

std::vector<Forward::Item> PendingProposals::Take(const Leader& leader, size_t size_bytes_max,
                                                  uint64_t now_ms) {
  std::vector<Forward::Item> taken;
  taken.reserve(held_count_);
  size_t size_bytes = 0;
  for (; held_count_ > 0; ++first_held_) {
    Entry* const entry = Find(first_held_);
    if (entry == nullptr) continue;  // it has timed out
    if (!entry->proposal.leader_term.IsNone() &&
        (leader.id != options_.self || leader.term != entry->proposal.leader_term)) {
      Finish(first_held_, Dropped{DropReason::kNoLeader});
      continue;
    }
    size_bytes += entry->proposal.command.size() + raft::kEntryOverheadBytes;
    if (!taken.empty() && size_bytes > size_bytes_max) break;
    --held_count_;
    entry->stage = Stage::kProposed;
    entry->leader = leader;
    entry->submitted_ms = now_ms;
    entry->why = UnknownReason::kTimedOut;
    SetDeadline(entry, now_ms + options_.proposal_timeout_ms);
    taken.push_back({first_held_, entry->proposal.command});
  }
  return taken;
}

void PendingProposals::OnAppended(uint64_t sequence, const raft::Position& position) {
  Entry* const entry = Find(sequence);
  if (entry == nullptr || entry->stage != Stage::kProposed) return;
  entry->stage = Stage::kInLog;
  const std::pair place(position.index, sequence);
  if (in_log_.empty() || in_log_.back() < place) {
    in_log_.push_back(place);
  } else {
    in_log_.insert(std::upper_bound(in_log_.begin(), in_log_.end(), place), place);
  }
  if (KEEL_MUTANT(kRepliedBeforeCommit8)) {
    Finish(sequence, Applied{.index = position.index, .term = position.term});
  }
}

void PendingProposals::Refused(uint64_t sequence, raft::ProposalRefusal refusal, uint64_t now_ms) {
  const Entry* const entry = Find(sequence);
  if (entry == nullptr || entry->stage != Stage::kProposed) return;
  switch (refusal) {
    case raft::ProposalRefusal::kNotLeader:
    case raft::ProposalRefusal::kTransferring:
      if (KEEL_MUTANT(kOutcomeLost)) return (void)Remove(sequence);
      return HoldAgain(sequence, DropReason::kNoLeader, now_ms);
    case raft::ProposalRefusal::kTooLarge:
      return Finish(sequence, Dropped{DropReason::kTooLarge});
    case raft::ProposalRefusal::kNone:
    case raft::ProposalRefusal::kUncommittedFull:
    case raft::ProposalRefusal::kApplyBacklog:
      return Finish(sequence, Dropped{DropReason::kOverloaded});
  }
}

void PendingProposals::OnRejected(uint64_t sequence, Rejection rejection) {
  const Entry* const entry = Find(sequence);
  if (entry == nullptr || entry->stage != Stage::kProposed) return;
  if (rejection == Rejection::kMalformed) return Finish(sequence, Dropped{DropReason::kMalformed});
  if (rejection == Rejection::kNeedsUpgrade) {
    return Finish(sequence, Dropped{DropReason::kNeedsUpgrade});
  }
  if (rejection == Rejection::kTimeUnknown) {
    return Finish(sequence, Dropped{DropReason::kTimeUnknown});
  }
  if (rejection == Rejection::kOneDisk) return Finish(sequence, Dropped{DropReason::kOneDisk});
  if (rejection == Rejection::kNoSpace) return Finish(sequence, Dropped{DropReason::kNoSpace});
  Finish(sequence, Dropped{DropReason::kShortOfSpace});
}

void PendingProposals::AwaitSpace(uint64_t sequence, uint64_t now_ms) {
  Entry* const entry = Find(sequence);
  if (entry == nullptr || entry->stage != Stage::kProposed) return;
  entry->why_held = DropReason::kShortOfSpace;
  HoldAgain(sequence, DropReason::kShortOfSpace, now_ms);
}

void PendingProposals::Finish(uint64_t sequence, ProposalOutcome outcome) {
  Entry entry = Remove(sequence);
  size_bytes_ -= entry.proposal.command.size() + kOverheadBytes;
  if (!std::holds_alternative<Applied>(outcome)) ++failed_count_;
  std::visit(
      [&entry](auto& ended) {
        ended.times.requested_ms = entry.added_ms;
        ended.times.submitted_ms = entry.submitted_ms;
      },
      outcome);
  std::move(entry.proposal.done)(std::move(outcome));
}

void PendingProposals::OnApplied(uint64_t sequence, Applied applied) {
  if (Find(sequence) == nullptr) {
    ++late_count_;
    return;
  }
  Finish(sequence, std::move(applied));
}

// Requires a proof that the proposal will never be applied under this sequence number.
void PendingProposals::HoldAgain(uint64_t sequence, DropReason reason, uint64_t now_ms) {
  const Entry& entry = *Find(sequence);
  if (!entry.proposal.leader_term.IsNone() ||
      now_ms >= entry.added_ms + options_.leader_timeout_ms) {
    return Finish(sequence, Dropped{reason});
  }
  Hold(Remove(sequence));
}

void PendingProposals::OnAppliedThrough(const raft::Position& last, uint64_t now_ms) {
  while (!in_log_.empty() && in_log_.front().first <= last.index) {
    const uint64_t sequence = in_log_.front().second;
    in_log_.pop_front();
    if (Find(sequence) != nullptr) HoldAgain(sequence, DropReason::kSuperseded, now_ms);
  }
  if (!lost_term_.IsNone() && lost_term_ < last.term) HoldLostBefore(last.term, now_ms);
}

// Terms never decrease along the log, so no entry of an earlier term can be committed any more.
void PendingProposals::HoldLostBefore(Term term, uint64_t now_ms) {
  lost_term_ = Term();
  ForEach([&](uint64_t sequence, const Entry& entry) {
    if (!entry.leader_lost) return;
    if (entry.leader.term >= term) return NoteLost(entry.leader.term);
    HoldAgain(sequence, DropReason::kSuperseded, now_ms);
  });
}

void PendingProposals::NoteLost(Term term) {
  if (lost_term_.IsNone() || term < lost_term_) lost_term_ = term;
}

void PendingProposals::OnSnapshotInstalled() {
  ForEach([&](uint64_t sequence, const Entry& entry) {
    if (entry.stage != Stage::kHeld) Finish(sequence, Unknown{UnknownReason::kReplacedBySnapshot});
  });
}

void PendingProposals::OnLeaderLost(NodeId leader, UnknownReason reason, uint64_t now_ms) {
  // A follower may suspect its leader an election timeout before the others do.
  const bool may_be_early = reason == UnknownReason::kLeaderChanged && leader != options_.self;
  const uint64_t deadline_ms =
      now_ms + options_.settle_ms + (may_be_early ? options_.election_timeout_ms : 0);
  ForEach([&](uint64_t sequence, Entry& entry) {
    if (entry.stage == Stage::kHeld || entry.leader.id != leader) return;
    if (KEEL_MUTANT(kForwardedAgain58) && reason == UnknownReason::kLeaderChanged) {
      return Hold(Remove(sequence));
    }
    entry.leader_lost = true;
    NoteLost(entry.leader.term);
    if (deadline_ms >= entry.deadline_ms) return;
    SetDeadline(&entry, deadline_ms);
    entry.why = reason;
  });
}

void PendingProposals::OnApplyProgress(Index commit, uint64_t now_ms) {
  for (const auto& [index, sequence] : in_log_) {
    if (index > commit) return;
    Entry* const entry = Find(sequence);
    if (entry != nullptr && !entry->leader_lost)
      entry->deadline_ms = now_ms + options_.proposal_timeout_ms;
  }
}

void PendingProposals::Settle(uint64_t now_ms) {
  if (now_ms < first_deadline_ms_) return;
  first_deadline_ms_ = UINT64_MAX;
  ForEach([&](uint64_t sequence, const Entry& entry) {
    if (now_ms < entry.deadline_ms) {
      first_deadline_ms_ = std::min(first_deadline_ms_, entry.deadline_ms);
    } else if (entry.stage == Stage::kHeld) {
      Finish(sequence, Dropped{entry.why_held});
    } else {
      Finish(sequence, Unknown{entry.why});
    }
  });
  // If this node applies nothing, the indexes of ended proposals must not pile up.
  std::erase_if(in_log_, [this](const auto& place) { return Find(place.second) == nullptr; });
}

void PendingProposals::DropHeld() {
  ForEach([&](uint64_t sequence, const Entry& entry) {
    if (entry.stage == Stage::kHeld) Finish(sequence, Dropped{DropReason::kNoLeader});
  });
}

void PendingProposals::Shutdown() {
  stopped_ = true;
  ForEach([&](uint64_t sequence, const Entry& entry) {
    if (entry.stage == Stage::kHeld) return Finish(sequence, Dropped{DropReason::kShuttingDown});
    Finish(sequence, Unknown{UnknownReason::kShuttingDown});
  });
}

}  // namespace keel::node
