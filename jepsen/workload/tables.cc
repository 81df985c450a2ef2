// A workload of tables and queues. judges.h lists its operations.
//
// A shop has the table /tables/SHOP/orders and the queue /tables/SHOP/tasks. An order has these
// fields, which are all integers:
//   id      chosen by the client
//   user    always has an index
//   code    always has a unique index
//   color   has an index that is added and dropped all the time
//   done    how often a worker has finished the order's task
#include <array>
#include <cstdlib>
#include <deque>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "api/keel/kv.pb.h"
#include "api/keel/tables.pb.h"
#include "base/table_prefixes.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kTableClients = 8;
// Then the workload opens a new shop. The old one has so many rows that an index takes three steps.
constexpr int64_t kStepsPerTable = 3'000;
constexpr std::array kIndexedFields = {"user", "code", "color"};
constexpr uint64_t kFieldValues = 3'000;
constexpr int64_t kQueriedValues = 200;
constexpr int64_t kShortClaimMs = 200;

std::string TableOf(const Call& call, const std::string& name) {
  return PrefixOf("tables") + std::to_string(call.key->integer) + "/" + name;
}

std::string IdOfRow(int64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(20 - digits.size(), '0') + digits;
}

Value NumberOfRow(const mvccpb::KeyValue& row) {
  return NumberOf(row.key().substr(row.key().rfind('/') + 1));
}

// Returns nil if the JSON does not have this field at any level.
Value IntegerField(const std::string& json, const std::string& name) {
  const size_t at = json.find('"' + name + "\":");
  if (at == std::string::npos) return Value::Nil();
  return Value::Integer(std::strtoll(json.c_str() + at + name.size() + 3, nullptr, 10));
}

keel::api::CreateTableRequest MakeCreateTable(const Call& call) {
  keel::api::CreateTableRequest create;
  create.set_name(TableOf(call, call.value.text == "tasks" ? "tasks" : "orders"));
  if (call.value.text == "tasks") {
    create.mutable_queue()->set_max_attempts(3);
    create.mutable_queue()->set_backoff_ms(20);
  } else if (call.value.text == "color") {
    create.add_indexes()->add_fields("color");
  } else {
    create.add_indexes()->add_fields("user");
    create.add_indexes()->add_fields("code");
    create.mutable_indexes(1)->set_unique(true);
  }
  return create;
}

keel::api::DropTableRequest MakeDropTable(const Call& call) {
  keel::api::DropTableRequest drop;
  drop.set_name(TableOf(call, call.value.text == "tasks" ? "tasks" : "orders"));
  if (call.value.text == "color") drop.mutable_index()->add_fields("color");
  return drop;
}

// Returns [[VALUE NUMBER] ...] for the rows whose field is at least `low` and below `high`.
Value ListRows(const google::protobuf::RepeatedPtrField<mvccpb::KeyValue>& rows,
               const std::string& field, int64_t low = INT64_MIN, int64_t high = INT64_MAX) {
  std::vector<Value> found;
  for (const mvccpb::KeyValue& row : rows) {
    const Value value = IntegerField(row.value(), field);
    if (value.IsInteger() && value.integer >= low && value.integer < high)
      found.push_back(Value::Vector({value, NumberOfRow(row)}));
  }
  return Value::Vector(std::move(found));
}

Value BooksIn(const keel::api::TxnResponse& reply) {
  const auto& counter = reply.responses(0).response_range().kvs();
  std::vector<Value> orders;
  for (const mvccpb::KeyValue& row : reply.responses(1).response_range().kvs()) {
    orders.push_back(Value::Vector(
        {NumberOfRow(row), IntegerField(row.value(), "id"), IntegerField(row.value(), "done")}));
  }
  std::vector<Value> tasks;
  for (const mvccpb::KeyValue& row : reply.responses(2).response_range().kvs())
    tasks.push_back(IntegerField(row.value(), "order"));
  return Value::Map({{Value::Keyword("last"), NumberOf(counter.empty() ? "0" : counter[0].value())},
                     {Value::Keyword("orders"), Value::Vector(std::move(orders))},
                     {Value::Keyword("tasks"), Value::Vector(std::move(tasks))}});
}

class TablesWorkload final : public Workload {
 public:
  explicit TablesWorkload(const Context& context) : Workload(context, kTableClients) {
    Plan("create", 0);
  }

  void Step(Slot* slot, Done done) override {
    if (++steps_ % kStepsPerTable == 0) {
      Plan("create", steps_ / kStepsPerTable);
      Plan("verify", steps_ / kStepsPerTable - 1);
      Plan("drop", steps_ / kStepsPerTable - 1);
    }
    if (!planned_.empty() && !is_running_plan_) return RunPlanned(slot, std::move(done));
    const End end = [done](const Status& /*status*/) { done(); };
    const auto call = [this](const char* f, Value value = Value::Nil()) {
      return Call{.f = f, .value = std::move(value), .key = Value::Integer(shop_)};
    };
    const uint64_t choice = prng_.Below(1'000);
    if (choice < 250) return Insert(slot, call("insert", Value::Integer(steps_)), end);
    if (choice < 650) return Work(slot, call("claim"), end);
    if (choice < 880) return Update(slot, call("update"), end);
    if (choice < 970) return Query(slot, call("query"), end);
    if (choice < 982) return Manage(slot, call("create", Value::String("color")), end);
    if (choice < 988) return Manage(slot, call("drop", Value::String("color")), end);
    if (choice < 992) return Manage(slot, call("read"), end);
    Manage(slot, call("verify", Value::String(prng_.OneIn(2) ? "orders" : "tasks")), end);
  }

  // A dropped table keeps its rows, so all shops can still be read.
  bool LastStep(Slot* slot, Done done) override {
    if (!std::exchange(has_planned_end_, true)) {
      Plan("verify", steps_ / kStepsPerTable);
      Plan("drop", steps_ / kStepsPerTable);
      for (int64_t shop = 0; shop <= steps_ / kStepsPerTable; shop++)
        planned_.push_back({.f = "read", .value = Value::Nil(), .key = Value::Integer(shop)});
    }
    if (planned_.empty() || is_running_plan_) return false;
    RunPlanned(slot, std::move(done));
    return true;
  }

  [[nodiscard]] Result<Report> Judge(const PairedHistory& history) const override {
    return JudgeTables(history);
  }

 private:
  using End = std::function<void(const Status&)>;

  // Records a call. Its result is what `result_of` returns, or else its own value.
  template <class Response = keel::api::TxnResponse>
  void Send(Slot* slot, Call call, std::string_view path, const auto& request, const End& end,
            std::function<Value(const std::type_identity_t<Response>&)> result_of = {}) {
    recorder_.Invoke(*slot, call);
    SendRequest<Response>(slot, path, request,
                          [this, slot, call, end, result_of](Result<Response> reply) mutable {
                            if (reply.ok() && result_of) call.value = result_of(*reply);
                            recorder_.Answered(slot, call, reply.status());
                            end(reply.status());
                          });
  }

  void Plan(const char* f, int64_t shop) {
    for (const char* table : {"orders", "tasks"})
      planned_.push_back({.f = f, .value = Value::String(table), .key = Value::Integer(shop)});
  }

  // Planned calls run one at a time, and each is repeated until it has taken effect.
  void RunPlanned(Slot* slot, Done done) {
    is_running_plan_ = true;
    Manage(slot, planned_.front(), [this, done](const Status& status) {
      is_running_plan_ = false;
      const Call call = planned_.front();
      if (!status.ok() && (call.f != "drop" || status.code() != Code::kNotFound)) {
        client_->executor()->PostAfter(kLastStepPauseUs, done);
        return;
      }
      planned_.pop_front();
      if (call.f == "create" && call.value.text == "tasks") {
        shop_ = call.key->integer;
        last_number_ = 1;
      }
      done();
    });
  }

  void Manage(Slot* slot, const Call& call, const End& end) {
    if (call.f == "create") {
      return Send<keel::api::TablesResponse>(slot, call, "/keel.api.Tables/Create",
                                             MakeCreateTable(call), end);
    }
    if (call.f == "drop") {
      return Send<keel::api::TablesResponse>(slot, call, "/keel.api.Tables/Drop",
                                             MakeDropTable(call), end);
    }
    if (call.f == "read") return Read(slot, call, end);
    keel::api::VerifyTableRequest verify;
    verify.set_name(TableOf(call, call.value.text));
    Send<keel::api::VerifyTableResponse>(
        slot, call, "/keel.api.Tables/Verify", verify, end, [](const auto& reply) {
          return reply.problems().empty() ? Value::Nil() : Value::String(reply.problems(0));
        });
  }

  void Read(Slot* slot, const Call& call, const End& end) {
    keel::api::TxnRequest txn;
    for (const auto& range :
         {RangeOf(std::string(kCountersPrefix) + TableOf(call, "orders")),
          RangeOfPrefix(TableOf(call, "orders/")), RangeOfPrefix(TableOf(call, "tasks/"))}) {
      *txn.add_success()->mutable_request_range() = range;
    }
    Send(slot, call, kKeelTxnPath, txn, end, &BooksIn);
  }

  std::string MakeField(const std::string& name) {
    return '"' + name + "\":" + std::to_string(prng_.Below(kFieldValues));
  }

  void Insert(Slot* slot, const Call& call, const End& end) {
    keel::api::TxnRequest txn;
    keel::api::InsertRequest* insert = txn.add_success()->mutable_request_insert();
    insert->set_table(TableOf(call, "orders"));
    std::string row = R"({"done":0,"id":)" + std::to_string(call.value.integer);
    for (const char* field : kIndexedFields) row.append(",").append(MakeField(field));
    insert->set_value(row + "}");
    keel::api::EnqueueRequest* enqueue = txn.add_success()->mutable_request_enqueue();
    enqueue->set_queue(TableOf(call, "tasks"));
    enqueue->set_body("{}");
    enqueue->add_references()->set_field("order");
    Send(slot, call, kKeelTxnPath, txn, end, [this](const keel::api::TxnResponse& reply) {
      last_number_ = reply.responses(0).response_insert().number();
      return Value::Integer(last_number_);
    });
  }

  void Update(Slot* slot, Call call, const End& end) {
    call.value =
        Value::Integer(static_cast<int64_t>(prng_.Between(1, static_cast<uint64_t>(last_number_))));
    keel::api::TxnRequest txn;
    keel::api::UpdateRequest* update = txn.add_success()->mutable_request_update();
    update->set_table(TableOf(call, "orders"));
    update->set_id(IdOfRow(call.value.integer));
    const char* const field = kIndexedFields[prng_.Below(kIndexedFields.size())];
    if (prng_.OneIn(10)) {
      update->add_remove(field);
    } else {
      update->set_set(std::string("{").append(MakeField(field)).append("}"));
    }
    Send(slot, call, kKeelTxnPath, txn, end);
  }

  // One transaction has the query and reads all rows, so both see the same revision.
  void Query(Slot* slot, Call call, const End& end) {
    const bool is_queue = prng_.OneIn(5);
    const std::string field =
        is_queue ? "due_ms" : kIndexedFields[prng_.Below(kIndexedFields.size())];
    const int64_t low = is_queue ? 0 : static_cast<int64_t>(prng_.Below(kFieldValues));
    const int64_t high = is_queue ? INT64_MAX : low + kQueriedValues;
    call.value = Value::String(field);
    keel::api::TxnRequest txn;
    keel::api::QueryRequest* query = txn.add_success()->mutable_request_query();
    query->set_table(TableOf(call, is_queue ? "tasks" : "orders"));
    query->set_order_by(field);
    query->set_at_least(std::to_string(low));
    query->set_below(std::to_string(high));
    *txn.add_success()->mutable_request_range() = RangeOfPrefix(query->table() + "/");
    Send(slot, call, kKeelTxnPath, txn, end, [=](const keel::api::TxnResponse& reply) {
      return Value::Vector({ListRows(reply.responses(0).response_query().rows(), field),
                            ListRows(reply.responses(1).response_range().kvs(), field, low, high)});
    });
  }

  void Work(Slot* slot, const Call& call, const End& end) {
    keel::api::TxnRequest txn;
    keel::api::ClaimRequest* claim = txn.add_success()->mutable_request_claim();
    claim->set_queue(TableOf(call, "tasks"));
    claim->set_duration_ms(kShortClaimMs);
    const auto task = std::make_shared<keel::api::Task>();
    const End settle = [this, slot, call, end, task](const Status& status) {
      if (task->number() == 0 || prng_.OneIn(10)) return end(status);  // abandons any task
      const uint64_t work_us = prng_.OneIn(10) ? prng_.Below(2 * kShortClaimMs * 1'000) : 0;
      client_->executor()->PostAfter(
          work_us, [this, slot, call, end, task] { Settle(slot, call, *task, end); });
    };
    Send(slot, call, kKeelTxnPath, txn, settle, [task](const keel::api::TxnResponse& reply) {
      *task = reply.responses(0).response_claim().task();
      return task->number() != 0 ? ClaimOf(*task) : Value::Nil();
    });
  }

  static Value ClaimOf(const keel::api::Task& task) {
    return Value::Vector({IntegerField(task.body(), "order"), Value::Integer(task.claim())});
  }

  void Settle(Slot* slot, Call call, const keel::api::Task& task, const End& end) {
    call.f = prng_.OneIn(6) ? "fail" : "finish";
    call.value = ClaimOf(task);
    keel::api::TxnRequest txn;
    keel::api::SettleRequest* settle = txn.add_success()->mutable_request_settle();
    settle->set_queue(TableOf(call, "tasks"));
    settle->set_number(task.number());
    settle->set_claim(task.claim());
    if (call.f == "fail") {
      settle->set_action(keel::api::SettleRequest::FAIL);
    } else {
      keel::api::UpdateRequest* update = txn.add_success()->mutable_request_update();
      update->set_table(TableOf(call, "orders"));
      update->set_id(IdOfRow(call.value.items[0].integer));
      update->add_add()->set_field("done");
      update->mutable_add(0)->set_delta(1);
    }
    Send(slot, call, kKeelTxnPath, txn, end);
  }

  int64_t steps_ = 0;
  int64_t shop_ = 0;
  int64_t last_number_ = 1;  // of an order
  std::deque<Call> planned_;
  bool is_running_plan_ = false;
  bool has_planned_end_ = false;
};

}  // namespace

std::unique_ptr<Workload> MakeTables(const Workload::Context& context) {
  return std::make_unique<TablesWorkload>(context);
}

}  // namespace keel::jepsen
