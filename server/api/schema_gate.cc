#include "server/api/schema_gate.h"

#include <mutex>
#include <utility>
#include <variant>

#include "kv/auth/authorise.h"

namespace keel::api {

namespace {

// A write that has not passed in this time is refused.
constexpr uint64_t kSchemaCheckTimeoutMs = 10'000;
// Without a pause between its writes to trees, the leader would always be faster than the others.
constexpr uint64_t kTreeWritePauseUsMax = 3'000;
// The writes to all trees share one turn.
constexpr char kAllTrees[] = "";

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
  CorePtr core;  // keeps the gate alive
  kv::Command command;
  Core::Delivery delivery;
  ProposeDone done;
  uint64_t deadline_ms = 0;
  bool is_queued = false;
};

Status SchemaGate::UpdateIndex(const kv::ReadView& view) {
  if (index_ != nullptr && index_->IsOf(view)) return {};
  SharedState& shared = core_->shared();
  std::unique_lock lock(shared.schemas_mutex);
  if (shared.schemas == nullptr || !shared.schemas->IsOf(view)) {
    lock.unlock();
    KEEL_ASSIGN_OR_RETURN(auto loaded, SchemaIndex::Load(view));
    lock.lock();
    shared.schemas.swap(loaded);
  }
  index_ = shared.schemas;
  return {};
}

Status SchemaGate::Authorise(const kv::ReadView& view, const kv::Command& command) {
  KEEL_ASSIGN_OR_RETURN(const kv::KvError refused,
                        kv::AuthoriseCommand(command, {.auth = &view.auth()}));
  return StatusOf(refused);
}

std::optional<node::WriteCheck> SchemaGate::TryPass(const kv::Operation& operation) {
  if (!std::holds_alternative<kv::PutOp>(operation) &&
      !std::holds_alternative<kv::TxnOp>(operation) &&
      !std::holds_alternative<kv::DeleteRangeOp>(operation)) {
    return node::WriteCheck();
  }
  const kv::ReadView& view = core_->BatchView();
  if (!UpdateIndex(view).ok() || index_->MayAffect(operation)) return std::nullopt;
  return node::WriteCheck{.kind = node::WriteCheck::Kind::kPlain, .applied = view.applied()};
}

void SchemaGate::CheckAndPropose(kv::Command command, Core::Delivery delivery, ProposeDone done) {
  delivery.returns_to_gate = false;
  CatchUp(std::make_shared<Write>(
      Write{.core = core_->shared_from_this(),
            .command = std::move(command),
            .delivery = delivery,
            .done = std::move(done),
            .deadline_ms = core_->clock().MonotonicMs() + kSchemaCheckTimeoutMs}));
}

// An old state could refuse a write because of a schema that was already removed.
void SchemaGate::CatchUp(const WritePtr& write) {
  if (core_->clock().MonotonicMs() > write->deadline_ms) {
    return Finish(write, TooManyRequests("other writes kept changing this tree or its schema"));
  }
  core_->Read(Core::Where::kClientThread, [this, write](const Result<ViewPtr>& view) {
    view.ok() ? Check(write, core_->view()) : Finish(write, view.status());
  });
}

void SchemaGate::Check(const WritePtr& write, const ViewPtr& view) {
  // A user without permission must take neither the turns of others nor room in the log.
  if (const Status why = Authorise(*view, write->command); !why.ok()) return Refuse(write, why);
  if (const Status status = UpdateIndex(*view); !status.ok()) return Finish(write, status);
  const node::WriteCheck::Kind kind = index_->Classify(write->command.operation);
  if (kind != node::WriteCheck::Kind::kPlain && !write->is_queued) {
    write->is_queued = true;
    SerialTasks& turns = core_->shared().tree_writes;
    if (!turns.Enter(kAllTrees, core_, [this, write] { CatchUp(write); })) return;
  }
  write->delivery.check = {.kind = kind, .applied = view->applied()};
  if (!index_->MayAffect(write->command.operation)) return Propose(write, {});
  // A check can take tenths of a second, which would delay all lists on the thread for reads.
  core_->schema_checks().Post(
      [this, core = write->core, write = write, view, index = index_]() mutable {
        Result<std::vector<kv::Compare>> compares =
            Unavailable("too many writes wait for the check of their schema: try again");
        if (core->clock().MonotonicMs() <= write->deadline_ms) {
          compares = index->Check(*view, write->command);
        }
        // The write holds the client's call, so its last reference must end on the client thread.
        core_->ToClientThread([this, write = std::move(write),
                               compares = std::move(compares)]() mutable {
          compares.ok() ? Propose(write, *std::move(compares)) : Refuse(write, compares.status());
        });
      });
}

void SchemaGate::Propose(const WritePtr& write, std::vector<kv::Compare> compares) {
  kv::Command command = write->command;
  // A session would keep a failed compare as the reply to every retry. The fence is enough there.
  const bool is_wrapped = !compares.empty() && command.origin.session.IsNone();
  if (is_wrapped)
    command.operation = AddCompares(std::move(command.operation), std::move(compares));
  core_->Deliver(Payload::Of(kv::EncodeCommand(command)), write->delivery,
                 [this, write, is_wrapped](Result<node::Applied> applied) {
                   if (Core::IsOutOfDate(applied.status())) return CatchUp(write);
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
  const kv::Origin& origin = write->command.origin;
  if (origin.session.IsNone() || why.code() == Code::kUnavailable) return Finish(write, why);
  core_->Deliver(
      Payload::Of(kv::EncodeCommand({.origin = origin, .operation = kv::SessionOpenOp()})),
      {.waiter = write->delivery.waiter, .answer_kind = write->delivery.answer_kind},
      [this, write, why](Result<node::Applied> applied) {
        const bool is_first = applied.status() == StatusOf(kv::KvError::kBadCommand);
        is_first ? Finish(write, why) : Finish(write, std::move(applied));
      });
}

void SchemaGate::Finish(const WritePtr& write, Result<node::Applied> result) {
  std::move(write->done)(std::move(result));
  if (!write->is_queued) return;
  SerialTasks& turns = core_->shared().tree_writes;
  if (!turns.HasWaiters(kAllTrees)) return turns.Leave(kAllTrees);
  // The finished write keeps its turn during the pause, so that new ones wait too.
  core_->client_thread().PostAfter(core_->GenerateId() % kTreeWritePauseUsMax,
                                   [alive = core_->weak_from_this()] {
                                     const CorePtr core = alive.lock();
                                     if (core != nullptr)
                                       core->shared().tree_writes.Leave(kAllTrees);
                                   });
}

}  // namespace keel::api
