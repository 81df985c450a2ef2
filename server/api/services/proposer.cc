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
  if (!kv::CountsFromNow(command.operation)) return Send(shared, std::move(done));
  // A leader whose machine was suspended has a slow time, and only the clocks of others show that.
  // A linearizable read makes it hear a majority (docs/design/time.md).
  reads_->Add([this, shared, done = std::move(done)](const Result<ViewPtr>& view) mutable {
    view.ok() ? Send(shared, std::move(done)) : std::move(done)(view.status());
  });
}

void Proposer::Send(const ProposalPtr& proposal, ProposeDone done) {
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
