#include "server/api/schema/schema_gate.h"

#include <atomic>
#include <optional>
#include <string>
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
// After this time, a write that must be checked again passes the turn for trees on.
constexpr uint64_t kTreeTurnUs = 100'000;
// The write that has this turn is checked under a name of its own. Behind the other checks of its
// user, it would keep all trees waiting.
constexpr char kTreeTurnUser[] = "";
// The client thread does not report that a client has left, so waiting checks are polled.
constexpr uint64_t kSchemaClientPollUs = 50'000;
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
  // Runs on the thread for checks. It takes the newest view, because the leader would refuse the
  // write if any tree has changed while it was waiting.
  Result<std::vector<kv::Compare>> RunCheck(const ApiContext& context,
                                            const SchemaIndex& index) const {
    if (has_client_left) return Cancelled("the client left before its turn");
    if (context.clock().MonotonicMs() > deadline_ms) {
      return Unavailable("too many writes wait for the check of their schema: try again");
    }
    const ViewPtr view = context.view();
    if (!index.IsOf(*view)) return StatusOf(ApiError::kCheckOutOfDate);
    proposal->check.applied = view->applied();
    return index.Check(*view, proposal->command);
  }

  ProposalPtr proposal;
  ProposeDone done;
  std::string user;
  uint64_t deadline_ms = 0;
  std::optional<uint64_t> tree_turn_began_us;  // set while it has that turn
  TimerId poll_timer;
  std::atomic<bool> has_client_left = false;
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
    if (loaded != nullptr) loaded->DropCompiled();  // waiting checks keep the old index alive
  }
  index_ = shared_->index;
  return {};
}

void SchemaGate::BeginCheck(const ProposalPtr& proposal, ProposeDone done) {
  const auto write = std::make_shared<Write>();
  write->proposal = proposal;
  write->done = std::move(done);
  write->user = proposal->reply ? proposal->reply->consumer() : proposal->command.origin.user;
  write->deadline_ms = context_->clock().MonotonicMs() + kSchemaCheckTimeoutMs;
  CatchUp(write);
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
  if (kind != node::WriteCheck::Kind::kPlain && !TakeTreeTurn(write)) return;
  write->proposal->check = {.kind = kind, .applied = view->applied()};
  index_->MayAffect(command.operation) ? PostCheck(write) : Propose(write, {});
}

// A check can take tenths of a second, which would delay all lists on the thread for reads.
void SchemaGate::PostCheck(const WritePtr& write) {
  if (write->proposal->reply.has_value()) PollClient(write);
  auto check = [this, context = context_, write = write, index = index_]() mutable {
    Result<std::vector<kv::Compare>> compares = write->RunCheck(*context, *index);
    // The write holds the client's call, so its last reference must end on the client thread.
    context->client_thread().Post(
        [this, write = std::move(write), compares = std::move(compares)]() mutable {
          OnChecked(write, std::move(compares));
        });
  };
  context_->workers().Post(checks_, write->tree_turn_began_us ? kTreeTurnUser : write->user,
                           std::move(check));
}

void SchemaGate::PollClient(const WritePtr& write) {
  write->has_client_left = !write->proposal->reply->IsWanted();
  write->poll_timer =
      context_->client_thread().PostAfter(kSchemaClientPollUs, [this, weak = std::weak_ptr(write)] {
        if (const WritePtr waiting = weak.lock()) PollClient(waiting);
      });
}

void SchemaGate::OnChecked(const WritePtr& write, Result<std::vector<kv::Compare>> compares) {
  context_->client_thread().Cancel(write->poll_timer);
  if (compares.ok()) return Propose(write, *std::move(compares));
  if (compares.status() == StatusOf(ApiError::kCheckOutOfDate)) return Repeat(write);
  // The client may send the write again in its session, which Refuse would prevent.
  if (compares.status().code() == Code::kCancelled) return Finish(write, compares.status());
  Refuse(write, compares.status());
}

// Writes through other members can make a slow check out of date again and again.
void SchemaGate::Repeat(const WritePtr& write) {
  const uint64_t now_us = context_->clock().MonotonicUs();
  if (now_us - write->tree_turn_began_us.value_or(now_us) >= kTreeTurnUs)
    LeaveTreeTurn(write.get());
  CatchUp(write);
}

// A write that has waited for its turn must catch up again, because others have changed the trees.
bool SchemaGate::TakeTreeTurn(const WritePtr& write) {
  if (write->tree_turn_began_us.has_value()) return true;
  auto on_turn = [this, context = context_, write = write]() mutable {
    context->client_thread().Post([this, write = std::move(write)] {
      write->tree_turn_began_us = context_->clock().MonotonicUs();
      CatchUp(write);
    });
  };
  if (!shared_->tree_turn.TakeOrWait(write->user, std::move(on_turn))) return false;
  write->tree_turn_began_us = context_->clock().MonotonicUs();
  return true;
}

void SchemaGate::LeaveTreeTurn(Write* write) {
  if (!write->tree_turn_began_us.has_value()) return;
  auto leave = [this, user = write->user, began_us = *write->tree_turn_began_us] {
    shared_->tree_turn.Leave(user, context_->clock().MonotonicUs() - began_us);
  };
  write->tree_turn_began_us.reset();
  if (!shared_->tree_turn.HasWaiters()) return leave();
  // The turn stays taken during the pause, so that new writes wait too.
  context_->client_thread().PostAfter(context_->GenerateId() % kTreeWritePauseUsMax,
                                      std::move(leave));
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
    if (IsOutOfDate(applied)) return Repeat(write);
    if (applied.ok() && is_wrapped) {
      auto txn = std::get<kv::TxnResult>(std::move(applied->outcome.answer));
      if (!txn.succeeded) return Repeat(write);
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
  LeaveTreeTurn(write.get());
}

}  // namespace keel::server_api
