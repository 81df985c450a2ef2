// The driver's requests for tables and queues.
#include <keel/queue.h>
#include <keel/table.h>

#include "tests/system/clients/cpp/wire.h"

namespace keel::client::driver {

namespace {

struct Order {
  std::string user;
  std::string item;
};
KEEL_JSON(Order, user, item)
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

}  // namespace

std::optional<Json> RunOnTable(const Kv& kv, const std::string& op, const Json& request) {
  const std::string table = request.value("table", "");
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
  const Table<Order> orders(request.at("table").get<std::string>());
  const auto ship = [orders](const ClaimedTask<Shipment>& task, Transaction& txn) {
    orders.Update(txn, task.body.order, {.add = {{"shipped"}}});
  };
  return Queue<Shipment>(request.at("queue").get<std::string>())
      .Work(kv, ship,
            {.workers = request.at("workers").get<size_t>(),
             .claim = Milliseconds(request.at("claim_ms").get<int64_t>())});
}

}  // namespace keel::client::driver
