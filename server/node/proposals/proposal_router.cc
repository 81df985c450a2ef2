#include "server/node/proposals/proposal_router.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"
#include "kv/command/traits.h"
#include "server/node/messages/envelope.h"

namespace keel::node {

namespace {

constexpr uint64_t kRefusedRetryMs = 20;
// An entry is larger than its command by at most this, because of the envelope.
constexpr size_t kEnvelopeRoomBytes = 64;

bool MustSurvive(const kv::Command& command) {
  if (command.origin.IsCluster()) return false;
  const kv::CommandTraits traits = kv::TraitsOfCommand(command.operation);
  return !traits.is_expendable || kv::AnyPart(traits, &kv::OpTraits::Writes);
}

bool IsOfCluster(const Proposal& proposal) {
  const std::optional<kv::Command> command = kv::DecodeCommand(proposal.command.view());
  return command.has_value() && command->origin.IsCluster();
}

}  // namespace

void ProposalRouter::Add(std::span<Proposal> proposals, uint64_t now_ms) {
  const bool is_disk_full = options_.is_disk_full();
  for (Proposal& proposal : proposals) {
    if (proposal.command.size() + kEnvelopeRoomBytes > options_.core->options().entry_bytes_max) {
      std::move(proposal.done)(Dropped{DropReason::kTooLarge});
    } else if (is_disk_full && !IsOfCluster(proposal)) {
      std::move(proposal.done)(Dropped{DropReason::kNoLeader});
    } else {
      pending_.Add(std::move(proposal), now_ms);
    }
  }
}

std::optional<raft::Propose> ProposalRouter::Submit(uint64_t now_ms) {
  if (!HasWaiting(now_ms)) return std::nullopt;
  const raft::Raft& core = *options_.core;
  if (core.role() == raft::Role::kLeader) {
    return Accept(core.id(), TakeWaiting(core.id(), SIZE_MAX, now_ms), now_ms);
  }
  while (!core.leader().IsNone() && pending_.HasHeld()) {
    Forward forward = TakeWaiting(core.leader(), options_.forward_bytes_max, now_ms);
    if (forward.items.empty()) break;
    options_.transport->Send(core.leader(), Traffic::kBulk, std::move(forward));
  }
  return std::nullopt;
}

Forward ProposalRouter::TakeWaiting(NodeId leader, size_t size_bytes_max, uint64_t now_ms) {
  return {.boot = options_.pending.boot,
          .items = pending_.Take({leader, options_.core->term()}, size_bytes_max, now_ms),
          .term = options_.core->term()};
}

// The sequence numbers of one start of a member only grow. If one is not higher than the last, this
// node has already received it, and accepting it again could apply the command twice (pitfall 58).
std::optional<raft::Propose> ProposalRouter::Accept(NodeId from, const Forward& forward,
                                                    uint64_t now_ms) {
  LastForward& last = last_forwards_[from];
  if (forward.boot < last.boot) return std::nullopt;
  if (forward.boot > last.boot) last = {.boot = forward.boot};
  const kv::TimeStamp stamp = options_.stamp();
  Batch batch{.from = from, .boot = forward.boot};
  std::vector<Envelope> envelopes;
  batch.sequences.reserve(forward.items.size());
  envelopes.reserve(forward.items.size());
  ForwardReply rejected{.boot = forward.boot};
  for (const Forward::Item& item : forward.items) {
    if (item.sequence <= last.sequence && !KEEL_MUTANT(kForwardAcceptedTwice58)) continue;
    last.sequence = item.sequence;
    if (forward.term != options_.core->term()) {
      // The sender may already have submitted it again (pending_proposals.h).
      rejected.items.push_back(
          {.sequence = item.sequence, .refusal = raft::ProposalRefusal::kNotLeader});
      continue;
    }
    if (const Rejection why = Check(item); why != Rejection::kNone) {
      rejected.items.push_back({.sequence = item.sequence, .rejection = why});
      continue;
    }
    batch.sequences.push_back(item.sequence);
    envelopes.push_back({.id = {from, forward.boot, item.sequence},
                         .stamped_ms = stamp.time_ms,
                         .monotonic_ms = stamp.monotonic_ms,
                         .command = item.command.view()});
  }
  if (!rejected.items.empty()) Reply(from, std::move(rejected), now_ms);
  if (envelopes.empty()) return std::nullopt;
  batches_.emplace(next_batch_, std::move(batch));
  return raft::Propose{.batch = next_batch_++, .payloads = EncodeEnvelopes(envelopes)};
}

Rejection ProposalRouter::Check(const Forward::Item& item) {
  const Rejection rejection = gate_.Check(item.command.view(), options_.cluster_version());
  if (rejection != Rejection::kNone) return rejection;
  const auto decode = [&item] { return *kv::DecodeCommand(item.command.view()); };
  if (!options_.is_time_confirmed() &&
      kv::AnyPart(kv::TraitsOfCommand(decode().operation), &kv::OpTraits::counts_from_now))
    return Rejection::kTimeUnknown;
  if (options_.awaits_second_voter() && MustSurvive(decode())) return Rejection::kOneDisk;
  if (space_.TakeCredit(item.command.size(), gate_.rewritten_bytes())) return Rejection::kNone;
  return space_.TakeReserve(decode(), item.command.size());
}

void ProposalRouter::RefuseForward(NodeId from, const Forward& forward) {
  ForwardReply reply{.boot = forward.boot};
  for (const Forward::Item& item : forward.items) {
    reply.items.push_back(
        {.sequence = item.sequence, .refusal = raft::ProposalRefusal::kNotLeader});
  }
  options_.transport->Send(from, Traffic::kBulk, std::move(reply));
}

void ProposalRouter::LowerOrphanedAlarm(uint64_t now_ms) {
  const NodeId member = space_.TakeOrphanedAlarm();
  if (member.IsNone()) return;
  const kv::AlarmOp lower{.raise = false, .kind = kv::AlarmKind::kNoSpace, .member = member};
  pending_.Add({.command = Payload::Of(kv::EncodeClusterCommand(lower)),
                .essential = true,
                .done = [](const ProposalOutcome&) {}},
               now_ms);
}

void ProposalRouter::OnStep() { space_.OnStep(options_.core->log().last().index); }

void ProposalRouter::OnResult(const raft::ProposalResult& result, uint64_t now_ms) {
  const auto found = batches_.find(result.batch);
  KEEL_CHECK(found != batches_.end()) << "the core returned a result for an unknown batch";
  const Batch batch = std::move(found->second);
  batches_.erase(found);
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
  Reply(batch.from, std::move(reply), now_ms);
}

void ProposalRouter::Reply(NodeId to, ForwardReply reply, uint64_t now_ms) {
  if (to == options_.core->id()) return OnReply(reply, now_ms);
  options_.transport->Send(to, Traffic::kBulk, std::move(reply));
}

void ProposalRouter::OnReply(const ForwardReply& reply, uint64_t now_ms) {
  if (reply.boot != options_.pending.boot) return;
  for (const ForwardReply::Item& item : reply.items) {
    if (!item.index.IsNone()) {
      pending_.OnAppended(item.sequence, {item.index, reply.term});
    } else if (item.rejection == Rejection::kAwaitsSpace) {
      pending_.AwaitSpace(item.sequence, now_ms);
      paused_until_ms_ = now_ms + kRefusedRetryMs;
    } else if (item.rejection != Rejection::kNone) {
      pending_.OnRejected(item.sequence, item.rejection);
    } else {
      pending_.Refused(item.sequence, item.refusal, now_ms);
      // A leader that transfers its leadership refuses proposals until the new leader is elected.
      // Retrying at once would only loop.
      paused_until_ms_ = now_ms + kRefusedRetryMs;
    }
  }
}

void ProposalRouter::OnLeaderChanged(NodeId old_leader, uint64_t now_ms) {
  paused_until_ms_ = 0;
  space_.OnLeaderChanged(now_ms);
  if (old_leader.IsNone()) return;
  pending_.OnLeaderLost(old_leader, UnknownReason::kLeaderChanged, now_ms);
}

}  // namespace keel::node
