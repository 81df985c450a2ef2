#include "server/node/requests.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

namespace keel::node {

namespace {

constexpr uint64_t kReadRetryUs = 50'000;

}  // namespace

Requests::Requests(Links links, bool has_kept_state)
    : links_(std::move(links)),
      proposals_(ProposalOptions()),
      reads_({.self = options_.raft.id,
              .boot = options_.raft.boot,
              .reads_max = options_.raft.reads_pending_max,
              .timeout_ms = options_.leader_timeout_ms,
              .has_kept_state = has_kept_state}),
      leases_(LeaseOptions()),
      expiry_(ExpiryOptions()) {}

ProposalRouter::Options Requests::ProposalOptions() {
  const auto cluster_version = [this] {
    return std::min(links_.members.newest_version(), options_.program_version.version_max);
  };
  return {.pending = {.self = options_.raft.id,
                      .boot = options_.raft.boot,
                      .proposals_bytes_max = options_.proposals_bytes_max,
                      .proposals_max = options_.proposals_max,
                      .leader_timeout_ms = options_.leader_timeout_ms,
                      .settle_ms = options_.settle_ms,
                      .election_timeout_ms = options_.raft.election_timeout_ms,
                      .proposal_timeout_ms = options_.proposal_timeout_ms},
          .forward_bytes_max = options_.forward_bytes_max,
          .core = &core_,
          .transport = environment_.transport,
          .cluster_version = cluster_version,
          .stamp = links_.stamp,
          .is_time_confirmed = [this] { return links_.clock.is_confirmed(); },
          .awaits_second_voter =
              [this] { return links_.members.membership()->AwaitsSecondVoter(core_.config()); },
          .is_disk_full = [this] { return storage_.disk().is_full(); }};
}

LeaseRouter::Options Requests::LeaseOptions() {
  const auto propose = [this](kv::Operation operation, Term term, ProposalDone done) {
    Propose({.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
             .essential = true,
             .leader_term = term,
             .done = std::move(done)});
  };
  return {.self = options_.raft.id,
          .boot = options_.raft.boot,
          .timeout_ms = options_.leader_timeout_ms,
          .transport = environment_.transport,
          .manager = {
              .node = environment_.roles.node,
              .clock = environment_.clock,
              .tick_ms = options_.lease_tick_ms,
              .propose = propose,
              .confirm = [this](LeaseManager::Confirmed done) { ConfirmLeader(std::move(done)); },
              .counts = [this]() -> kv::OperationCounts& {
                return storage_.apply().machine().counts();
              }}};
}

KeyExpiry::Options Requests::ExpiryOptions() {
  const auto propose = [this](kv::Operation operation, ProposalDone done) {
    Propose({.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
             .essential = true,
             .leader_term = links_.leadership.term,
             .done = std::move(done)});
  };
  return {.leader_view = [this] { return links_.leadership.is_own ? storage_.view() : nullptr; },
          .propose = propose};
}

void Requests::Propose(Proposal proposal) {
  environment_.roles.node->Post(
      [this, proposal = std::move(proposal)]() mutable { TakeProposals({&proposal, 1}); });
}

void Requests::Read(ReadDone done, ReadWait wait) {
  environment_.roles.node->Post(
      [this, wait, done = std::move(done)]() mutable { TakeRead(std::move(done), wait); });
}

void Requests::TakeProposals(std::span<Proposal> proposals) {
  if (proposals.empty()) return;
  proposals_.Add(proposals, NowMs());
  steps_.ScheduleStep();
}

void Requests::TakeRead(ReadDone done, ReadWait wait) {
  const bool lacks_store =
      wait == ReadWait::kForState && !storage_.installation().is_store_usable();
  if (links_.shutdown.is_closed() || lacks_store || storage_.disk().is_full()) {
    return std::move(done)(raft::ReadRefusal::kNoLeader, {});
  }
  if (const auto id = reads_.Add(std::move(done), NowMs(), wait)) steps_.AddRead(*id);
}

// Any linearizable read proves that the state is complete.
void Requests::CatchUp() {
  if (holds_state() || reads_.size() > 0 || links_.shutdown.has_begun()) return;
  TakeRead([](const ReadOutcome&, const ReadTimes&) {});
}

void Requests::ConfirmLeader(LeaseManager::Confirmed done) {
  ReadDone on_read = [this, done = std::move(done)](const ReadOutcome& outcome,
                                                    const ReadTimes&) mutable {
    // The step that has answered the read may also have ended the leadership.
    const bool leads = core_.role() == raft::Role::kLeader &&
                       core_.term() == links_.leadership.term &&
                       !std::holds_alternative<raft::ReadRefusal>(outcome);
    std::move(done)(leads ? std::optional(core_.commit()) : std::nullopt);
  };
  Read(std::move(on_read), ReadWait::kForLeader);
}

void Requests::FinishReads(const raft::Output& out) {
  const uint64_t now_ms = NowMs();
  for (const raft::ReadReady& ready : out.reads_ready) reads_.OnReady(ready, now_ms);
  if (!out.reads_ready.empty()) reads_.OnApplied(storage_.view(), now_ms);
  bool must_retry = false;
  for (const raft::ReadRefused& refused : out.reads_refused) {
    must_retry |= reads_.OnRefused(refused, now_ms);
  }
  if (!must_retry) return;
  // Without a leader, an immediate retry would only loop.
  environment_.roles.node->PostAfter(kReadRetryUs, [this] { RetryReads(); });
}

void Requests::RetryReads() {
  if (core_.IsCutOff()) return RefuseWaitingRequests();
  std::vector<raft::ReadId> ids = reads_.RetryRefused();
  if (!ids.empty()) steps_.Add(raft::ReadRequest{std::move(ids)});
}

void Requests::OnApplied(AppliedBatch* batch) {
  const uint64_t now_ms = NowMs();
  leases_.manager().OnApplied(std::move(batch->leases));
  for (AppliedBatch::Own& own : batch->own) {
    proposals_.pending().OnApplied(own.sequence, std::move(own.applied));
  }
  proposals_.pending().OnAppliedThrough({batch->through, batch->term}, now_ms);
  if (reads_.size() > 0) reads_.OnApplied(storage_.view(), now_ms);
}

void Requests::Expire(uint64_t now_ms) {
  proposals_.pending().Settle(now_ms);
  reads_.Expire(now_ms);
  if (core_.IsCutOff()) RefuseWaitingRequests();
}

// Other members have a leader, so the clients are better off there.
void Requests::RefuseWaitingRequests() {
  proposals_.pending().DropHeld();
  reads_.EndRefused(NowMs());
  leases_.requests().EndAll();
}

}  // namespace keel::node
