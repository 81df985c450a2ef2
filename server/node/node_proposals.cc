// Passes proposals to the core or to the leader, and returns their outcomes.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "server/node/node.h"

namespace keel::node {

namespace {

constexpr uint64_t kRefusedRetryMs = 20;

}  // namespace

void Node::TakeProposals(std::span<PendingProposals::Proposal> proposals) {
  if (proposals.empty()) return;
  if (pending_.size() == 0) batch_sizes_.OnIdle();
  const uint64_t now_ms = NowMs();
  for (PendingProposals::Proposal& proposal : proposals) {
    // The entry is larger than the command, because it has an envelope around it.
    if (proposal.command.size() + 64 > options_.raft.entry_bytes_max) {
      std::move(proposal.done)(Dropped{DropReason::kTooLarge});
      continue;
    }
    pending_.Add(std::move(proposal), now_ms);
  }
  if (core_->role() == raft::Role::kLeader && IsBatching()) return ContinueBatching();
  ScheduleStep();
}

void Node::SubmitProposals() {
  if (!pending_.HasHeld() || NowMs() < proposals_wait_until_ms_) return;
  if (core_->role() == raft::Role::kLeader)
    return IsBatching() ? ContinueBatching() : ProposeLocally();
  if (!core_->leader().IsNone() && core_->leader() == leader_) ForwardTo(leader_);
}

// While entries are being replicated, the leader collects new proposals, so that they cost one
// write and one message in total. It submits them when those entries are committed and the batch
// has its minimum size, when the batch is full, or after a short time.
//
// If several batches are being replicated at once, the members are far apart or their disks are
// slow. Waiting then costs more than larger batches save, so the leader waits less.
bool Node::IsBatching() const {
  const size_t full_size = options_.proposals_per_batch_max / (IsPipelining() ? 2 : 1);
  if (shutdown_.has_begun() || pending_.held() >= full_size) return false;
  if (!IsReplicating() && pending_.held() >= batch_sizes_.minimum()) return false;
  return !batch_began_us_.has_value() || environment_.clock->MonotonicUs() < BatchDueUs();
}

uint64_t Node::BatchDueUs() const {
  const bool awaits_minimum = pending_.held() < batch_sizes_.minimum() && !IsPipelining();
  return *batch_began_us_ + options_.batch_wait_us * (awaits_minimum ? 4 : 1);
}

void Node::ContinueBatching() {
  if (!batch_timer_.IsNone()) return;
  const uint64_t now_us = environment_.clock->MonotonicUs();
  batch_began_us_ = batch_began_us_.value_or(now_us);
  batch_timer_ =
      environment_.roles.node->PostAfter(std::max(BatchDueUs(), now_us) - now_us, [this] {
        batch_timer_ = TimerId();
        ScheduleStep();
      });
}

void Node::FlushBatch() {
  batch_began_us_.reset();
  if (!batch_timer_.IsNone()) environment_.roles.node->Cancel(std::exchange(batch_timer_, {}));
}

uint64_t Node::StampMs() const {
  const uint64_t wall_ms = environment_.clock->WallMs();
  if (KEEL_MUTANT(kLeaderClockAlone)) return wall_ms;
  return cluster_clock_.TimeMs(core_->config(), {.monotonic_ms = NowMs(), .wall_ms = wall_ms});
}

Rejection Node::Admit(const Payload& command, const WriteCheck& check) {
  const uint32_t version = std::min(members_->newest_version(), options_.release.version_max);
  const Rejection rejection = gate_.Check(command.view(), version);
  if (rejection != Rejection::kNone) return rejection;
  return fence_.Admit(check) ? Rejection::kNone : Rejection::kOutOfDate;
}

void Node::ProposeLocally() {
  batch_sizes_.OnBatch(pending_.held());
  FlushBatch();
  const std::vector<PendingProposals::Submitted> taken =
      pending_.Take({core_->id(), core_->term()}, SIZE_MAX, NowMs());
  if (taken.empty()) return;
  const uint64_t stamped_ms = StampMs();
  Batch batch{.from = core_->id(), .boot = boot_};
  std::vector<Envelope> envelopes;
  batch.sequences.reserve(taken.size());
  envelopes.reserve(taken.size());
  for (const PendingProposals::Submitted& proposal : taken) {
    if (const Rejection why = Admit(proposal.command, proposal.check); why != Rejection::kNone) {
      pending_.OnRejected(proposal.sequence, why);
      continue;
    }
    batch.sequences.push_back(proposal.sequence);
    envelopes.push_back({.id = {core_->id(), boot_, proposal.sequence},
                         .stamped_ms = stamped_ms,
                         .command = proposal.command.view()});
  }
  if (batch.sequences.empty()) return;
  raft::Propose propose{.batch = next_batch_, .payloads = EncodeEnvelopes(envelopes)};
  batches_.emplace(next_batch_++, std::move(batch));
  inputs_.push_back({raft::Instant(NowMs()), std::move(propose)});
}

void Node::ForwardTo(NodeId leader) {
  while (pending_.HasHeld()) {
    std::vector<PendingProposals::Submitted> taken =
        pending_.Take({leader, core_->term()}, options_.forward_bytes_max, NowMs());
    if (taken.empty()) return;
    Forward forward{.boot = boot_};
    for (PendingProposals::Submitted& proposal : taken) {
      forward.items.push_back({proposal.sequence, std::move(proposal.command), proposal.check});
    }
    environment_.transport->Send(leader, Lane::kBulk, std::move(forward));
  }
}

// The sequence numbers of one start of a member only grow. If one is not higher than the last, this
// node has already received it, and accepting it again could apply the command twice (pitfall 58).
void Node::OnForward(NodeId from, const Forward& forward) {
  ForwardSeen& last_forward = forwards_seen_[from];
  if (forward.boot < last_forward.boot) return;
  if (forward.boot > last_forward.boot) last_forward = {.boot = forward.boot};
  const uint64_t stamped_ms = StampMs();
  Batch batch{.from = from, .boot = forward.boot};
  std::vector<Envelope> envelopes;
  ForwardReply rejected{.boot = forward.boot};
  for (const Forward::Item& item : forward.items) {
    if (item.sequence <= last_forward.sequence && !KEEL_MUTANT(kForwardAcceptedTwice58)) continue;
    last_forward.sequence = item.sequence;
    if (const Rejection why = Admit(item.command, item.check); why != Rejection::kNone) {
      rejected.items.push_back({.sequence = item.sequence, .rejection = why});
      continue;
    }
    batch.sequences.push_back(item.sequence);
    envelopes.push_back({.id = {from, forward.boot, item.sequence},
                         .stamped_ms = stamped_ms,
                         .command = item.command.view()});
  }
  if (!rejected.items.empty()) {
    environment_.transport->Send(from, Lane::kBulk, std::move(rejected));
  }
  if (batch.sequences.empty()) return;
  Feed(raft::Propose{.batch = next_batch_, .payloads = EncodeEnvelopes(envelopes)});
  batches_.emplace(next_batch_++, std::move(batch));
}

// Tells the sender that the core did not get any of these commands and never will.
void Node::RefuseForward(NodeId from, const Forward& forward) {
  ForwardReply reply{.boot = forward.boot};
  for (const Forward::Item& item : forward.items) {
    reply.items.push_back(
        {.sequence = item.sequence, .refusal = raft::ProposalRefusal::kNotLeader});
  }
  environment_.transport->Send(from, Lane::kBulk, std::move(reply));
}

void Node::OnProposalResult(const raft::ProposalResult& result) {
  const auto found = batches_.find(result.batch);
  KEEL_CHECK(found != batches_.end()) << "the core returned a result for an unknown batch";
  const Batch batch = std::move(found->second);
  batches_.erase(found);
  const bool own = batch.from == core_->id();
  ForwardReply reply{.boot = batch.boot, .term = result.term};
  reply.items.reserve(batch.sequences.size());
  for (size_t i = 0; i < batch.sequences.size(); ++i) {
    ForwardReply::Item item{.sequence = batch.sequences[i]};
    if (i < result.accepted) {
      item.index = result.first + i;
    } else if (i > result.accepted && result.refusal == raft::ProposalRefusal::kTooLarge) {
      // Only the proposal before this one was too large, so this one can be retried.
      item.refusal = raft::ProposalRefusal::kTransferring;
    } else {
      item.refusal = result.refusal;
    }
    reply.items.push_back(item);
  }
  if (own) return OnForwardReply(core_->id(), reply);
  if (result.accepted > 0) pacer_.Await(batch.from, result.first + (result.accepted - 1));
  environment_.transport->Send(batch.from, Lane::kBulk, std::move(reply));
}

void Node::OnForwardReply(NodeId /*from*/, const ForwardReply& reply) {
  if (reply.boot != boot_) return;
  for (const ForwardReply::Item& item : reply.items) {
    if (!item.index.IsNone()) {
      pending_.OnAppended(item.sequence, {item.index, reply.term});
      continue;
    }
    if (item.rejection != Rejection::kNone) {
      pending_.OnRejected(item.sequence, item.rejection);
      continue;
    }
    pending_.Refused(item.sequence, item.refusal, NowMs());
    // A leader that transfers its leadership refuses proposals until the new leader is elected.
    // Retrying at once would only loop.
    proposals_wait_until_ms_ = NowMs() + kRefusedRetryMs;
  }
}

}  // namespace keel::node
