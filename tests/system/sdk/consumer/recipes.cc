// The recipes of docs/guides/recipes.md as coroutines, with the same output. They have as many
// temporaries within co_await as the SDK accepts, because g++ 12 miscompiles some of those.
#include <keel/asio.h>
#include <keel/keel.h>

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <iostream>

#include "etcd.pb.h"

namespace recipes {

using namespace keel;
using namespace std::chrono_literals;
using namespace boost::asio::experimental::awaitable_operators;
using boost::asio::as_tuple;
using boost::asio::awaitable;
using boost::asio::use_awaitable;

struct User {
  std::string name, email;
};
KEEL_JSON(User, name, email)
struct Order {
  std::string user, item, status = "new";
  std::optional<std::string> request = {};
};
KEEL_JSON(Order, user, item, status, request)
struct Shipment {
  Reference order;
};
KEEL_JSON(Shipment, order)

const Table<User> users("users", {UniqueIndexOn(&User::email)});
const Table<Order> orders("orders", {IndexOn(&Order::user), UniqueIndexOn(&Order::request)});
const Queue<Shipment> shipping("shipping");

awaitable<Status> SaveUser(Kv kv, std::string name, std::string email) {
  const auto [updated] =
      co_await users.Update(kv, name, Set(&User::email, email), as_tuple(use_awaitable));
  if (ErrorKindOf(updated) != ErrorKind::kNotFound) co_return updated;
  const User user{name, email};
  const auto [inserted] = co_await users.InsertWithId(kv, name, user, as_tuple(use_awaitable));
  co_return inserted;
}

awaitable<void> Users(Kv kv) {
  OrThrow(co_await SaveUser(kv, "ann", "old@example.com"));
  OrThrow(co_await SaveUser(kv, "ann", "ann@example.com"));
  const Status second = co_await SaveUser(kv, "bob", "ann@example.com");
  if (ErrorKindOf(second) == ErrorKind::kAlreadyExists) std::cout << "the e-mail is taken\n";
  const auto found = co_await users.Query(kv.WithTimeout(1min),
                                          Where(&User::email, "ann@example.com"), use_awaitable);
  std::cout << "found " << found.rows.at(0).value.name << "\n";
}

awaitable<Result<Reference>> Sell(Kv kv, std::string user, std::string request) {
  const Order order{.user = user, .item = "teapot", .request = request};
  const auto [sold] = co_await Transact(
      kv,
      [&](Transaction& txn) -> awaitable<Reference> {
        const auto earlier =
            co_await orders.Query(txn, Where(&Order::request, request), use_awaitable);
        if (!earlier.rows.empty()) co_return earlier.rows[0].number();
        txn.Add("stock/teapot", -1, {.min = 0});
        co_return orders.Insert(txn, order);
      },
      as_tuple(use_awaitable));
  co_return sold;
}

awaitable<void> Orders(Kv kv) {
  const Order cup{"ann", "cup"};
  const int64_t number = co_await orders.Insert(kv, cup, {.ttl = 1h}, use_awaitable);
  std::cout << "order " << number << "\n";
  co_await orders.Update(kv, 1, Expect(&Order::status, "new").Set(&Order::status, "due"),
                         use_awaitable);
  co_await orders.Modify(kv, 1, [](Order& order) { order.status = "paid"; }, use_awaitable);
  const std::optional<Order> paid = co_await orders.Get(kv, 1, use_awaitable);
  std::cout << "order 1 is " << paid->status << "\n";

  co_await kv.Add("stock/teapot", 2, {.max = 100}, use_awaitable);
  for (const char* user : {"bob", "ann", "ann"}) {
    const Result<Reference> sold = co_await Sell(kv, user, std::string("request of ") + user);
    std::cout << "order " << sold->number() << "\n";
  }
  if (IsOutOfBounds((co_await Sell(kv, "bob", "late")).status())) std::cout << "sold out\n";
  const auto page =
      co_await orders.Query(kv, Where(&Order::user, "ann").Descending().Limit(20), use_awaitable);
  for (const auto& row : page.rows) std::cout << row.number() << " " << row.value.item << "\n";
}

awaitable<void> Logins(Kv kv) {
  co_await kv.WithPrefix("logins/").Put(std::string("f3a9"), "ann", {.ttl = 30min}, use_awaitable);
  co_await kv.Renew("logins/f3a9", 1h, use_awaitable);
  const GetResult all = co_await kv.Get(KeyRange::Prefix("logins/"), {.limit = 1}, use_awaitable);
  std::cout << all.kvs.at(0).value << " is logged in\n";
  co_await kv.Swap("logins/f3a9", all.kvs[0].mod_revision, "bob", {.ttl = 1h}, use_awaitable);
  co_await kv.Delete({"logins/", "logins0"}, {.previous = true}, use_awaitable);
}

awaitable<void> Ship(const ClaimedTask<Shipment>& task, Transaction& txn) {
  co_await orders.Modify(
      txn, task.body.order, [](Order& order) { order.status = "shipped"; }, use_awaitable);
}

awaitable<void> Tasks(Kv kv) {
  const Reference placed = co_await Transact(
      kv,
      [](Transaction& txn) {
        const Reference order = orders.Insert(txn, {"bob", "cup"});
        shipping.Enqueue(txn, {.order = order});
        return order;
      },
      use_awaitable);
  std::cout << "order " << placed.number() << "\n";
  Watcher changes(kv, {.range = KeyRange::One(orders.KeyOf(placed))});
  co_await changes.WaitUntilCreated(1min, use_awaitable);
  co_await (shipping.Work(kv, Ship, {.workers = 2}, as_tuple(use_awaitable)) ||
            changes.Next(as_tuple(use_awaitable)));
  const std::optional<Order> shipped = co_await orders.Get(kv, placed, use_awaitable);
  std::cout << "order 4 is " << shipped->status << "\n";
}

awaitable<void> Report(Kv kv) {
  etcdserverpb::PutRequest own;
  own.set_key("report");
  Lock lock = co_await Lock::Acquire(kv, "report", {.ttl = 1min}, use_awaitable);
  co_await kv.Commit(Txn().If(lock.Held()).Then(PutRequest(own.key(), "all is well")),
                     use_awaitable);
  co_await lock.Unlock(use_awaitable);
  const std::optional<KeyValue> report = co_await kv.Get("report", use_awaitable);
  std::cout << report->value << "\n";
}

awaitable<Result<int>> RunAll(Kv kv) {
  co_await users.Create(kv, use_awaitable);
  co_await orders.Create(kv, use_awaitable);
  co_await shipping.Create(kv, {.max_attempts = 3}, use_awaitable);
  for (const auto recipe : {Users, Orders, Logins, Tasks, Report}) co_await recipe(kv);
  for (const char* prefix : {"users/", "orders/", "shipping/"}) {
    Pages pages = kv.List(KeyRange::Prefix(prefix));
    const std::vector<KeyValue> page = co_await pages.Next(use_awaitable);
    for (const KeyValue& entry : page) std::cout << entry.key << "\n";
  }
  co_return 0;
}

}  // namespace recipes

int RunRecipesAsCoroutines() {
  const keel::Client client;
  boost::asio::io_context context;
  auto code = co_spawn(context, recipes::RunAll(client), boost::asio::use_future);
  context.run();
  return code.get().value();
}
