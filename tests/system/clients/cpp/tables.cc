// The driver's requests for tables and queues.
#include <keel/queue.h>
#include <keel/table.h>

#include <algorithm>
#include <map>
#include <vector>

#include "tests/system/clients/cpp/wire.h"

namespace keel::client::driver {

namespace {

struct Order {
  std::string user;
  std::string item;
};
KEEL_JSON(Order, user, item)
struct ShippedOrder {
  int64_t shipped = 0;
};
KEEL_JSON(ShippedOrder, shipped)
struct Shipment {
  int64_t order = 0;
};
KEEL_JSON(Shipment, order)
struct NarrowAddress {
  std::string city;
};
KEEL_JSON(NarrowAddress, city)
struct Narrow {
  int64_t count = 0;
  NarrowAddress address;
};
KEEL_JSON(Narrow, count, address)

Json PlaceOrder(const Kv& kv, const Table<Order>& orders, const Json& request) {
  const Queue<Shipment> queue(request.at("queue").get<std::string>());
  const auto order = request.get<Order>();
  const std::optional<size_t> most = FindField<size_t>(request, "most");
  const auto place = [&](Transaction& txn) -> std::optional<Reference> {
    if (most && Unwrap(orders.Query(txn, {.equal = {{"user", order.user}}})).rows.size() >= *most) {
      return std::nullopt;
    }
    const Reference row = orders.Insert(txn, order);
    queue.Enqueue(txn, {}, {.references = {{"order", row}}});
    return row;
  };
  const std::optional<Reference> row = Unwrap(Transact(kv, place));
  return {{"number", row ? Json(row->number()) : Json()}};
}

// One run of the function of a `steps` request.
class ProgramRun {
 public:
  explicit ProgramRun(Transaction* txn) : txn_(*txn) {}

  Json RunStep(const Json& step) {
    const auto action = step.at("do").get<std::string>();
    if (!step.contains("table")) return RunKeyStep(action, step);
    const Table<Json> table(step["table"].get<std::string>());
    if (action == "insert") {
      Insert(table, step);
    } else if (action == "update") {
      RowUpdate update{.remove = step.value("remove", std::vector<std::string>())};
      update.set = Split(step.value("set", Json::object()), &update.references);
      for (const auto& [field, delta] : step.value("add", std::map<std::string, int64_t>())) {
        update.add.push_back({.field = field, .delta = delta});
      }
      table.Update(txn_, IdOf(step.at("id")), update);
    } else if (action == "delete_row") {
      table.Delete(txn_, IdOf(step.at("id")));
    } else {
      return ReadRows(table, action, step);
    }
    return nullptr;
  }

 private:
  Json RunKeyStep(const std::string& action, const Json& step) {
    if (action == "scan") {
      const std::string prefix = BytesOf(step.at("prefix"));
      const ListOptions options{.descending = step.value("reverse", false),
                                .limit = step.value("limit", uint64_t{0})};
      Json found = Json::array();
      for (const auto& [id, value] : Unwrap(txn_.List(prefix, options))) {
        found.push_back(Json::array({ToJson(prefix + id), ToJson(value)}));
      }
      return found;
    }
    const std::string key = BytesOf(step.at("key"));
    if (action == "put") txn_.Put(key, BytesOf(step.at("value")));
    if (action == "delete") txn_.Delete(key);
    if (action == "add") txn_.Add(key, step.at("delta").get<int64_t>());
    if (action != "get") return nullptr;
    const std::optional<std::string> value = Unwrap(txn_.Get(key));
    return value ? ToJson(*value) : Json();
  }

  void Insert(const Table<Json>& table, const Json& step) {
    InsertOptions options;
    const Json row = Split(step.at("row"), &options.references);
    Reference reference;
    if (step.value("id", Json()).is_null()) {
      reference = table.Insert(txn_, row, options);
    } else {
      table.InsertWithId(txn_, IdOf(step["id"]), row, options);
    }
    inserts_.push_back(reference);
  }

  Json ReadRows(const Table<Json>& table, const std::string& action, const Json& step) {
    QueryOptions query{.order_by = step.value("order_by", ""),
                       .descending = step.value("reverse", false),
                       .limit = step.value("limit", uint64_t{0}),
                       .fields = step.value("fields", std::vector<std::string>())};
    if (action == "get_row") {
      const auto row = Unwrap(table.GetRow(txn_, IdOf(step.at("id")), query.fields));
      return row ? ShowValue(*row) : Json();
    }
    query.equal = Split(step.value("equal", Json::object()), &query.references);
    if (action == "count") return Unwrap(table.Count(txn_, query));
    Json found = Json::array();
    for (const TableRow<Json>& row : Unwrap(table.Query(txn_, query)).rows) {
      found.push_back(Json::array({ShowId(row.id), ShowValue(row)}));
    }
    return found;
  }

  [[nodiscard]] RowId IdOf(const Json& id) const {
    if (id.is_object()) return inserts_.at(id.at("insert").get<size_t>());
    return id.is_string() ? RowId(id.get<std::string>()) : RowId(id.get<int64_t>());
  }
  // Returns the fields that are no references.
  Fields Split(const Json& object, References* references) const {
    Fields fields;
    for (const auto& [name, value] : object.items()) {
      if (value.contains("insert")) {
        (*references)[name] = inserts_.at(value["insert"].get<size_t>());
      } else {
        fields[name] = value;
      }
    }
    return fields;
  }

  [[nodiscard]] Json ShowReference(const Reference& reference) const {
    return {{"insert", std::ranges::find(inserts_, reference) - inserts_.begin()}};
  }
  [[nodiscard]] Json ShowId(const RowId& id) const {
    if (id.reference()) return ShowReference(*id.reference());
    return id.number() != 0 || id.text() == "0" ? Json(id.number()) : Json(id.text());
  }
  [[nodiscard]] Json ShowValue(const TableRow<Json>& row) const {
    Json value = Unwrap(row.value);
    for (const auto& [field, reference] : row.references) value[field] = ShowReference(reference);
    return value;
  }

  Transaction& txn_;
  std::vector<Reference> inserts_;
};

Json RunProgram(Transaction& txn, const Json& program) {
  ProgramRun run(&txn);
  Json results = Json::array();
  for (const Json& step : program) results.push_back(run.RunStep(step));
  return {{"results", results}};
}

}  // namespace

std::optional<Json> RunOnTable(const Kv& kv, const std::string& op, const Json& request) {
  const std::string table = request.value("table", "");
  if (op == "steps") {
    return Unwrap(
        Transact(kv, [&](Transaction& txn) { return RunProgram(txn, request.at("program")); }));
  }
  if (op == "order") return PlaceOrder(kv, Table<Order>(table), request);
  if (op == "insert") {
    return Json{{"number", Unwrap(Table<Order>(table).Insert(kv, request.get<Order>()))}};
  }
  if (op != "modify") return std::nullopt;
  Unwrap(Table<Narrow>(table).Modify(kv, request.at("row").get<int64_t>(), [&](Narrow& row) {
    ++row.count;
    row.address.city = request.value("city", row.address.city);
  }));
  return Json::object();
}

QueueWorker StartWork(const Kv& kv, const Json& request) {
  const Table<ShippedOrder> orders(request.at("table").get<std::string>());
  const auto ship = [orders](const ClaimedTask<Shipment>& task, Transaction& txn) {
    orders.Update(txn, task.body.order, {.add = {{"shipped"}}});
  };
  return Queue<Shipment>(request.at("queue").get<std::string>())
      .Work(kv, ship,
            {.workers = request.at("workers").get<size_t>(),
             .claim = Milliseconds(request.at("claim_ms").get<int64_t>())});
}

}  // namespace keel::client::driver
