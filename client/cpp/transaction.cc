// Sends the calls of a transaction. core/workspace.h decides what they contain.
#include "keel/transaction.h"

#include <algorithm>
#include <chrono>
#include <random>

#include "base/prng.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/workspace.h"

namespace keel::client {

namespace {

// The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
constexpr uint32_t kPauseDoublingsMax = 7;

Status TransactionEndedError() {
  return FailedPrecondition("the transaction has been committed: begin a new one");
}

}  // namespace

struct Transaction::State {
  explicit State(AnyKv keys) : kv(std::move(keys)) {}

  [[nodiscard]] const View& view() const {
    return std::visit([](const auto& each) -> const View& { return each.view(); }, kv);
  }
  // Returns nothing if there is no timeout.
  [[nodiscard]] std::optional<Milliseconds> TimeLeft() const {
    if (view().timeout.count() == 0) return std::nullopt;
    return view().timeout -
           std::chrono::floor<Milliseconds>(std::chrono::steady_clock::now() - began);
  }
  [[nodiscard]] Status TimeoutError() const {
    std::string words =
        "the transaction did not finish within " + std::to_string(view().timeout.count()) + " ms";
    if (conflicts > 0) {
      words += ", after " + std::to_string(conflicts) +
               " conflicts with other clients: read fewer keys, or use Add() for counters";
    }
    return DeadlineExceeded(std::move(words));
  }

  void Fail(Status status) {
    if (failure.ok()) failure = std::move(status);
  }
  void NoteConflict(std::string words) {
    has_conflict = true;
    Fail(Aborted(std::move(words)));
  }

  void Log(Workspace::Write write) {
    if (is_committed) return Fail(TransactionEndedError());
    workspace.Log(std::move(write));
  }

  // Continues a read, or the commit if `query` is null. Returns the next call, or else nothing and
  // sets `rows`.
  std::optional<Txn> Advance(const internal::Query* query, internal::StoredRows* rows) {
    std::optional<Txn> next;
    if (failure.ok() && !workspace.needs_fetch()) {
      if (query == nullptr) {
        next = PlanCommit();
      } else {
        *rows = is_committed ? TransactionEndedError() : workspace.Read(*query);
      }
    }
    if (failure.ok() && workspace.needs_fetch()) next = workspace.PlanFetch();
    if (next.has_value() && TimeLeft().value_or(Milliseconds(1)).count() <= 0) Fail(TimeoutError());
    if (failure.ok()) return next;
    *rows = failure;
    return std::nullopt;
  }

  std::optional<Txn> PlanCommit() {
    // The reads were made at one revision, so without writes there is nothing to check.
    if (!workspace.has_writes()) is_committed = true;
    if (is_committed) return std::nullopt;
    Result<Txn> txn = workspace.PlanCommit();
    if (txn.ok()) return std::move(*txn);
    if (!workspace.needs_fetch()) Fail(txn.status());
    return std::nullopt;
  }

  Operation Send(Txn txn, Done<Result<TxnResult>> done) const {
    const std::optional<Milliseconds> left = TimeLeft();
    const Milliseconds timeout = left ? std::max(*left, Milliseconds(1)) : Milliseconds(0);
    return std::visit(
        [&](const auto& each) {
          return each.WithTimeout(timeout).StartCommit(std::move(txn), std::move(done));
        },
        kv);
  }

  void OnReply(const Result<TxnResult>& reply) {
    const Status status = reply.status();
    if (workspace.needs_fetch()) {
      if (status.ok()) return workspace.OnFetched(*reply);
      // The revision was compacted, or the keys have moved to another shard.
      if (status.code() != Code::kOutOfRange) return Fail(status);
      return NoteConflict("the revision of the transaction's reads is gone: try again");
    }
    if (IsOutcomeUnknown(status)) return Fail(status);
    if (status.code() == Code::kUnimplemented && workspace.FallBackToEtcd()) return;
    // A numbered key has turned out to be one that the transaction also names itself.
    const bool is_duplicate =
        status.message().find("duplicate key given") != std::string_view::npos;
    if (is_duplicate && workspace.ResolveNumbers()) return;
    if (IsTooLarge(status)) {
      return Fail(status.WithContext(
          "the transaction reads or writes too much (by default 128 keys each; with etcd, every "
          "listed key counts): split it, or raise the server's --max-txn-ops"));
    }
    if (status.code() == Code::kAlreadyExists) return Fail(ExplainTakenNumber(status));
    if (!status.ok()) return Fail(status);
    if (!reply->succeeded) {
      return NoteConflict("another client has changed keys that the transaction has read");
    }
    workspace.OnCommitted(*reply);
    is_committed = true;
  }

  internal::StoredRows Run(const internal::Query* query) {
    internal::StoredRows rows = std::vector<internal::StoredRow>();
    while (std::optional<Txn> txn = Advance(query, &rows)) {
      OnReply(internal::Await<Result<TxnResult>>(*view().core, [&](Done<Result<TxnResult>> done) {
        Send(std::move(*txn), std::move(done));
      }));
    }
    return rows;
  }

  const AnyKv kv;
  const std::chrono::steady_clock::time_point began = std::chrono::steady_clock::now();
  uint32_t conflicts = 0;

  // ---- the current attempt ----
  Workspace workspace;
  Status failure;
  bool has_conflict = false;
  bool is_committed = false;
};

// Does the same as State::Run(), on the I/O thread.
class Transaction::AsyncRun final : public Cancellable,
                                    public std::enable_shared_from_this<AsyncRun> {
 public:
  AsyncRun(std::shared_ptr<State> state, std::optional<internal::Query> query,
           Done<internal::StoredRows> done)
      : state_(std::move(state)), query_(std::move(query)), done_(std::move(done)) {}

  Operation Start() {
    state_->view().core->executor().Post([self = shared_from_this()] { self->Continue(); });
    return {.instead = shared_from_this()};
  }
  void CancelOperation() override {
    state_->view().core->executor().Post([self = shared_from_this()] {
      self->is_cancelled_ = true;
      self->running_.Cancel();
    });
  }

 private:
  void Continue() {
    internal::StoredRows rows = std::vector<internal::StoredRow>();
    std::optional<Txn> txn = state_->Advance(query_.has_value() ? &*query_ : nullptr, &rows);
    if (!txn.has_value()) return done_(std::move(rows));
    if (is_cancelled_) {
      state_->Fail(Cancelled("the operation was cancelled"));
      return done_(state_->failure);
    }
    running_ =
        state_->Send(std::move(*txn), [self = shared_from_this()](const Result<TxnResult>& reply) {
          self->running_ = Operation();
          self->state_->OnReply(reply);
          self->Continue();
        });
  }

  const std::shared_ptr<State> state_;
  const std::optional<internal::Query> query_;
  Done<internal::StoredRows> done_;
  Operation running_;
  bool is_cancelled_ = false;
};

int64_t Number::value() const {
  if (!state_->value.has_value()) state_->was_read_early = true;
  return state_->value.value_or(0);
}

std::string Number::text() const {
  if (state_->value.has_value()) return KeyPart(*state_->value).text();
  if (state_->placeholder.empty()) state_->placeholder = NewPlaceholder();
  return state_->placeholder;
}

Transaction::Transaction(AnyKv kv) : state_(std::make_shared<State>(std::move(kv))) {}

internal::StoredRows Transaction::ReadStored(const internal::Query& query) {
  return state_->Run(&query);
}

Operation Transaction::StartRead(internal::Query query, Done<internal::StoredRows> done) {
  return std::make_shared<AsyncRun>(state_, std::move(query), std::move(done))->Start();
}

void Transaction::PutRow(std::string key, Result<std::string> value, Expiry expiry,
                         internal::RowIndexes indexes, bool is_appended) {
  if (!value.ok()) return state_->Fail(internal::NameKeyIn(value.status(), key));
  state_->Log({.key = std::move(key),
               .value = std::move(*value),
               .expiry = expiry,
               .indexes = std::move(indexes),
               .is_appended = is_appended});
}

void Transaction::DeleteRow(std::string key, internal::RowIndexes indexes) {
  state_->Log({.key = std::move(key), .indexes = std::move(indexes)});
}

Number Transaction::Add(std::string key, int64_t delta, Bounds bounds) {
  Number number;
  state_->Log({.key = std::move(key), .number = number.state_, .delta = delta, .bounds = bounds});
  return number;
}

Status Transaction::Commit() { return state_->Run(nullptr).status(); }

Operation Transaction::StartCommit(Done<Status> done) {
  auto report = [done = std::move(done)](const internal::StoredRows& rows) mutable {
    done(rows.status());
  };
  return std::make_shared<AsyncRun>(state_, std::nullopt, std::move(report))->Start();
}

Revision Transaction::revision() const { return state_->workspace.revision(); }

bool Transaction::has_conflict() const { return state_->has_conflict; }

Result<Milliseconds> Transaction::Restart() {
  thread_local Prng prng(std::random_device{}());
  const uint64_t limit_ms = uint64_t{1} << std::min(state_->conflicts++, kPauseDoublingsMax);
  const Milliseconds pause(static_cast<int64_t>(prng.Below(limit_ms)));
  if (state_->TimeLeft().value_or(Milliseconds::max()) <= pause) return state_->TimeoutError();
  state_->workspace.Restart();
  state_->failure = Status();
  state_->has_conflict = false;
  state_->is_committed = false;
  return pause;
}

}  // namespace keel::client
