// Places an order: POST /api/orders {"items": {"teapot": 1}, "cents": 3200}
#include <gflags/gflags.h>

#include "examples/shop/order/order.h"
#include "examples/shop/payment/invoice.h"

DEFINE_uint32(pay_seconds, 1800, "Time after which an unpaid order is cancelled.");

namespace shop {

Async<Json> PlaceOrder(const Request& request, Transaction& txn) {
  Order order{.id = NewId(), .user = request.user.sub, .placed_ms = NowMs()};
  order.request = request.IdempotencyKey();
  order.items = CartIn(request);

  // A repeated request gets the order that the first one has placed.
  const auto same = keel::Where(&Order::user, order.user).Where(&Order::request, order.request);
  const auto earlier = co_await kRequests.Query(txn, same, use_awaitable);
  if (!earlier.rows.empty()) {
    Order first = earlier.rows.front().value;
    if (first.items != order.items) {
      throw Error(422, "key_reused",
                  "this Idempotency-Key belongs to another order: use a new one");
    }
    first.number = earlier.rows.front().number();
    co_return first;
  }

  if (order.items.empty()) throw Error(400, "bad_request", "an order needs at least one item");
  Cart cart = co_await ReplaceCart(txn, order.user, Cart());
  for (const auto& [item_id, count] : order.items) {
    const Item item = Require(co_await kItems.Get(txn, item_id, use_awaitable), "item");
    // If the cart holds enough, the order reads nothing that other buyers change.
    int64_t held = 0;
    if (cart[item_id] < count) {
      held = co_await CountHeldByOthers(txn, order.user, item_id);
    }
    txn.Add(kSold + item_id, count, {.max = item.supplied - held});
    order.cents += count * item.cents;
  }
  if (order.cents != request.Number("cents", INT64_MAX)) {
    throw Error(409, "price_changed", "the order costs " + std::to_string(order.cents) + " cents");
  }
  co_await AssignShard(txn, order.user);
  const keel::Reference row = kRequests.Insert(txn, order, {.ttl = 24h});
  kInvoices.InsertWithId(txn, order.id,
                         {.order = order.id, .user = order.user, .cents = order.cents});
  Push(request.context, txn, kOrderQueue, order, {}, {{"number", row}});
  Push(request.context, txn, kPaymentQueue, {{"expire", order.id}},
       {.delay = std::chrono::seconds(FLAGS_pay_seconds)});

  // One Keel transaction writes all of the above, or nothing.
  const auto [committed] = co_await txn.Commit(as_tuple(use_awaitable));
  if (keel::IsOutOfBounds(committed)) throw Error(409, "sold_out", "too few items are left");
  OrThrow(committed);
  order.number = row.number();
  ++Metric("shop_orders_total");

  // The user's shard may be another cluster. If this write fails, the task in the queue makes it.
  try {
    co_await StoreOrder(request.context, order);
  } catch (const std::runtime_error& error) {
    Log("postponed", {{"request_id", request.context.request_id}, {"error", error.what()}});
  }
  co_return order;
}

}  // namespace shop
