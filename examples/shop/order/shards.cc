// Spreads the orders of the users over Keel clusters. A user stays in the cluster that was the
// newest at their first order, so no key ever moves, and a cluster can join while customers buy.
#include <map>
#include <memory>

#include "examples/shop/order/order.h"

namespace shop {

namespace {

const std::string kNewestShard = "order/newest-shard";
const std::string kShardOfUser = "order/shard-of/";

}  // namespace

Async<> AssignShard(Transaction& txn, std::string user) {
  const std::string key = kShardOfUser + user;
  if (co_await txn.Get<Shard>(key, use_awaitable)) co_return;
  const auto newest = co_await txn.Get<Shard>(kNewestShard, use_awaitable);
  txn.Put(key, newest.value_or(Shard()));
}

Async<const keel::Client*> FindShard(Transaction& home, std::string user) {
  const std::string key = kShardOfUser + user;
  const auto shard = co_await home.Get<Shard>(key, use_awaitable);
  if (!shard || shard->endpoints.empty()) co_return &Keel();
  static std::map<std::vector<std::string>, std::unique_ptr<keel::Client>> clients;
  std::unique_ptr<keel::Client>& known = clients[shard->endpoints];
  if (known == nullptr) {
    keel::Options options = KeelOptions();
    options.endpoints = shard->endpoints;
    known = std::make_unique<keel::Client>(std::move(options));
  }
  co_return known.get();
}

}  // namespace shop
