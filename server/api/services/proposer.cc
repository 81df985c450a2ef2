#include "server/api/services/proposer.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "kv/command/txn.h"
#include "kv/command/validate.h"
#include "server/api/limits/write_budget.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// After a write with the full budget, its user's turn stays taken for as long again, up to this
// time.
constexpr uint64_t kCostlyWritePauseUsMax = kUsPerSecond;

constexpr const char* kAllowanceTurn = "allowance";
constexpr uint64_t kAllowancePollUs = 5'000;
// About what the log adds to a command.
constexpr uint64_t kEntryOverheadBytes = 64;
constexpr uint64_t kLargeWriteBytes = uint64_t{4} << 10;

uint64_t LogBytes(const Proposal& proposal) {
  return proposal.encoded.size() + kEntryOverheadBytes;
}

// Returns true only for operations that the NOSPACE alarm always refuses.
bool NeedsSpace(const kv::Operation& operation) {
  if (const auto* txn = std::get_if<kv::TxnOp>(&operation)) return kv::Puts(*txn);
  return std::holds_alternative<kv::PutOp>(operation);
}

// Returns the alternative of kv::OutcomeValue that the handler of the operation expects.
size_t AnswerKindOf(const kv::Operation& operation) {
  kv::OutcomeValue answer;
  if (std::holds_alternative<kv::PutOp>(operation)) answer = kv::PutResult();
  if (std::holds_alternative<kv::DeleteRangeOp>(operation)) answer = kv::DeleteRangeResult();
  if (std::holds_alternative<kv::TxnOp>(operation)) answer = kv::TxnResult();
  if (std::holds_alternative<kv::LeaseGrantOp>(operation)) answer = kv::LeaseResult();
  return answer.index();
}

// In a session, the client may have used the sequence number for another kind of request before.
ProposeDone RefuseOtherAnswers(const kv::Operation& operation, ProposeDone done) {
  return [kind = AnswerKindOf(operation),
          done = std::move(done)](Result<node::Applied> applied) mutable {
    if (applied.ok() && applied->outcome.answer.index() != kind) {
      return std::move(done)(StatusOf(ApiError::kBadSession));
    }
    std::move(done)(std::move(applied));
  };
}

// The Quota notices the alarm of another member only at its next poll. By then, large writes could
// have filled that member's disk.
ProposeDone EndAllowanceIfFull(WriteAllowance* allowance, ProposeDone done) {
  return [allowance, done = std::move(done)](Result<node::Applied> applied) mutable {
    if (!applied.ok() && applied.status() == StatusOf(kv::KvError::kNoSpace))
      allowance->Renew({.added_bytes = 0});
    std::move(done)(std::move(applied));
  };
}

}  // namespace

void Proposer::Propose(Proposal&& proposal, ProposeDone done) {
  const RequestLimits limits = context_->limits();
  const auto shared = std::make_shared<Proposal>(std::move(proposal));
  kv::Command& command = shared->command;
  SetFirstBudget(limits, &command);
  const kv::KvError bad = kv::ValidateCommand(command, {.txn_ops_max = limits.txn_ops_max});
  if (bad != kv::KvError::kNone) return std::move(done)(StatusOf(bad));
  shared->Encode();
  if (Status fits = limits.Check(command, shared->encoded.size()); !fits.ok()) {
    return std::move(done)(std::move(fits));
  }
  if (!command.origin.session.IsNone())
    done = RefuseOtherAnswers(command.operation, std::move(done));
  if (!NeedsSpace(command.operation) || allowance_->Take(LogBytes(*shared))) {
    return Send(shared, std::move(done));
  }
  turns_->Run(kAllowanceTurn, &context_->client_thread(),
              [this, shared, done = std::move(done)]() mutable {
                AwaitAllowance(shared, std::move(done));
              });
}

// The proposal has the turn kAllowanceTurn.
void Proposer::AwaitAllowance(const ProposalPtr& proposal, ProposeDone done) {
  if (proposal->reply.has_value() && !proposal->reply->IsWanted()) {
    turns_->Leave(kAllowanceTurn);
    return std::move(done)(Cancelled("the client left before its turn"));
  }
  if (allowance_->Take(LogBytes(*proposal))) {
    turns_->Leave(kAllowanceTurn);
    return Send(proposal, std::move(done));
  }
  context_->node().RunOnApply([this, context = context_, held = proposal,
                               done = std::move(done)](const node::StateMachine& machine) mutable {
    context->client_thread().Post(
        [this, held = std::move(held), is_full = machine.store().IsFull(),
         done = std::move(done)]() mutable { RefuseOrWait(held, is_full, std::move(done)); });
  });
}

void Proposer::RefuseOrWait(const ProposalPtr& proposal, bool is_full, ProposeDone done) {
  if (!is_full) {
    context_->client_thread().PostAfter(kAllowancePollUs,
                                        [this, proposal, done = std::move(done)]() mutable {
                                          AwaitAllowance(proposal, std::move(done));
                                        });
    return;
  }
  turns_->Leave(kAllowanceTurn);
  // In a session, an earlier attempt may have taken effect, and only the log can tell.
  std::move(done)(
      proposal->command.origin.session.IsNone()
          ? StatusOf(kv::KvError::kNoSpace)
          : TooManyRequests("the NOSPACE alarm is raised: delete keys or free disk space"));
}

void Proposer::Send(const ProposalPtr& proposal, ProposeDone done) {
  if (proposal->encoded.size() >= kLargeWriteBytes)
    done = EndAllowanceIfFull(allowance_, std::move(done));
  if (NeedsFirstTurn(proposal->command)) return AwaitTurn(proposal, std::move(done));
  if (!proposal->command.is_trial) return gate_->Add(proposal, std::move(done));
  gate_->Add(proposal,
             [this, proposal, done = std::move(done)](Result<node::Applied> applied) mutable {
               FinishOrRepeat(proposal, std::move(applied), std::move(done));
             });
}

void Proposer::AwaitTurn(const ProposalPtr& proposal, ProposeDone done) {
  const std::string turn = ChooseWriteTurn(proposal->command, context_->GenerateId());
  turns_->Run(turn, &context_->client_thread(),
              [this, proposal, turn, done = std::move(done)]() mutable {
                ProposeInTurn(proposal, turn, std::move(done));
              });
}

void Proposer::ProposeInTurn(const ProposalPtr& proposal, const std::string& turn,
                             ProposeDone done) {
  if (proposal->reply.has_value() && !proposal->reply->IsWanted()) {
    turns_->Leave(turn);
    return std::move(done)(Cancelled("the client left before its turn"));
  }
  gate_->Add(proposal, [this, proposal, turn, began_us = context_->clock().MonotonicUs(),
                        done = std::move(done)](Result<node::Applied> applied) mutable {
    if (proposal->command.is_trial) {
      turns_->Leave(turn);
    } else {
      const uint64_t took_us = context_->clock().MonotonicUs() - began_us;
      context_->client_thread().PostAfter(std::min(took_us, kCostlyWritePauseUsMax),
                                          [this, turn] { turns_->Leave(turn); });
    }
    FinishOrRepeat(proposal, std::move(applied), std::move(done));
  });
}

void Proposer::FinishOrRepeat(const ProposalPtr& proposal, Result<node::Applied> applied,
                              ProposeDone done) {
  kv::Command& command = proposal->command;
  if (applied.ok() || !command.is_trial || applied.status() != StatusOf(kv::KvError::kOverBudget)) {
    return std::move(done)(std::move(applied));
  }
  proposal->RestoreOperation();
  SetNextBudget(context_->limits(), &command);
  proposal->Encode();
  AwaitTurn(proposal, std::move(done));
}

}  // namespace keel::server_api
