// The calls of Kv for tables and queues that are not transactions.
#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>

#include "api/keel/tables.pb.h"
#include "client/cpp/core/view_call.h"
#include "keel/kv.h"

namespace keel::client {

namespace {

constexpr Method kCreateTable{.path = "/keel.api.Tables/Create", .retry = Retry::kIdempotent};
constexpr Method kListTables{
    .path = "/keel.api.Tables/List", .retry = Retry::kRead, .length = Length::kLong};
constexpr Milliseconds kIndexPollInterval{100};
constexpr Milliseconds kClaimRoundMax{10'000};

Result<api::TablesResponse> CallTables(const View& view, const Method& method,
                                       const google::protobuf::MessageLite& request) {
  using Answer = Result<api::TablesResponse>;
  return internal::Await<Answer>(*view.core, [&](Done<Answer> done) {
    StartCall<api::TablesResponse>(
        view, method, {.kind = Route::Kind::kPreferLeader}, request, std::move(done),
        [](api::TablesResponse* response) { return Answer(std::move(*response)); });
  });
}

// Ignores the indexes that other programs have added.
Result<bool> AreIndexesComplete(const TableDefinition& wanted, const api::TablesResponse& reply) {
  bool are_complete = true;
  for (const api::Table& table : reply.tables()) {
    for (const api::Index& index : table.indexes()) {
      const auto is_same = [&](const TableIndex& each) {
        return each.unique == index.unique() && std::ranges::equal(each.fields, index.fields());
      };
      if (!wanted.queue.has_value() && std::ranges::none_of(wanted.indexes, is_same)) continue;
      if (index.state() == api::Index::FAILED) {
        return InvalidArgument("an index of '" + wanted.name + "' has failed: " + index.failure());
      }
      are_complete = are_complete && index.state() == api::Index::READY;
    }
  }
  return are_complete;
}

// Waits for a task in several calls, so that each one has a time limit. It runs on the I/O thread.
class ClaimRounds final : public Cancellable, public std::enable_shared_from_this<ClaimRounds> {
 public:
  using Answer = Result<std::optional<StoredTask>>;

  ClaimRounds(View view, const ClaimRequest& request, Done<Answer> done)
      : view_(std::move(view)),
        deadline_(std::chrono::steady_clock::now() + ClampDuration(request.options.timeout)),
        done_(std::move(done)) {
    request_.set_queue(view_.prefix + request.queue);
    request_.set_duration_ms(request.options.duration.count());
  }

  Operation Start() {
    view_.core->executor().Post([self = shared_from_this()] { self->StartRound(); });
    return {.instead = shared_from_this()};
  }
  void CancelOperation() override {
    view_.core->executor().Post([self = shared_from_this()] {
      self->is_cancelled_ = true;
      self->running_.Cancel();
    });
  }

 private:
  [[nodiscard]] Milliseconds TimeLeft() const {
    return std::chrono::ceil<Milliseconds>(deadline_ - std::chrono::steady_clock::now());
  }

  void StartRound() {
    if (is_cancelled_) return done_(Cancelled("the operation was cancelled"));
    // A claim may be repeated like a read: one whose reply is lost ends by itself. A hedge would
    // take a second task, so the call counts as long.
    const Method method{.path = "/keel.api.Tables/Claim",
                        .retry = Retry::kRead,
                        .length = Length::kLong,
                        .wait = std::clamp(TimeLeft(), Milliseconds(0), kClaimRoundMax)};
    request_.set_wait_ms(method.wait.count());
    View view = view_;
    if (view.timeout.count() > 0) view.timeout = ClampDuration(view.timeout) + method.wait;
    Done<Answer> on_reply = [self = shared_from_this()](Answer task) {
      const bool waits_on = task.ok() && !task->has_value() && self->TimeLeft().count() > 0;
      waits_on ? self->StartRound() : self->done_(std::move(task));
    };
    running_ = StartCall<api::ClaimResponse>(view, method, {.kind = Route::Kind::kPreferLeader},
                                             request_, std::move(on_reply), DecodeTask);
  }

  static Answer DecodeTask(api::ClaimResponse* response) {
    if (!response->has_task()) return std::optional<StoredTask>();
    const api::Task& task = response->task();
    return std::optional(StoredTask{.number = task.number(),
                                    .body = task.body(),
                                    .attempts = task.attempts(),
                                    .claim = task.claim(),
                                    .error = task.error()});
  }

  const View view_;
  const std::chrono::steady_clock::time_point deadline_;
  api::ClaimRequest request_;
  Done<Answer> done_;
  Operation running_;
  bool is_cancelled_ = false;
};

}  // namespace

Status Kv::CreateTable(const TableDefinition& table) const {
  api::CreateTableRequest create;
  create.set_name(view_.prefix + table.name);
  for (const TableIndex& index : table.indexes) {
    api::Index* const to = create.add_indexes();
    for (const std::string& field : index.fields) to->add_fields(field);
    to->set_unique(index.unique);
  }
  if (table.queue.has_value()) {
    create.mutable_queue()->set_max_attempts(table.queue->max_attempts);
    create.mutable_queue()->set_backoff_ms(table.queue->backoff.count());
  }
  api::ListTablesRequest list;
  list.set_name(create.name());
  Result<api::TablesResponse> reply = CallTables(view_, kCreateTable, create);
  while (reply.ok()) {
    KEEL_ASSIGN_OR_RETURN(const bool are_complete, AreIndexesComplete(table, *reply));
    if (are_complete) break;
    std::this_thread::sleep_for(kIndexPollInterval);
    reply = CallTables(view_, kListTables, list);
  }
  return reply.status();
}

Operation Kv::StartClaim(ClaimRequest request, Done<Result<std::optional<StoredTask>>> done) const {
  return std::make_shared<ClaimRounds>(view_, request, std::move(done))->Start();
}

}  // namespace keel::client
