// The calls of Kv for tables and queues that are not transactions, and the text of ids.
#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>

#include "api/keel/kv.pb.h"
#include "api/keel/tables.pb.h"
#include "base/numbers.h"
#include "base/text.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/view_call.h"
#include "client/cpp/live/worker.h"
#include "keel/kv.h"
#include "keel/transaction.h"

namespace keel::client {

namespace {

constexpr Method kCreateTable{.path = "/keel.api.Tables/Create", .retry = Retry::kIdempotent};
constexpr Method kDropTable{.path = "/keel.api.Tables/Drop", .retry = Retry::kIdempotent};
constexpr Method kClaimTask{.path = "/keel.api.KV/Txn", .retry = Retry::kOnce};
constexpr Method kListTables{
    .path = "/keel.api.Tables/List", .retry = Retry::kRead, .length = Length::kLong};
constexpr Milliseconds kIndexPollInterval{100};
constexpr Milliseconds kAwaitTaskMax{10'000};

Result<api::TablesResponse> CallTables(const View& view, const Method& method,
                                       const google::protobuf::MessageLite& request) {
  using Answer = Result<api::TablesResponse>;
  return internal::Await<Answer>(*view.core, [&](Done<Answer> done) {
    StartCall<api::TablesResponse>(
        view, method, {.kind = Route::Kind::kPreferLeader}, request, std::move(done),
        [](api::TablesResponse* response) { return Answer(std::move(*response)); });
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

void WarnOfDroppedIndexes(const TableDefinition& wanted, const api::Table& table) {
  for (const TableIndex& declared : wanted.indexes) {
    const auto is_same = [&](const api::Index& each) { return IsSameIndex(declared, each); };
    if (std::ranges::any_of(table.indexes(), is_same)) continue;
    PrintWarning("the index on " + Join(declared.fields, ",") + " of '" + wanted.name +
                 "' was dropped: remove it from the program, or call RebuildIndexes()");
  }
}

bool IsCanonicalNumber(std::string_view text) {
  const int64_t number = ParseNumber<int64_t>(text).value_or(-1);
  return number >= 0 && std::to_string(number) == text;
}

// Returns true for "42", "=42", "==42" and so on.
bool IsNumberAfterEqualSigns(std::string_view text) {
  return IsCanonicalNumber(text.substr(std::min(text.find_first_not_of('='), text.size())));
}

// Claims a task, and while there is none, waits until one is due. It waits in several calls, so
// that each one has a time limit. It runs on the I/O thread.
class ClaimRounds final : public Cancellable, public std::enable_shared_from_this<ClaimRounds> {
 public:
  using Answer = Result<std::optional<StoredTask>>;

  ClaimRounds(View view, const ClaimRequest& request, Done<Answer> done)
      : view_(std::move(view)),
        deadline_(std::chrono::steady_clock::now() + ClampDuration(request.options.timeout)),
        done_(std::move(done)) {
    api::ClaimRequest* const claim = claim_.add_success()->mutable_request_claim();
    claim->set_queue(view_.prefix + request.queue);
    claim->set_duration_ms(request.options.duration.count());
    await_.set_queue(claim->queue());
  }

  Operation Start() {
    view_.core->executor().Post([self = shared_from_this()] { self->Claim(); });
    return {.instead = shared_from_this()};
  }
  void CancelOperation() override {
    view_.core->executor().Post([self = shared_from_this()] {
      self->is_cancelled_ = true;
      self->waiting_.Cancel();
    });
  }

 private:
  [[nodiscard]] Milliseconds TimeLeft() const {
    return std::chrono::ceil<Milliseconds>(deadline_ - std::chrono::steady_clock::now());
  }

  // Cancelling this call could leave a task claimed by nobody. So it always needs a timeout.
  void Claim() {
    if (is_cancelled_) return done_(Cancelled("the operation was cancelled"));
    View view = view_;
    if (view.timeout.count() == 0) view.timeout = ClaimOptions().duration;
    Done<Answer> on_reply = [self = shared_from_this()](Answer task) {
      task.ok() && !task->has_value() ? self->AwaitTask() : self->done_(std::move(task));
    };
    StartCall<api::TxnResponse>(view, kClaimTask, {.kind = Route::Kind::kPreferLeader}, claim_,
                                std::move(on_reply), DecodeTask);
  }

  void AwaitTask() {
    if (TimeLeft().count() <= 0) return done_(std::optional<StoredTask>());
    if (is_cancelled_) return done_(Cancelled("the operation was cancelled"));
    const Method method{.path = "/keel.api.Tables/AwaitTask",
                        .retry = Retry::kRead,
                        .length = Length::kLong,
                        .wait = std::clamp(TimeLeft(), Milliseconds(0), kAwaitTaskMax)};
    await_.set_wait_ms(method.wait.count());
    View view = view_;
    if (view.timeout.count() > 0) view.timeout = ClampDuration(view.timeout) + method.wait;
    Done<Result<bool>> on_reply = [self = shared_from_this()](const Result<bool>& is_due) {
      if (!is_due.ok()) return self->done_(is_due.status());
      *is_due ? self->Claim() : self->AwaitTask();
    };
    waiting_ = StartCall<api::AwaitTaskResponse>(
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
  Operation waiting_;
  bool is_cancelled_ = false;
};

}  // namespace

int64_t internal::KeyPartToNumber(std::string_view key_part) {
  // KeyPart writes a negative number as its two's complement, so that it sorts correctly.
  if (key_part.size() > kNumberDigits && key_part.front() == '-') {
    return static_cast<int64_t>(ParseNumber<uint64_t>(key_part.substr(1)).value_or(0));
  }
  return ParseNumber<int64_t>(key_part).value_or(0);
}

std::string internal::KeyPartToId(std::string_view key_part) {
  const int64_t number = KeyPartToNumber(key_part);
  if (number >= 0 && KeyPart(number).text() == key_part) return std::to_string(number);
  return (IsNumberAfterEqualSigns(key_part) ? "=" : "") + std::string(key_part);
}

std::string internal::IdToKeyPart(std::string_view id) {
  if (IsCanonicalNumber(id)) return KeyPart(KeyPartToNumber(id)).text();
  return std::string(id.substr(IsNumberAfterEqualSigns(id) ? 1 : 0));
}

Status Kv::CreateTable(const TableDefinition& table) const {
  api::CreateTableRequest create;
  create.set_name(view_.prefix + table.name);
  create.set_revive(table.revive);
  for (const TableIndex& index : table.indexes) EncodeIndex(index, create.add_indexes());
  if (table.queue.has_value()) {
    create.mutable_queue()->set_max_attempts(table.queue->max_attempts);
    create.mutable_queue()->set_backoff_ms(table.queue->backoff.count());
  }
  api::ListTablesRequest list;
  list.set_name(create.name());
  Result<api::TablesResponse> reply = CallTables(view_, kCreateTable, create);
  while (reply.ok()) {
    if (reply->tables().empty()) return Internal("the reply lacks the table");
    KEEL_ASSIGN_OR_RETURN(const bool are_complete, AreIndexesComplete(table, reply->tables(0)));
    if (are_complete) break;
    std::this_thread::sleep_for(kIndexPollInterval);
    reply = CallTables(view_, kListTables, list);
  }
  if (reply.ok()) WarnOfDroppedIndexes(table, reply->tables(0));
  return reply.status();
}

Status Kv::DropIndex(const std::string& table, const TableIndex& index) const {
  api::DropTableRequest drop;
  drop.set_name(view_.prefix + table);
  EncodeIndex(index, drop.mutable_index());
  return CallTables(view_, kDropTable, drop).status();
}

Operation Kv::StartClaim(ClaimRequest request, Done<Result<std::optional<StoredTask>>> done) const {
  return std::make_shared<ClaimRounds>(view_, request, std::move(done))->Start();
}

}  // namespace keel::client
