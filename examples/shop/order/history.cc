// The orders of each user, which ShardedKv spreads over Keel clusters.
#include "base/numbers.h"
#include "examples/shop/order/order.h"

namespace shop {

namespace {

// The balancers allow more time than this for a request with `seen`.
constexpr Duration kStatusWait = 5s;
// Waiting requests must leave room for those that buy something.
constexpr int kWaitingRequestsMax = 500;

client::ShardedKv OrderShards(Duration timeout) {
  static const client::Shards shards(Keel(), [] {
    client::Options options = KeelOptions();
    options.prefix = "orders/";
    return options;
  }());
  return client::ShardedKv(&shards, timeout);
}

}  // namespace

Async<Json> ListOrders(const Request& request, Transaction& /*txn*/) {
  Transaction shard(OrderShards(request.context.TimeLeft()));
  co_return co_await ListNewestFirst(request, shard, request.user.sub + "/");
}

// With `seen=N`, the reply waits until the order's sequence is above N, or for five seconds.
Async<Json> GetOrder(const Request& request, Transaction& /*txn*/) {
  const std::string key = request.user.sub + "/" + request.id;
  const auto seen = keel::ParseNumber<int64_t>(request.Parameter("seen"));
  const auto until = std::chrono::steady_clock::now() + kStatusWait;
  const Duration read_timeout = request.context.TimeLeft();
  while (true) {
    Transaction shard(OrderShards(read_timeout));
    const auto order = co_await shard.Get<Order>(key, kOrThrow);
    const auto left = std::chrono::floor<Duration>(until - std::chrono::steady_clock::now());
    if (!seen || left <= 0ms || (order && order->sequence > *seen))
      co_return Require(order, "order");
    static int waiting = 0;
    if (waiting == kWaitingRequestsMax)
      throw Error(429, "unavailable", "too many pages wait: try again");
    const Counted counted(&waiting);
    const client::ShardedKv orders = OrderShards(left);
    const client::ChangeRequest change{client::KeyRange::One(key), shard.revision()};
    co_await orders.AwaitChange(change, kOrThrow);
  }
}

Async<Order> StoreOrder(Context context, Order change) {
  const std::string key = change.user + "/" + change.id;
  Order order;
  const auto store = [&](Transaction& shard) -> Async<> {
    const auto stored = co_await shard.Get<Order>(key, kOrThrow);
    if (!stored && change.sequence > 0)
      throw Error(503, "unavailable", "the order is not here yet");
    order = stored.value_or(change);
    // Tasks can overtake each other.
    if (stored && change.sequence <= order.sequence) co_return;
    order.status = change.status;
    order.sequence = change.sequence;
    shard.Put(key, order);
  };
  co_await RunTransaction(OrderShards(context.TimeLeft()), store);
  co_return order;
}

Async<> ApplyChange(const Context& context, const Json& change, Transaction& txn) {
  const Order order = co_await StoreOrder(context, change);
  if (change["status"] != "cancelled" && change["status"] != "refunded") co_return;
  for (const auto& [item_id, count] : order.items) txn.Add(kSold + item_id, -count);
}

}  // namespace shop
