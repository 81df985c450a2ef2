#include "server/api/call/write_queue.h"

#include <memory>
#include <utility>
#include <variant>

#include "base/check.h"
#include "server/api/limits/write_budget.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// A session records each refusal of a command that it has admitted. A command that an operator has
// voided does not reach its session, so an earlier attempt may have been executed.
bool IsRecordedBySession(const Status& refusal) {
  const ErrorDetails& details = *refusal.details();
  return details.retry == ErrorRetry::kNever && details.effect == ErrorEffect::kNotByThisAttempt &&
         !HasReason(refusal, ApiError::kSessionWrongUser) && !HasReason(refusal, ApiError::kVoided);
}

Result<node::Applied> ResultOf(node::ProposalOutcome&& outcome, bool has_session) {
  if (const auto* dropped = std::get_if<node::Dropped>(&outcome)) return StatusOf(*dropped);
  if (const auto* unknown = std::get_if<node::Unknown>(&outcome)) return StatusOf(*unknown);
  auto& applied = std::get<node::Applied>(outcome);
  if (applied.outcome.error != kv::KvError::kNone) {
    const Status refusal = StatusOf(applied.outcome);
    return has_session && IsRecordedBySession(refusal) ? AsRecorded(refusal) : refusal;
  }
  if (applied.outcome.is_partial) return StatusOf(kv::KvError::kSessionAnswerDropped);
  return std::move(applied);
}

}  // namespace

void WriteQueue::Add(const Proposal& proposal, ProposeDone done) {
  if (is_closed_) return;
  if (!MayHaveHugeReply(proposal.command)) return Enqueue(proposal, std::move(done));
  // The reserve of memory has room for one such reply, and they are applied one at a time anyway.
  static constexpr char kTurn[] = "huge reply";
  turns_->Run(
      kTurn, &context_->client_thread(), [this, proposal, done = std::move(done)]() mutable {
        Enqueue(proposal, [this, done = std::move(done)](Result<node::Applied> applied) mutable {
          std::move(done)(std::move(applied));
          turns_->Leave(kTurn);
        });
      });
}

void WriteQueue::Enqueue(const Proposal& proposal, ProposeDone done) {
  KEEL_CHECK(context_->client_thread().IsCurrent()) << "only the client thread may propose";
  const auto at =
      open_.insert(open_.end(), {.done = std::move(done),
                                 .reply = proposal.reply,
                                 .has_session = !proposal.command.origin.session.IsNone()});
  auto on_outcome = [this, context = context_, at](node::ProposalOutcome outcome) {
    // The outcome is on the heap because g++ 12 wrongly reports a variant that is moved within a
    // lambda as uninitialised.
    auto boxed = std::make_unique<node::ProposalOutcome>(std::move(outcome));
    context->client_thread().Post(
        [this, at, boxed = std::move(boxed)] { Finish(at, std::move(*boxed)); });
  };
  if (batch_.proposals.empty()) context_->client_thread().Post([this] { Submit(); });
  batch_.proposals.push_back({.command = proposal.encoded,
                              .essential = proposal.essential,
                              .done = std::move(on_outcome)});
}

void WriteQueue::Submit() { context_->node().Submit(std::exchange(batch_, {})); }

void WriteQueue::Finish(std::list<Open>::iterator at, node::ProposalOutcome&& outcome) {
  Open open = std::move(*at);
  open_.erase(at);
  if (open.reply.has_value()) {
    const bool is_applied = std::holds_alternative<node::Applied>(outcome);
    const uint64_t now_ms = is_applied ? 0 : context_->clock().MonotonicMs();
    std::visit([&](const auto& ended) { open.reply->trace()->Note(ended.times, now_ms); }, outcome);
  }
  std::move(open.done)(ResultOf(std::move(outcome), open.has_session));
}

void WriteQueue::Close() {
  is_closed_ = true;
  batch_ = {};
  open_.clear();
}

}  // namespace keel::server_api
