// Places an order: POST /api/orders {"items": {"teapot": 1}, "cents": 3200}
#include <gflags/gflags.h>

#include "examples/shop/order/order.h"
#include "examples/shop/payment/invoice.h"

DEFINE_uint32(pay_seconds, 1800, "Time after which an unpaid order is cancelled.");

namespace shop {

Async<Json> PlaceOrder(const Request& request, Transaction& txn) {
  // A repeated request gets the order that the first one has placed.
  const std::string request_key = kRequests + request.user.sub + "/" + request.IdempotencyKey();
  const std::optional<Json> earlier = co_await txn.Get(request_key);
  if (earlier && earlier->get<Order>().items != CartIn(request)) {
    throw Error(422, "key_reused", "this Idempotency-Key belongs to another order: use a new one");
  }
  if (earlier) co_return *earlier;

  Order order{.id = NewId(), .user = request.user.sub, .placed_ms = NowMs()};
  order.items = CartIn(request);
  if (order.items.empty()) throw Error(400, "bad_request", "an order needs at least one item");
  for (const auto& [item_id, count] : order.items) {
    Item item = co_await RequireStock(txn, order.user, item_id, count);
    item.sold += count;
    txn.Put(kItems + item_id, item);
    order.cents += count * item.cents;
  }
  if (order.cents != request.Number("cents", INT64_MAX)) {
    throw Error(409, "price_changed", "the order costs " + std::to_string(order.cents) + " cents");
  }
  co_await ReplaceCart(txn, order.user, Cart());
  co_await txn.PutFor(24h, request_key, order);
  txn.Put(kInvoices + order.id,
          Invoice{.order = order.id, .user = order.user, .cents = order.cents});
  kOrderQueue.Push(txn, order);
  kPaymentQueue.Push(txn, {{"expire", order.id}}, std::chrono::seconds(FLAGS_pay_seconds));

  // One Keel transaction writes all of the above, or nothing.
  co_await txn.Commit();
  ++Metric("shop_orders_total");

  // The user's shard may be another cluster. If this write fails, the task in the queue makes it.
  try {
    co_await StoreOrder(txn.context(), order);
  } catch (const Error& error) {
    Log("postponed", {{"request_id", txn.context().request_id}, {"error", error.what()}});
  }
  co_return order;
}

}  // namespace shop
