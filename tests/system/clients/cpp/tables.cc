// The driver's requests for tables and queues.
#include <algorithm>
#include <map>
#include <vector>

#include "tests/system/clients/cpp/wire.h"

namespace keel::driver {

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
  Reference order;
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
struct Warehouse {
  int64_t tax = 0;
  int64_t orders = 0;
};
KEEL_JSON(Warehouse, tax, orders)
struct District {
  int64_t tax = 0;
  int64_t next_order = 0;
};
KEEL_JSON(District, tax, next_order)
struct Customer {
  int64_t discount = 0;
};
KEEL_JSON(Customer, discount)
struct Item {
  int64_t price = 0;
};
KEEL_JSON(Item, price)
struct Stock {
  int64_t count = 0;
};
KEEL_JSON(Stock, count)

Json PlaceOrder(const Kv& kv, const Table<Order>& orders, const Json& request) {
  const Queue<Shipment> queue(request.at("queue").get<std::string>());
  const auto order = request.get<Order>();
  const std::optional<size_t> most = FindField<size_t>(request, "most");
  const auto place = [&](Transaction& txn) -> Result<std::optional<Reference>> {
    if (most && Unwrap(orders.Query(txn, Where(&Order::user, order.user))).rows.size() >= *most) {
      return std::nullopt;
    }
    const Reference row = orders.Insert(txn, order);
    queue.Enqueue(txn, {row});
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
      RowUpdate<Untyped> update;
      for (const auto& field : step.value("remove", std::vector<std::string>()))
        update = update.Remove(field);
      VisitFields(step, "set",
                  [&](const auto& field, const auto& value) { update = update.Set(field, value); });
      VisitFields(step, "expect", [&](const auto& field, const auto& value) {
        update = update.Expect(field, value);
      });
      for (const auto& [field, delta] : step.value("add", std::map<std::string, int64_t>())) {
        update = update.Add(field, delta);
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
    Json row = Json::object();
    References references;
    VisitFields(step, "row", [&]<class Value>(const std::string& field, const Value& value) {
      if constexpr (std::same_as<Value, Reference>) {
        references[field] = value;
      } else {
        row[field] = value;
      }
    });
    Reference reference;
    if (step.value("id", Json()).is_null()) {
      reference = table.Insert(txn_, row, {}, references);
    } else {
      table.InsertWithId(txn_, IdOf(step["id"]), row, {}, references);
    }
    inserts_.push_back(reference);
  }

  Json ReadRows(const Table<Json>& table, const std::string& action, const Json& step) {
    const Selection<Untyped> fields(step.value("fields", std::vector<std::string>()));
    if (action == "get_row") {
      const auto row = Unwrap(table.GetRow(txn_, IdOf(step.at("id")), fields));
      return row ? ShowValue(*row) : Json();
    }
    auto query = Query<Untyped>()
                     .Descending(step.value("reverse", false))
                     .Limit(step.value("limit", uint64_t{0}));
    for (const std::string& field : fields.parts()) query = query.Select(field);
    if (!step.value("order_by", "").empty()) query = query.OrderBy(step.value("order_by", ""));
    VisitFields(step, "equal",
                [&](const auto& field, const auto& value) { query = query.Where(field, value); });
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
  // Passes each field of that part of the step with its value, which is JSON or a Reference.
  template <class Visit>
  void VisitFields(const Json& step, const char* part, Visit visit) const {
    const Json object = step.value(part, Json::object());
    for (const auto& [name, value] : object.items()) {
      value.contains("insert") ? visit(name, inserts_.at(value["insert"].template get<size_t>()))
                               : visit(name, value);
    }
  }

  [[nodiscard]] Json ShowReference(const Reference& reference) const {
    return {{"insert", std::ranges::find(inserts_, reference) - inserts_.begin()}};
  }
  [[nodiscard]] Json ShowId(const RowId& id) const {
    if (id.reference()) return ShowReference(*id.reference());
    return id.is_number() ? Json(id.number()) : Json(id.text());
  }
  [[nodiscard]] Json ShowValue(const TableRow<Json>& row) const {
    Json value = row.value;
    for (const auto& [field, reference] : row.references) value[field] = ShowReference(reference);
    return value;
  }

  Transaction& txn_;
  std::vector<Reference> inserts_;
};

Result<Json> RunProgram(Transaction& txn, const Json& program) {
  ProgramRun run(&txn);
  Json results = Json::array();
  for (const Json& step : program) results.push_back(run.RunStep(step));
  return Json{{"results", results}};
}

Json Sell(const Kv& kv, const Json& request) {
  const Table<Stock> stock(request.at("table").get<std::string>());
  const auto sell = [&](Transaction& txn) -> Result<bool> {
    stock.Update(txn, 1, Add(&Stock::count, -1, {.min = 0}));
    if (stock.Get(txn, 1).ok()) return true;
    Unwrap(stock.Update(kv, 1, Add(&Stock::count, 1)));
    return false;
  };
  return {{"sold", Unwrap(Transact(kv, sell))}};
}

Json PlaceNewOrder(const Kv& kv, const Json& request) {
  const Table<Warehouse> warehouses("warehouses");
  const Table<District> districts("districts");
  const Table<Customer> customers("customers");
  const Table<Item> items("items");
  const Table<Stock> stock("stock");
  const auto numbers = request.at("items").get<std::vector<int64_t>>();
  const std::vector<RowId> ids(numbers.begin(), numbers.end());
  int runs = 0;
  Unwrap(Transact(kv, [&](Transaction& txn) {
    const auto [warehouse, district, customer, goods, counts] = Unwrap(txn.Read(
        warehouses.ById(1, Select(&Warehouse::tax)),
        districts.ById(1, Select(&District::tax, &District::next_order)),
        customers.ById(1, Select(&Customer::discount)), items.ByIds(ids), stock.ByIds(ids)));
    if (++runs <= request.at("conflicts").get<int>())
      Unwrap(districts.Update(kv, 1, Add(&District::next_order, 1)));
    int64_t total = warehouse.value().tax + district.value().tax - customer.value().discount;
    for (size_t i = 0; i < ids.size(); ++i) {
      total += goods[i].value().price;
      stock.Update(txn, ids[i], Set(&Stock::count, counts[i].value().count - 1));
    }
    warehouses.Update(txn, 1, Add(&Warehouse::orders, 1));
    districts.Update(txn, 1, Add(&District::next_order, 1));
    Table<Json>("orders").InsertWithId(txn, district.value().next_order, Json{{"total", total}});
  }));
  return {{"runs", runs}};
}

}  // namespace

std::optional<Json> RunOnTable(const Kv& kv, const std::string& op, const Json& request) {
  const std::string table = request.value("table", "");
  if (op == "steps") {
    return Unwrap(
        Transact(kv, [&](Transaction& txn) { return RunProgram(txn, request.at("program")); }));
  }
  if (op == "sell") return Sell(kv, request);
  if (op == "new_order") return PlaceNewOrder(kv, request);
  if (op == "order") return PlaceOrder(kv, Table<Order>(table), request);
  if (op == "insert") {
    return Json{{"number", Unwrap(Table<Order>(table).Insert(kv, request.get<Order>()))}};
  }
  if (op == "query") {
    const auto query = Where(&Order::user, request.at("user").get<std::string>());
    const RowPage<Order> page = Unwrap(Table<Order>(table).Query(kv, query));
    Json numbers = Json::array();
    for (const TableRow<Order>& row : page.rows) numbers.push_back(row.number());
    return Json{{"numbers", numbers}};
  }
  if (op == "finish_twice") {
    const Queue<Shipment> queue(request.at("queue").get<std::string>());
    const ClaimedTask<Shipment> task = Unwrap(queue.Claim(kv)).value();
    Unwrap(queue.Finish(kv, task));
    Unwrap(queue.Finish(kv, task));
    return Json::object();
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
    orders.Update(txn, task.body.order, Add(&ShippedOrder::shipped, 1));
  };
  return Queue<Shipment>(request.at("queue").get<std::string>())
      .Work(kv, ship,
            {.workers = request.at("workers").get<size_t>(),
             .claim = Milliseconds(request.at("claim_ms").get<int64_t>())});
}

}  // namespace keel::driver
