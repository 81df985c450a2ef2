// The orders of each user, which are in that user's shard.
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>

#include "base/numbers.h"
#include "examples/shop/order/order.h"

namespace shop {

namespace {

// The balancers allow more time than this for a request with `seen`.
constexpr Duration kStatusWait = 5s;
// Waiting requests must leave room for those that buy something.
constexpr int kWaitingRequestsMax = 500;

keel::Kv OrdersIn(const keel::Client* shard, Duration timeout) {
  return shard->WithPrefix("orders/").WithTimeout(timeout);
}

// Returns when the key may have changed after the revision, or after the timeout.
Async<> AwaitChange(const keel::Client* shard, std::string key, keel::Revision after,
                    Duration timeout) {
  const auto timer = std::make_shared<boost::asio::steady_timer>(EventLoop(), timeout);
  const auto wake = [weak = std::weak_ptr(timer)] {
    if (const auto waiting = weak.lock()) waiting->cancel();
  };
  const keel::Watcher watcher(shard->WithPrefix("orders/"),
                              {.range = keel::KeyRange::One(key), .start = after.Next()},
                              [wake](const auto&) { boost::asio::post(EventLoop(), wake); });
  boost::system::error_code cancelled;
  co_await timer->async_wait(boost::asio::redirect_error(use_awaitable, cancelled));
}

}  // namespace

Async<Json> ListOrders(const Request& request, Transaction& txn) {
  const keel::Client* const cluster = co_await FindShard(txn, request.user.sub);
  Transaction shard(OrdersIn(cluster, request.context.TimeLeft()));
  co_return co_await ListNewestFirst(request, shard, request.user.sub + "/");
}

// With `seen=N`, the reply waits until the order's sequence is above N, or for five seconds.
Async<Json> GetOrder(const Request& request, Transaction& txn) {
  const std::string key = request.user.sub + "/" + request.id;
  const auto seen = keel::ParseNumber<int64_t>(request.Parameter("seen"));
  const auto until = std::chrono::steady_clock::now() + kStatusWait;
  const Duration read_timeout = request.context.TimeLeft();
  const keel::Client* const cluster = co_await FindShard(txn, request.user.sub);
  while (true) {
    Transaction shard(OrdersIn(cluster, read_timeout));
    const auto order = co_await shard.Get<Order>(key, use_awaitable);
    const auto left = std::chrono::floor<Duration>(until - std::chrono::steady_clock::now());
    if (!seen || left <= 0ms || (order && order->sequence > *seen))
      co_return Require(order, "order");
    static int waiting = 0;
    if (waiting == kWaitingRequestsMax)
      throw Error(429, "unavailable", "too many pages wait: try again");
    const Counted counted(&waiting);
    co_await AwaitChange(cluster, key, shard.revision(), left);
  }
}

Async<Order> StoreOrder(RequestContext context, Order change) {
  const std::string key = change.user + "/" + change.id;
  Order order;
  const auto store = [&](Transaction& shard) -> Async<> {
    const auto stored = co_await shard.Get<Order>(key, use_awaitable);
    if (!stored && change.sequence > 0)
      throw Error(503, "unavailable", "the order is not here yet");
    order = stored.value_or(change);
    // Tasks can overtake each other.
    if (stored && change.sequence <= order.sequence) co_return;
    order.status = change.status;
    order.sequence = change.sequence;
    shard.Put(key, order);
  };
  Transaction home(Home(context));
  const keel::Client* const cluster = co_await FindShard(home, change.user);
  co_await RunTransaction(OrdersIn(cluster, context.TimeLeft()), store);
  co_return order;
}

Async<> ApplyChange(const RequestContext& context, const Json& change, Transaction& txn) {
  const Order order = co_await StoreOrder(context, change);
  if (change["status"] != "cancelled" && change["status"] != "refunded") co_return;
  for (const auto& [item_id, count] : order.items) txn.Add(kSold + item_id, -count);
}

}  // namespace shop
