// The calls of Kv for tables and queues that are not transactions.
#include <algorithm>
#include <chrono>
#include <memory>

#include "api/keel/kv.pb.h"
#include "api/keel/tables.pb.h"
#include "base/text.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/steps.h"
#include "client/cpp/core/view_call.h"
#include "client/cpp/live/worker.h"
#include "keel/kv.h"
#include "keel/query.h"

namespace keel {

namespace {

constexpr Method kCreateTable{.path = "/keel.api.Tables/Create", .retry = Retry::kIdempotent};
constexpr Method kDropTable{.path = "/keel.api.Tables/Drop", .retry = Retry::kIdempotent};
constexpr Method kClaimTask{.path = "/keel.api.KV/Txn", .retry = Retry::kOnce};
constexpr Method kListTables{
    .path = "/keel.api.Tables/List", .retry = Retry::kRead, .length = Length::kLong};
constexpr Milliseconds kIndexPollInterval{100};
constexpr Milliseconds kAwaitTaskMax{10'000};

Operation CallTables(const View& view, const Method& method,
                     const google::protobuf::MessageLite& request,
                     Done<Result<api::TablesResponse>> done) {
  return StartCall<api::TablesResponse>(view, method, {.kind = Route::Kind::kPreferLeader}, request,
                                        std::move(done), [](api::TablesResponse* response) {
                                          return Result<api::TablesResponse>(std::move(*response));
                                        });
}

void EncodeIndex(const TableIndex& index, api::Index* to) {
  for (const std::string& field : index.fields) to->add_fields(field);
  to->set_unique(index.unique);
}

bool IsSameIndex(const TableIndex& declared, const api::Index& index) {
  return declared.unique == index.unique() && std::ranges::equal(declared.fields, index.fields());
}

// Ignores the indexes that other programs have added.
Result<bool> AreIndexesComplete(const TableDefinition& wanted, const api::Table& table) {
  bool are_complete = true;
  for (const api::Index& index : table.indexes()) {
    const auto is_same = [&](const TableIndex& each) { return IsSameIndex(each, index); };
    if (!wanted.queue.has_value() && std::ranges::none_of(wanted.indexes, is_same)) continue;
    if (index.state() == api::Index::FAILED) {
      return InvalidArgument(
          "an index of '" + wanted.name + "' has failed: " + index.failure() +
          "; correct the rows, and " +
          (wanted.queue ? "run keelctl queue create --revive" : "call RebuildIndexes()"));
    }
    are_complete = are_complete && index.state() == api::Index::READY;
  }
  return are_complete;
}

void WarnOfDroppedIndexes(const View& view, const TableDefinition& wanted,
                          const api::Table& table) {
  for (const TableIndex& declared : wanted.indexes) {
    const auto is_same = [&](const api::Index& each) { return IsSameIndex(declared, each); };
    if (std::ranges::any_of(table.indexes(), is_same)) continue;
    Warn(view, "the index on " + Join(declared.fields, ",") + " of '" + wanted.name +
                   "' was dropped: remove it from the program, or call RebuildIndexes()");
  }
}

// Creates a table, and asks for its state until its indexes are complete.
class TableCreation final : public Steps {
 public:
  TableCreation(View view, TableDefinition table, Done<Status> done)
      : Steps(view.core),
        view_(internal::InCurrentTrace(std::move(view))),
        table_(std::move(table)),
        done_(std::move(done)) {}

 private:
  void Begin() override {
    api::CreateTableRequest create;
    create.set_name(view_.prefix + table_.name);
    create.set_revive(table_.revive);
    for (const TableIndex& index : table_.indexes) {
      if (Status named = internal::CheckFieldNames(index.fields); !named.ok())
        return done_(std::move(named));
      EncodeIndex(index, create.add_indexes());
    }
    if (table_.queue.has_value()) {
      create.mutable_queue()->set_max_attempts(table_.queue->max_attempts);
      create.mutable_queue()->set_backoff_ms(table_.queue->backoff.count());
    }
    Send(kCreateTable, create);
  }

  void Send(const Method& method, const google::protobuf::MessageLite& request) {
    if (is_cancelled()) return done_(CancelledError());
    running_ =
        CallTables(view_, method, request, Then([this](const auto& reply) { OnReply(reply); }));
  }

  void OnReply(const Result<api::TablesResponse>& reply) {
    if (!reply.ok()) return done_(reply.status());
    if (reply->tables().empty()) return done_(Internal("the reply lacks the table"));
    const Result<bool> are_complete = AreIndexesComplete(table_, reply->tables(0));
    if (!are_complete.ok()) return done_(are_complete.status());
    if (*are_complete) {
      WarnOfDroppedIndexes(view_, table_, reply->tables(0));
      return done_({});
    }
    Pause(kIndexPollInterval, [this] {
      api::ListTablesRequest list;
      list.set_name(view_.prefix + table_.name);
      Send(kListTables, list);
    });
  }

  const View view_;
  const TableDefinition table_;
  Done<Status> done_;
};

// Claims a task, and while there is none, waits until one is due. It waits in several calls, so
// that each one has a time limit.
class ClaimRounds final : public Steps {
 public:
  using Answer = Result<Optional<StoredTask>>;

  ClaimRounds(View view, const ClaimRequest& request, Done<Answer> done)
      : Steps(view.core),
        view_(internal::InCurrentTrace(std::move(view))),
        deadline_(std::chrono::steady_clock::now() + ClampDuration(request.options.timeout)),
        done_(std::move(done)) {
    api::ClaimRequest* const claim = claim_.add_success()->mutable_request_claim();
    claim->set_queue(view_.prefix + request.queue);
    claim->set_duration_ms(request.options.duration.count());
    await_.set_queue(claim->queue());
  }

 private:
  void Begin() override { Claim(); }

  [[nodiscard]] Milliseconds TimeLeft() const {
    return std::chrono::ceil<Milliseconds>(deadline_ - std::chrono::steady_clock::now());
  }

  // Cancelling this call could leave a task claimed by nobody. So it always needs a timeout.
  void Claim() {
    if (is_cancelled()) return done_(CancelledError());
    View view = view_;
    if (view.timeout.count() == 0) view.timeout = ClaimOptions().duration;
    Done<Answer> on_reply = Then([this](Answer task) {
      task.ok() && !task->has_value() ? AwaitTask() : done_(std::move(task));
    });
    StartCall<api::TxnResponse>(view, kClaimTask, {.kind = Route::Kind::kPreferLeader}, claim_,
                                std::move(on_reply), DecodeTask);
  }

  void AwaitTask() {
    if (TimeLeft().count() <= 0) return done_(std::optional<StoredTask>());
    if (is_cancelled()) return done_(CancelledError());
    const Method method{.path = "/keel.api.Tables/AwaitTask",
                        .retry = Retry::kRead,
                        .length = Length::kLong,
                        .wait = std::clamp(TimeLeft(), Milliseconds(0), kAwaitTaskMax)};
    await_.set_wait_ms(method.wait.count());
    View view = view_;
    if (view.timeout.count() > 0) view.timeout = ClampDuration(view.timeout) + method.wait;
    Done<Result<bool>> on_reply = Then([this](const Result<bool>& is_due) {
      if (!is_due.ok()) return done_(is_due.status());
      *is_due ? Claim() : AwaitTask();
    });
    running_ = StartCall<api::AwaitTaskResponse>(
        view, method, {.kind = Route::Kind::kPreferLeader}, await_, std::move(on_reply),
        [](api::AwaitTaskResponse* response) { return Result<bool>(response->is_due()); });
  }

  static Answer DecodeTask(api::TxnResponse* response) {
    if (response->responses().empty()) return MissingAnswerError();
    const api::ClaimResponse& claimed = response->responses(0).response_claim();
    if (!claimed.has_task()) return std::optional<StoredTask>();
    const api::Task& task = claimed.task();
    return std::optional(StoredTask{.number = task.number(),
                                    .body = task.body(),
                                    .attempts = task.attempts(),
                                    .claim = task.claim(),
                                    .error = task.error()});
  }

  const View view_;
  const std::chrono::steady_clock::time_point deadline_;
  api::TxnRequest claim_;
  api::AwaitTaskRequest await_;
  Done<Answer> done_;
};

}  // namespace

Operation Kv::StartCreateTable(TableDefinition request, Done<Status> done) const {
  return std::make_shared<TableCreation>(view_, std::move(request), std::move(done))->Start();
}

Operation Kv::StartDropIndex(DropIndexRequest request, Done<Status> done) const {
  api::DropTableRequest drop;
  drop.set_name(view_.prefix + request.table);
  EncodeIndex(request.index, drop.mutable_index());
  return CallTables(view_, kDropTable, drop,
                    [done = std::move(done)](const auto& reply) mutable { done(reply.status()); });
}

Operation Kv::StartClaim(ClaimRequest request, Done<Result<Optional<StoredTask>>> done) const {
  return std::make_shared<ClaimRounds>(view_, request, std::move(done))->Start();
}

}  // namespace keel
