// Sends the calls of a transaction. core/workspace.h decides what they contain.
#include "keel/transaction.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <random>

#include "api/errors/list.h"
#include "base/prng.h"
#include "client/cpp/core/steps.h"
#include "client/cpp/core/workspace.h"

namespace keel {

namespace {

// The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
constexpr uint32_t kPauseDoublingsMax = 7;
// A call gets this time even at the end of the timeout, since a commit that is cut short has no
// known outcome.
constexpr Milliseconds kCallTimeoutMin{1'000};

Status TransactionEndedError() {
  return FailedPrecondition("the transaction has been committed: begin a new one");
}

Status OverlapError() {
  return FailedPrecondition(
      "a transaction runs one operation at a time: wait for each before the next read or write, "
      "and read several keys with GetMany()");
}

}  // namespace

struct Transaction::State {
  State(Kv keys, std::optional<SettleRequest> last)
      : kv(ObserverOf(keys.view()).traceparent ? Kv(internal::InCurrentTrace(keys.view()))
                                               : std::move(keys)),
        finish(std::move(last)) {}

  [[nodiscard]] const View& view() const { return kv.view(); }
  // Returns nothing if there is no timeout.
  [[nodiscard]] std::optional<Milliseconds> TimeLeft() const {
    if (view().timeout.count() == 0) return std::nullopt;
    if (finish.has_value() && !has_conflict) return view().timeout;
    return view().timeout -
           std::chrono::floor<Milliseconds>(std::chrono::steady_clock::now() - began);
  }
  [[nodiscard]] Status TimeoutError() const {
    std::string words =
        "the transaction did not finish within " + std::to_string(view().timeout.count()) + " ms";
    if (conflicts == 0) return DeadlineExceeded(std::move(words));
    words += ", after " + std::to_string(conflicts) +
             " conflicts with other clients: read fewer keys, or use Add() for counters";
    return WithKind(DeadlineExceeded(std::move(words)), ErrorKind::kConflict);
  }

  // While an operation runs, the state belongs to the I/O thread. Any other use fails the
  // transaction.
  [[nodiscard]] bool Overlaps() {
    const bool overlaps = is_busy;
    if (overlaps) has_overlapped = true;
    return overlaps;
  }
  void Fail(Status status) {
    if (failure.ok()) failure = std::move(status);
  }
  void NoteConflict(std::string words) {
    has_conflict = true;
    Fail(Aborted(std::move(words)));
  }

  // Continues a read, or the commit if `read` is null. Returns the next call, or else nothing and
  // sets `rows`.
  std::optional<Txn> Advance(const internal::ReadRequest* read, Rows* rows) {
    if (has_overlapped && !is_committed) Fail(OverlapError());
    if (failure.ok() && read != nullptr && (is_committed || !read->ok())) {
      *rows = is_committed ? TransactionEndedError() : read->status();
      return std::nullopt;
    }
    std::optional<Txn> next;
    if (failure.ok()) next = read == nullptr ? PlanCommit() : workspace.PlanPreview(**read);
    if (next.has_value() && TimeLeft().value_or(Milliseconds(1)).count() <= 0) Fail(TimeoutError());
    if (!failure.ok()) {
      *rows = failure;
      return std::nullopt;
    }
    if (read != nullptr && !next.has_value()) *rows = workspace.Read(**read);
    return next;
  }

  std::optional<Txn> PlanCommit() {
    if (finish.has_value() && !is_committed) workspace.Log(*finish, Number());
    // The reads were made at one revision, so without writes there is nothing to check.
    if (!workspace.has_writes()) is_committed = true;
    if (is_committed) return std::nullopt;
    Result<Txn> txn = workspace.PlanCommit();
    if (txn.ok()) return std::move(*txn);
    Fail(txn.status());
    return std::nullopt;
  }

  // `from` is `kv`, or a copy of it in the trace of the caller.
  Operation Send(const Kv& from, Txn txn, Done<Result<TxnResult>> done) const {
    const std::optional<Milliseconds> left = TimeLeft();
    const Milliseconds timeout =
        left ? std::max(*left, std::min(kCallTimeoutMin, view().timeout)) : Milliseconds(0);
    return from.WithTimeout(timeout).StartCommit(std::move(txn), std::move(done));
  }

  void OnReply(bool is_preview, const Result<TxnResult>& reply) {
    const Status status = reply.status();
    // The revision was compacted, or a restore has rolled it back.
    if (is_preview &&
        (HasReason(status, ApiError::kCompacted) || HasReason(status, ApiError::kFutureRevision))) {
      return NoteConflict("the revision of the transaction's reads is gone: try again");
    }
    if (IsTooLarge(status)) {
      return Fail(status.WithContext("the transaction reads or writes too much: split it"));
    }
    if (!status.ok()) return Fail(status);
    if (is_preview) {
      // Each page of a long query gets the whole timeout, but conflicts must not go on for ever.
      if (workspace.OnPreview(*reply) && conflicts == 0) began = std::chrono::steady_clock::now();
      return;
    }
    if (!reply->succeeded) {
      return NoteConflict("another client has changed keys that the transaction has read");
    }
    workspace.OnCommitted(*reply);
    is_committed = true;
  }

  // Returns how long the next attempt should wait.
  Result<Milliseconds> Restart() {
    if (Overlaps()) return OverlapError();
    if (finish.has_value() && conflicts == 0) began = std::chrono::steady_clock::now();
    thread_local Prng prng(std::random_device{}());
    const uint64_t limit_ms = uint64_t{1} << std::min(conflicts++, kPauseDoublingsMax);
    const Milliseconds pause(static_cast<int64_t>(prng.Below(limit_ms)));
    if (TimeLeft().value_or(Milliseconds::max()) <= pause) return TimeoutError();
    workspace = Workspace();
    failure = Status();
    has_conflict = false;
    is_committed = false;
    return pause;
  }

  Rows Run(const internal::ReadRequest* read) {
    if (Overlaps()) return OverlapError();
    Rows rows = internal::ReadResult();
    while (std::optional<Txn> txn = Advance(read, &rows)) {
      OnReply(read != nullptr,
              internal::Await<Result<TxnResult>>(*view().core, [&](Done<Result<TxnResult>> done) {
                Send(kv, std::move(*txn), std::move(done));
              }));
    }
    return rows;
  }

  const Kv kv;
  // This is set for the transaction of a task, whose timeout limits each call, and the time from
  // the first conflict to the beginning of the last attempt.
  const std::optional<SettleRequest> finish;
  std::chrono::steady_clock::time_point began = std::chrono::steady_clock::now();
  const Dispatcher::Pin pin = view().core->pin();
  uint32_t conflicts = 0;
  std::atomic<bool> is_busy = false;
  std::atomic<bool> has_overlapped = false;

  // ---- the current attempt ----
  Workspace workspace;
  Status failure;
  bool has_conflict = false;
  bool is_committed = false;
};

// Does the same as State::Run(), on the I/O thread.
class Transaction::AsyncRun final : public Steps {
 public:
  AsyncRun(std::shared_ptr<State> state, std::optional<internal::ReadRequest> read, Done<Rows> done)
      : Steps(state->view().core),
        state_(std::move(state)),
        kv_(internal::InCurrentTrace(state_->view())),
        read_(std::move(read)),
        done_(std::move(done)),
        overlaps_(state_->is_busy.exchange(true)) {
    if (overlaps_) state_->has_overlapped = true;
  }

 private:
  void Begin() override {
    if (overlaps_) return done_(OverlapError());
    Rows rows = internal::ReadResult();
    std::optional<Txn> txn = state_->Advance(read_.has_value() ? &*read_ : nullptr, &rows);
    if (!txn.has_value()) return End(std::move(rows));
    if (is_cancelled()) {
      state_->Fail(CancelledError());
      return End(state_->failure);
    }
    running_ = state_->Send(kv_, std::move(*txn), Then([this](const Result<TxnResult>& reply) {
                              state_->OnReply(read_.has_value(), reply);
                              Begin();
                            }));
  }
  void End(Rows rows) {
    state_->is_busy = false;
    done_(std::move(rows));
  }

  const std::shared_ptr<State> state_;
  const Kv kv_;
  const std::optional<internal::ReadRequest> read_;
  Done<Rows> done_;
  const bool overlaps_;
};

std::vector<QueryRequest> internal::QueriesForKeys(std::vector<std::string> keys) {
  std::vector<QueryRequest> queries;
  queries.reserve(keys.size());
  for (std::string& key : keys) queries.push_back({.range = KeyRange::One(std::move(key))});
  return queries;
}

std::vector<QueryRequest> internal::QueriesForList(const std::string& prefix, const KeyPart& last,
                                                   const ListOptions& options) {
  KeyRange range = KeyRange::Prefix(prefix);
  const std::string& after = last.text();
  if (!after.empty() && options.descending) range.end = prefix + after;
  if (!after.empty() && !options.descending) range.begin = prefix + after + '\0';
  return {{.range = std::move(range), .descending = options.descending, .limit = options.limit}};
}

Number::Number() : state_(std::make_shared<internal::NumberState>()) {}

int64_t Number::value() const {
  if (state_->value.has_value()) return *state_->value;
  if (state_->run.expired())
    throw Error(FailedPrecondition("this write has no number, because it was not committed"));
  state_->was_read_early = true;
  return 0;
}

bool Reference::operator==(const Reference& other) const {
  if (!is_pending() && !other.is_pending()) return number() == other.number();
  return insert_ && other.insert_ && insert_->state_ == other.insert_->state_;
}

Transaction::Transaction(Kv kv) : state_(std::make_shared<State>(std::move(kv), std::nullopt)) {}

Transaction::Transaction(Kv kv, SettleRequest finish)
    : state_(std::make_shared<State>(std::move(kv), std::move(finish))) {}

const Dispatcher& Transaction::core() const { return *state_->view().core; }

Transaction::Rows Transaction::ReadStored(const internal::ReadRequest& request) {
  return state_->Run(&request);
}

Operation Transaction::StartRead(std::shared_ptr<State> state, internal::ReadRequest request,
                                 Done<Rows> done) {
  return std::make_shared<AsyncRun>(std::move(state), std::move(request), std::move(done))->Start();
}

void Transaction::PutEncoded(std::string key, Result<std::string> value, Expiry expiry) {
  if (!value.ok()) return (void)Log(internal::NameKeyIn(value.status(), key));
  if (expiry.ttl.has_value()) expiry.ttl = std::max(*expiry.ttl, Milliseconds(1));
  const bool keeps_expiry = !expiry.ttl.has_value() && expiry.expires_at_ms == 0 &&
                            expiry.lease.IsNone() && !expiry.never;
  Log(PutRequest(std::move(key), std::move(*value),
                 {.lease = expiry.lease,
                  .ttl = expiry.ttl,
                  .expires_at_ms = expiry.expires_at_ms,
                  .ignore_lease = keeps_expiry}));
}

void Transaction::Delete(std::string key) { Log(DeleteRequest(KeyRange::One(std::move(key)))); }

Number Transaction::Add(std::string key, Delta delta, Bounds bounds) {
  return Log(AddRequest(std::move(key), delta, {.min = bounds.min, .max = bounds.max}));
}

Number Transaction::Log(Result<Txn::Step> step) {
  Number number;
  if (state_->Overlaps()) return number;
  state_->Fail(state_->is_committed ? TransactionEndedError() : step.status());
  if (state_->failure.ok()) state_->workspace.Log(std::move(*step), number);
  return number;
}

Result<uint32_t> Transaction::FindInsert(const Reference& reference) const {
  if (state_->Overlaps()) return OverlapError();
  // A transaction that has failed has not listed its later inserts.
  KEEL_RETURN_IF_ERROR(state_->failure);
  if (const auto insert = state_->workspace.FindInsert(reference)) return *insert;
  return InvalidArgument(
      "a reference is from another transaction, or from another run of this one, which has not "
      "committed");
}

Result<std::vector<FieldReference>> Transaction::FindInserts(const References& references) const {
  std::vector<FieldReference> fields;
  for (const auto& [field, reference] : references) {
    if (!reference.is_pending()) {
      return InvalidArgument("the reference for '" + field +
                             "' is not pending: put its number() into the row");
    }
    KEEL_ASSIGN_OR_RETURN(const uint32_t insert, FindInsert(reference));
    fields.push_back({.field = field, .insert = insert});
  }
  return fields;
}

Status Transaction::CommitNow() { return state_->Run(nullptr).status(); }

Operation Transaction::StartCommit(std::shared_ptr<State> state, Done<Status> done) {
  auto report = [done = std::move(done)](const Rows& rows) mutable { done(rows.status()); };
  return std::make_shared<AsyncRun>(std::move(state), std::nullopt, std::move(report))->Start();
}

Revision Transaction::revision() const { return state_->workspace.revision(); }

bool Transaction::has_conflict() const { return !state_->is_busy && state_->has_conflict; }

Operation Transaction::StartRestart(const std::shared_ptr<State>& state, Done<Status> done) {
  const Result<Milliseconds> pause = state->Restart();
  return state->view().core->Pause(
      pause.value_or(Milliseconds(0)),
      [refusal = pause.status(), done = std::move(done)](const Status& early) mutable {
        done(refusal.ok() ? early : refusal);
      });
}

// A transaction already splits its reads into calls at one revision.
Operation Kv::StartGetMany(std::vector<std::string> keys,
                           Done<Result<std::vector<Optional<KeyValue>>>> done) const {
  auto report = [done = std::move(done)](Transaction::Rows rows) mutable {
    if (!rows.ok()) return done(rows.status());
    std::vector<Optional<KeyValue>> kvs;
    for (QueryResult& answer : rows->answers) {
      kvs.push_back(answer.rows.empty() ? std::nullopt : std::optional(std::move(answer.rows[0])));
    }
    done(std::move(kvs));
  };
  return Transaction::StartRead(Transaction(*this).state_,
                                internal::QueriesForKeys(std::move(keys)), std::move(report));
}

}  // namespace keel
