#include "server/node/pending_proposals.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::node {

namespace {

// Approximate size of a table entry and its callback, in addition to the command.
constexpr size_t kOverheadBytes = 256;

}  // namespace

void PendingProposals::Add(Proposal proposal, uint64_t now_ms) {
  if (stopped_) return std::move(proposal.done)(Dropped{DropReason::kShuttingDown});
  const size_t cost = proposal.command.size() + kOverheadBytes;
  // Proposals that free space must be accepted even when there is none.
  const auto bound = [&](size_t max) { return proposal.essential ? max + max / 2 : max; };
  if (entries_.size() >= bound(options_.proposals_max) ||
      size_bytes_ + cost > bound(options_.proposals_bytes_max)) {
    return std::move(proposal.done)(Dropped{DropReason::kOverloaded});
  }
  size_bytes_ += cost;
  Hold({.command = std::move(proposal.command),
        .done = std::move(proposal.done),
        .check = proposal.check,
        .local_only = proposal.local_only,
        .added_ms = now_ms});
}

void PendingProposals::Hold(Entry entry) {
  const uint64_t sequence = next_sequence_++;
  entry.stage = Stage::kHeld;
  entry.submitted_ms = 0;
  entry.deadline_ms = entry.added_ms + options_.leader_timeout_ms;
  deadlines_[entry.deadline_ms].push_back(sequence);
  held_.push_back(sequence);
  entries_.emplace(sequence, std::move(entry));
}

std::vector<PendingProposals::Submitted> PendingProposals::Take(const Leader& leader,
                                                                size_t size_bytes_max,
                                                                uint64_t now_ms) {
  std::vector<Submitted> taken;
  size_t size_bytes = 0;
  while (!held_.empty()) {
    const auto found = entries_.find(held_.front());
    if (found == entries_.end()) {  // it has timed out
      held_.pop_front();
      continue;
    }
    Entry& entry = found->second;
    if (entry.local_only && leader.id != options_.self) {
      held_.pop_front();
      Finish(found, Dropped{DropReason::kNoLeader});
      continue;
    }
    size_bytes += entry.command.size() + raft::kEntryOverheadBytes;
    if (!taken.empty() && size_bytes > size_bytes_max) break;
    held_.pop_front();
    entry.stage = Stage::kProposed;
    entry.leader = leader;
    entry.submitted_ms = now_ms;
    entry.deadline_ms = now_ms + options_.proposal_timeout_ms;
    entry.why = UnknownReason::kTimedOut;
    deadlines_[entry.deadline_ms].push_back(found->first);
    taken.push_back({found->first, entry.command, entry.check});
  }
  return taken;
}

void PendingProposals::OnAppended(uint64_t sequence, const raft::Position& position) {
  const auto found = entries_.find(sequence);
  if (found == entries_.end() || found->second.stage != Stage::kProposed) return;
  found->second.stage = Stage::kInLog;
  found->second.position = position;
  in_log_.emplace_hint(in_log_.end(), position.index, sequence);
  if (KEEL_MUTANT(kRepliedBeforeCommit8)) {
    Finish(found, Applied{.index = position.index, .term = position.term});
  }
}

void PendingProposals::Refused(uint64_t sequence, raft::ProposalRefusal refusal, uint64_t now_ms) {
  const auto found = entries_.find(sequence);
  if (found == entries_.end() || found->second.stage != Stage::kProposed) return;
  switch (refusal) {
    case raft::ProposalRefusal::kNotLeader:
    case raft::ProposalRefusal::kTransferring: {
      Entry entry = std::move(found->second);
      entries_.erase(found);
      if (KEEL_MUTANT(kOutcomeLost)) return;
      if (entry.local_only || now_ms >= entry.added_ms + options_.leader_timeout_ms) {
        return End(std::move(entry), Dropped{DropReason::kNoLeader});
      }
      return Hold(std::move(entry));
    }
    case raft::ProposalRefusal::kTooLarge:
      return Finish(found, Dropped{DropReason::kTooLarge});
    case raft::ProposalRefusal::kNone:
    case raft::ProposalRefusal::kUncommittedFull:
    case raft::ProposalRefusal::kApplyBacklog:
      return Finish(found, Dropped{DropReason::kOverloaded});
  }
}

void PendingProposals::OnOutOfDate(uint64_t sequence) {
  const auto found = entries_.find(sequence);
  if (found == entries_.end() || found->second.stage != Stage::kProposed) return;
  --failed_count_;  // the proposer tries again, so no client sees a failure
  Finish(found, Dropped{.reason = DropReason::kOutOfDate, .command = found->second.command});
}

void PendingProposals::Finish(Entries::iterator found, ProposalOutcome outcome) {
  Entry entry = std::move(found->second);
  if (entry.stage == Stage::kInLog) in_log_.erase({entry.position.index, found->first});
  entries_.erase(found);
  End(std::move(entry), std::move(outcome));
}

void PendingProposals::End(Entry entry, ProposalOutcome outcome) {
  size_bytes_ -= entry.command.size() + kOverheadBytes;
  if (!std::holds_alternative<Applied>(outcome)) ++failed_count_;
  std::visit(
      [&entry](auto& ended) {
        ended.times.requested_ms = entry.added_ms;
        ended.times.submitted_ms = entry.submitted_ms;
      },
      outcome);
  std::move(entry.done)(std::move(outcome));
}

void PendingProposals::OnApplied(uint64_t sequence, Applied applied) {
  const auto found = entries_.find(sequence);
  if (found == entries_.end()) {
    ++late_count_;
    return;
  }
  Finish(found, std::move(applied));
}

void PendingProposals::OnAppliedThrough(const raft::Position& last) {
  while (!in_log_.empty() && in_log_.begin()->first <= last.index) {
    const auto found = entries_.find(in_log_.begin()->second);
    KEEL_CHECK(found != entries_.end()) << "a proposal in the log is missing from the table";
    // Another entry was applied at this proposal's index, so the proposal can never be applied.
    Finish(found, Dropped{DropReason::kSuperseded});
  }
  if (!lost_term_.IsNone() && lost_term_ < last.term) EndLostBefore(last.term);
}

// Terms never decrease along the log, so a proposal at a later index with an earlier term is in no
// member's log. A proposal without a known index may still reach its former leader and be accepted
// if that leader is elected again.
void PendingProposals::EndLostBefore(Term term) {
  lost_term_ = Term();
  for (const uint64_t sequence : Sequences()) {
    const auto found = entries_.find(sequence);
    if (found == entries_.end() || !found->second.leader_lost) continue;
    const bool is_in_log = found->second.stage == Stage::kInLog;
    const Term term_in_log = is_in_log ? found->second.position.term : found->second.leader.term;
    if (term_in_log >= term) {
      NoteLost(term_in_log);
    } else if (is_in_log) {
      Finish(found, Dropped{DropReason::kSuperseded});
    } else if (found->second.link_lost) {
      Finish(found, Unknown{found->second.why});
    }
  }
}

void PendingProposals::NoteLost(Term term) {
  if (lost_term_.IsNone() || term < lost_term_) lost_term_ = term;
}

void PendingProposals::OnSnapshotInstalled() {
  for (const uint64_t sequence : Sequences()) {
    const auto found = entries_.find(sequence);
    if (found == entries_.end() || found->second.stage == Stage::kHeld) continue;
    Finish(found, Unknown{UnknownReason::kReplacedBySnapshot});
  }
}

// Sorted, so that a simulation gives the same result each time.
std::vector<uint64_t> PendingProposals::Sequences() const {
  std::vector<uint64_t> sequences;
  sequences.reserve(entries_.size());
  for (const auto& [sequence, entry] : entries_) sequences.push_back(sequence);
  std::sort(sequences.begin(), sequences.end());
  return sequences;
}

void PendingProposals::OnLeaderLost(NodeId leader, UnknownReason reason, uint64_t now_ms) {
  const uint64_t deadline_ms = now_ms + options_.settle_ms;
  for (const uint64_t sequence : Sequences()) {
    Entry& entry = entries_.at(sequence);
    if (entry.stage == Stage::kHeld || entry.leader.id != leader) continue;
    if (KEEL_MUTANT(kForwardedAgain58) && reason == UnknownReason::kLeaderChanged) {
      if (entry.stage == Stage::kInLog) in_log_.erase({entry.position.index, sequence});
      Entry again = std::move(entry);
      entries_.erase(sequence);
      Hold(std::move(again));
      continue;
    }
    entry.leader_lost = true;
    entry.link_lost = entry.link_lost || reason == UnknownReason::kLinkLost;
    NoteLost(entry.leader.term);
    if (deadline_ms >= entry.deadline_ms) continue;
    entry.deadline_ms = deadline_ms;
    entry.why = reason;
    deadlines_[deadline_ms].push_back(sequence);
  }
}

uint64_t PendingProposals::Settle(uint64_t now_ms) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= now_ms) {
    const std::vector<uint64_t> due = std::move(deadlines_.begin()->second);
    const uint64_t deadline_ms = deadlines_.begin()->first;
    deadlines_.erase(deadlines_.begin());
    for (const uint64_t sequence : due) {
      const auto found = entries_.find(sequence);
      if (found == entries_.end() || found->second.deadline_ms != deadline_ms) continue;
      if (found->second.stage == Stage::kHeld) {
        Finish(found, Dropped{DropReason::kNoLeader});
      } else {
        Finish(found, Unknown{found->second.why});
      }
    }
  }
  if (entries_.empty()) deadlines_.clear();
  return deadlines_.empty() ? 0 : deadlines_.begin()->first;
}

void PendingProposals::Shutdown() {
  stopped_ = true;
  for (const uint64_t sequence : Sequences()) {
    const auto found = entries_.find(sequence);
    if (found == entries_.end()) continue;
    if (found->second.stage == Stage::kHeld) {
      Finish(found, Dropped{DropReason::kShuttingDown});
    } else {
      Finish(found, Unknown{UnknownReason::kShuttingDown});
    }
  }
}

}  // namespace keel::node
