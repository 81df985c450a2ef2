#include "server/api/services/proposer.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "kv/auth/authorise.h"
#include "kv/command/traits.h"
#include "kv/command/validate.h"
#include "server/api/limits/write_budget.h"
#include "server/api/release/report_rules.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// After a write with the full budget, its user's turn stays taken for as long again, up to this
// time.
constexpr uint64_t kCostlyWritePauseUsMax = kUsPerSecond;
// A larger command is authorised before it is proposed: if it is going to be denied, it must not
// fill the log of every member.
constexpr size_t kUnauthorisedCommandBytesMax = size_t{3} << 10;

Status AuthoriseIfLarge(const ApiContext& context, const Proposal& proposal) {
  if (proposal.encoded.size() <= kUnauthorisedCommandBytesMax) return {};
  const ViewPtr view = context.view();
  KEEL_ASSIGN_OR_RETURN(const kv::KvError refused,
                        kv::AuthoriseCommand(proposal.command, {.auth = &view->auth()}));
  return StatusOf(refused);
}

// In a session, the client may have used the sequence number for another kind of request before.
ProposeDone RefuseOtherAnswers(const kv::Operation& operation, ProposeDone done) {
  return [is_answer = kv::TraitsOfCommand(operation).is_answer,
          done = std::move(done)](Result<node::Applied> applied) mutable {
    if (applied.ok() && !is_answer(applied->outcome.answer)) {
      return std::move(done)(StatusOf(ApiError::kBadSession));
    }
    std::move(done)(std::move(applied));
  };
}

}  // namespace

void Proposer::Propose(Proposal&& proposal, ProposeDone done) {
  const RequestLimits limits = context_->limits();
  const auto shared = std::make_shared<Proposal>(std::move(proposal));
  kv::Command& command = shared->command;
  SetFirstBudget(limits, &context_->view()->key_cache(), &command);
  const kv::KvError bad = kv::ValidateCommand(command, {.txn_ops_max = limits.txn_ops_max});
  if (bad != kv::KvError::kNone) return std::move(done)(StatusOf(bad));
  shared->Encode();
  if (Status fits = limits.Check(command, shared->encoded.size()); !fits.ok()) {
    return std::move(done)(std::move(fits));
  }
  if (!command.origin.session.IsNone())
    done = RefuseOtherAnswers(command.operation, std::move(done));
  const auto report = FindReport(command, context_->view()->auth());
  if (!report.ok()) return std::move(done)(report.status());
  if (!report->has_value()) return Authorise(shared, std::move(done));
  context_->ToPool(command.origin.user, [this, context = context_, shared, report = **report,
                                         done = std::move(done)]() mutable {
    const ViewPtr view = context->view();
    const Status room = CheckNewReport(
        report, *view,
        view->settings().NumberOr(kv::Setting::kQuotaBytes, context->options().quota_bytes));
    context->client_thread().Post([this, shared, room, done = std::move(done)]() mutable {
      room.ok() ? Authorise(shared, std::move(done)) : Refuse(*shared, room, std::move(done));
    });
  });
}

void Proposer::Authorise(const ProposalPtr& shared, ProposeDone done) {
  const bool counts_from_now =
      kv::AnyPart(kv::TraitsOfCommand(shared->command.operation), &kv::OpTraits::counts_from_now);
  if (!counts_from_now && AuthoriseIfLarge(*context_, *shared).ok())
    return Send(shared, std::move(done));
  // A linearizable read comes before a refusal, because this member may not know the newest
  // permissions. It also comes before a TTL: a leader whose machine was suspended has a slow time,
  // and notices that only when it hears a majority (docs/design/time.md).
  reads_->Add([this, shared, done = std::move(done)](const Result<ViewPtr>& view) mutable {
    if (!view.ok()) return std::move(done)(view.status());
    const Status why = AuthoriseIfLarge(*context_, *shared);
    why.ok() ? Send(shared, std::move(done)) : Refuse(*shared, why, std::move(done));
  });
}

// In a session, an earlier attempt may have been executed when it was still permitted. An invalid
// command under the same sequence number gets the reply of that attempt, or else prevents it.
void Proposer::Refuse(const Proposal& proposal, const Status& why, ProposeDone done) {
  const kv::Origin& origin = proposal.command.origin;
  if (origin.session.IsNone()) return std::move(done)(why);
  Proposal invalid{.command = {origin, kv::SessionOpenOp()}, .reply = proposal.reply};
  invalid.Encode();
  writes_->Add(invalid, [why, done = std::move(done)](Result<node::Applied> applied) mutable {
    if (HasReason(applied.status(), ApiError::kBadCommand)) return std::move(done)(AsRecorded(why));
    std::move(done)(std::move(applied));
  });
}

void Proposer::Send(const ProposalPtr& proposal, ProposeDone done) {
  if (NeedsFirstTurn(proposal->command)) return AwaitTurn(proposal, std::move(done));
  if (!proposal->command.is_trial) return Enqueue(proposal.get(), std::move(done));
  Enqueue(proposal.get(),
          [this, proposal, done = std::move(done)](Result<node::Applied> applied) mutable {
            FinishOrRepeat(proposal, std::move(applied), std::move(done));
          });
}

void Proposer::AwaitTurn(const ProposalPtr& proposal, ProposeDone done) {
  const WriteTurn turn = ChooseWriteTurn(proposal->command);
  turns_->Run(
      turn.key, &context_->client_thread(),
      [this, proposal, turn, done = std::move(done)]() mutable {
        ProposeInTurn(proposal, turn, std::move(done));
      },
      turn.share);
}

void Proposer::ProposeInTurn(const ProposalPtr& proposal, const WriteTurn& turn, ProposeDone done) {
  if (proposal->reply.has_value() && !proposal->reply->IsWanted()) {
    turns_->Leave(turn.key, turn.share);
    return std::move(done)(Cancelled("the client left before its turn"));
  }
  Enqueue(proposal.get(), [this, proposal, turn, began_us = context_->clock().MonotonicUs(),
                           done = std::move(done)](Result<node::Applied> applied) mutable {
    if (proposal->command.is_trial) {
      turns_->Leave(turn.key, turn.share);
    } else {
      const uint64_t took_us = context_->clock().MonotonicUs() - began_us;
      context_->client_thread().PostAfter(std::min(took_us, kCostlyWritePauseUsMax),
                                          [this, turn] { turns_->Leave(turn.key, turn.share); });
    }
    FinishOrRepeat(proposal, std::move(applied), std::move(done));
  });
}

void Proposer::Enqueue(Proposal* proposal, ProposeDone done) {
  proposal->FreeOperation();
  writes_->Add(*proposal, std::move(done));
}

void Proposer::FinishOrRepeat(const ProposalPtr& proposal, Result<node::Applied> applied,
                              ProposeDone done) {
  kv::Command& command = proposal->command;
  if (!command.is_trial || !HasReason(applied.status(), ApiError::kOverBudget)) {
    return std::move(done)(std::move(applied));
  }
  proposal->RestoreOperation();
  SetNextBudget(context_->limits(), &command);
  proposal->Encode();
  AwaitTurn(proposal, std::move(done));
}

}  // namespace keel::server_api
