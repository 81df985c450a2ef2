#include "server/api/schema/schema_gate.h"

#include <utility>
#include <variant>

#include "base/mutex.h"
#include "kv/auth/authorise.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// A write that has not passed in this time is refused.
constexpr uint64_t kSchemaCheckTimeoutMs = 10'000;
// Without a pause between its writes to trees, the leader would always be faster than the others.
constexpr uint64_t kTreeWritePauseUsMax = 3'000;
// The writes to all trees share one turn.
constexpr char kAllTrees[] = "";
// A larger command is authorised before it is proposed: if it is going to be denied, it must not
// fill the log of every member.
constexpr size_t kUnauthorisedCommandBytesMax = size_t{3} << 10;

// Checks the permissions for the command's keys.
Status AuthoriseWrite(const kv::ReadView& view, const kv::Command& command) {
  KEEL_ASSIGN_OR_RETURN(const kv::KvError refused,
                        kv::AuthoriseCommand(command, {.auth = &view.auth()}));
  return StatusOf(refused);
}

bool IsOutOfDate(const Result<node::Applied>& applied) {
  return !applied.ok() && applied.status() == StatusOf(ApiError::kCheckOutOfDate);
}

// Returns a transaction that runs the put, delete or transaction if the compares hold.
kv::TxnOp AddCompares(kv::Operation operation, std::vector<kv::Compare> compares) {
  kv::TxnOp txn{.compares = std::move(compares)};
  if (auto* put = std::get_if<kv::PutOp>(&operation)) {
    txn.success.emplace_back(std::move(*put));
  } else if (auto* remove = std::get_if<kv::DeleteRangeOp>(&operation)) {
    txn.success.emplace_back(std::move(*remove));
  } else {
    kv::NestedTxn nested;
    nested.txn.push_back(std::get<kv::TxnOp>(std::move(operation)));
    txn.success.emplace_back(std::move(nested));
  }
  return txn;
}

// Returns the result of the operation that AddCompares has wrapped.
kv::OutcomeValue UnwrapResult(kv::OpResult result) {
  if (auto* put = std::get_if<kv::PutResult>(&result)) return std::move(*put);
  if (auto* remove = std::get_if<kv::DeleteRangeResult>(&result)) return std::move(*remove);
  return std::move(std::get<kv::NestedTxnResult>(result).txn.front());
}

}  // namespace

struct SchemaGate::Write {
  ProposalPtr proposal;
  ProposeDone done;
  uint64_t deadline_ms = 0;
  bool is_queued = false;  // it has or awaits the turn of the writes to trees
  bool has_waited = false;
};

void SchemaGate::Add(const ProposalPtr& proposal, ProposeDone done) {
  if (!TryPass(proposal.get())) return BeginCheck(proposal, std::move(done));
  proposal->FreeOperation();
  writes_->Add(*proposal,
               [this, proposal, done = std::move(done)](Result<node::Applied> applied) mutable {
                 if (!IsOutOfDate(applied)) return std::move(done)(std::move(applied));
                 proposal->RestoreOperation();
                 BeginCheck(proposal, std::move(done));
               });
}

bool SchemaGate::TryPass(Proposal* proposal) {
  const kv::Operation& operation = proposal->command.operation;
  const ViewPtr view = context_->view();
  if (std::holds_alternative<kv::PutOp>(operation) ||
      std::holds_alternative<kv::TxnOp>(operation) ||
      std::holds_alternative<kv::DeleteRangeOp>(operation)) {
    if (!UpdateIndex(*view).ok() || index_->MayAffect(operation)) return false;
    proposal->check = {.kind = node::WriteCheck::Kind::kPlain, .applied = view->applied()};
  }
  // This view may be old, so only Check refuses a write.
  return proposal->encoded.size() <= kUnauthorisedCommandBytesMax ||
         AuthoriseWrite(*view, proposal->command).ok();
}

Status SchemaGate::UpdateIndex(const kv::ReadView& view) {
  if (index_ != nullptr && index_->IsOf(view)) return {};
  MutexLock lock(&shared_->mutex);
  if (shared_->index == nullptr || !shared_->index->IsOf(view)) {
    lock.Unlock();
    KEEL_ASSIGN_OR_RETURN(auto loaded,
                          SchemaIndex::Load(view, context_->options().memory.schemas_bytes));
    lock.Lock();
    shared_->index.swap(loaded);
  }
  index_ = shared_->index;
  return {};
}

void SchemaGate::BeginCheck(const ProposalPtr& proposal, ProposeDone done) {
  CatchUp(std::make_shared<Write>(
      Write{.proposal = proposal,
            .done = std::move(done),
            .deadline_ms = context_->clock().MonotonicMs() + kSchemaCheckTimeoutMs}));
}

// An old state could refuse a write because of a schema that was already removed.
void SchemaGate::CatchUp(const WritePtr& write) {
  if (context_->clock().MonotonicMs() > write->deadline_ms) {
    return Finish(write, TooManyRequests("other writes kept changing this tree or its schema"));
  }
  reads_->Add([this, write](const Result<ViewPtr>& view) {
    view.ok() ? Check(write, context_->view()) : Finish(write, view.status());
  });
}

void SchemaGate::Check(const WritePtr& write, const ViewPtr& view) {
  const kv::Command& command = write->proposal->command;
  // A user without permission must take neither the turns of others nor room in the log.
  if (const Status why = AuthoriseWrite(*view, command); !why.ok()) return Refuse(write, why);
  if (const Status status = UpdateIndex(*view); !status.ok()) return Finish(write, status);
  const node::WriteCheck::Kind kind = index_->Classify(command.operation);
  if (kind != node::WriteCheck::Kind::kPlain && !write->is_queued) return AwaitTreeTurn(write);
  write->proposal->check = {.kind = kind, .applied = view->applied()};
  if (!index_->MayAffect(command.operation)) return Propose(write, {});
  // A check can take tenths of a second, which would delay all lists on the thread for reads.
  checks_->Post([this, context = context_, write = write, view, index = index_]() mutable {
    Result<std::vector<kv::Compare>> compares =
        Unavailable("too many writes wait for the check of their schema: try again");
    if (context->clock().MonotonicMs() <= write->deadline_ms) {
      compares = index->Check(*view, write->proposal->command);
    }
    // The write holds the client's call, so its last reference must end on the client thread.
    context->client_thread().Post(
        [this, write = std::move(write), compares = std::move(compares)]() mutable {
          compares.ok() ? Propose(write, *std::move(compares)) : Refuse(write, compares.status());
        });
  });
}

// A write that has waited for its turn must catch up again, because others have changed the trees.
void SchemaGate::AwaitTreeTurn(const WritePtr& write) {
  write->is_queued = true;
  shared_->tree_writes.Run(kAllTrees, &context_->client_thread(), [this, write] {
    write->has_waited ? CatchUp(write) : Check(write, context_->view());
  });
  write->has_waited = true;
}

void SchemaGate::Propose(const WritePtr& write, std::vector<kv::Compare> compares) {
  Proposal checked = *write->proposal;
  kv::Command& command = checked.command;
  // A session would keep a failed compare as the reply to every retry. The fence is enough there.
  const bool is_wrapped = !compares.empty() && command.origin.session.IsNone();
  if (is_wrapped) {
    command.operation = AddCompares(std::move(command.operation), std::move(compares));
    checked.Encode();
  }
  writes_->Add(checked, [this, write, is_wrapped](Result<node::Applied> applied) {
    if (IsOutOfDate(applied)) return CatchUp(write);
    if (applied.ok() && is_wrapped) {
      auto txn = std::get<kv::TxnResult>(std::move(applied->outcome.answer));
      if (!txn.succeeded) return CatchUp(write);
      applied->outcome.answer = UnwrapResult(std::move(txn.results.front()));
    }
    Finish(write, std::move(applied));
  });
}

// In a session, an earlier attempt may have been executed when it was still valid. An invalid
// command under the same sequence number gets the reply of that attempt, or else prevents it.
void SchemaGate::Refuse(const WritePtr& write, const Status& why) {
  const kv::Origin& origin = write->proposal->command.origin;
  if (origin.session.IsNone() || why.code() == Code::kUnavailable) return Finish(write, why);
  Proposal invalid{.command = {origin, kv::SessionOpenOp()}, .reply = write->proposal->reply};
  invalid.Encode();
  writes_->Add(invalid, [this, write, why](Result<node::Applied> applied) {
    const bool is_first = applied.status() == StatusOf(kv::KvError::kBadCommand);
    is_first ? Finish(write, why) : Finish(write, std::move(applied));
  });
}

void SchemaGate::Finish(const WritePtr& write, Result<node::Applied> result) {
  std::move(write->done)(std::move(result));
  if (!write->is_queued) return;
  if (!shared_->tree_writes.HasWaiters(kAllTrees)) return shared_->tree_writes.Leave(kAllTrees);
  // The finished write keeps its turn during the pause, so that new ones wait too.
  context_->client_thread().PostAfter(context_->GenerateId() % kTreeWritePauseUsMax,
                                      [this] { shared_->tree_writes.Leave(kAllTrees); });
}

}  // namespace keel::server_api
