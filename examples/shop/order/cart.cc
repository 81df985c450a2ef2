// The catalogue, and carts that hold stock for a while.
#include <gflags/gflags.h>

#include "examples/shop/order/order.h"

DEFINE_uint32(cart_seconds, 900, "Time after its last change for which a cart holds its items.");

namespace shop {

namespace {

constexpr size_t kCartItemsMax = 20;
constexpr int64_t kCountMax = 99;
constexpr int64_t kCentsMax = 100'000'000;
constexpr int64_t kSuppliedMax = 1'000'000'000;

}  // namespace

Async<Json> ListItems(const Request& /*request*/, Transaction& txn) {
  const auto items = co_await kItems.Query(txn, {}, use_awaitable);
  const auto sold = co_await txn.List<int64_t>(kSold, use_awaitable);
  const auto holds = co_await txn.List<int64_t>(kHolds, use_awaitable);
  Cart taken;
  for (const auto& [id, count] : sold) taken[id] += count;
  for (const auto& [id, count] : holds) taken[id.substr(0, id.find('/'))] += count;
  Json reply = Json::object();
  for (const auto& row : items.rows) {
    const std::string id = row.id.text();
    const Item& item = row.value;
    reply[id] = item;
    reply[id]["available"] = std::max<int64_t>(0, item.supplied - taken[id]);
  }
  co_return reply;
}

Async<Json> PutItem(const Request& request, Transaction& txn) {
  const Item item{.name = request.Text("name", 100),
                  .name_zh = request.Text("name_zh", 100),
                  .picture = request.Text("picture", 32),
                  .cents = request.Number("cents", kCentsMax),
                  .supplied = request.Number("supplied", kSuppliedMax)};
  if (item.cents == 0) throw Error(400, "bad_request", "'cents' must be at least 1");
  const auto sold = co_await txn.Get<int64_t>(kSold + request.id, use_awaitable);
  if (sold > item.supplied) {
    throw Error(409, "bad_request", std::to_string(*sold) + " are already sold: supply more");
  }
  const auto old = co_await kItems.Get(txn, request.id, use_awaitable);
  if (old) {
    kItems.Update(txn, request.id,
                  keel::Set(&Item::name, item.name)
                      .Set(&Item::name_zh, item.name_zh)
                      .Set(&Item::picture, item.picture)
                      .Set(&Item::cents, item.cents)
                      .Set(&Item::supplied, item.supplied));
  } else {
    kItems.InsertWithId(txn, request.id, item);
  }
  co_return item;
}

Cart CartIn(const Request& request) {
  const auto invalid = [] {
    return Error(400, "bad_request",
                 R"('items' must have up to 20 counts from 1 to 99, such as {"teapot": 1})");
  };
  const auto items = request.body.find("items");
  if (items == request.body.end() || !items->is_object() || items->size() > kCartItemsMax) {
    throw invalid();
  }
  for (const auto& [id, count] : items->items()) {
    if (!IsName(id) || !count.is_number_unsigned() || count < 1 || count > kCountMax) {
      throw invalid();
    }
  }
  return items->get<Cart>();
}

Async<int64_t> CountHeldByOthers(Transaction& txn, std::string user, std::string item_id) {
  const auto holds = co_await txn.List<int64_t>(kHolds + item_id + "/", use_awaitable);
  int64_t held = 0;
  for (const auto& [holder, count] : holds) held += holder == user ? 0 : count;
  co_return held;
}

Async<Cart> ReplaceCart(Transaction& txn, std::string user, Cart cart) {
  const auto stored = co_await txn.Get<Cart>(kCarts + user, use_awaitable);
  const Cart old = stored.value_or(Cart());
  for (const auto& [item_id, count] : old) txn.Delete(kHolds + item_id + "/" + user);
  const keel::Expiry expiry{.ttl = std::chrono::seconds(FLAGS_cart_seconds)};
  for (const auto& [item_id, count] : cart) txn.Put(kHolds + item_id + "/" + user, count, expiry);
  cart.empty() ? txn.Delete(kCarts + user) : txn.Put(kCarts + user, cart, expiry);
  co_return old;
}

Async<Json> GetCart(const Request& request, Transaction& txn) {
  const auto cart = co_await txn.Get<Cart>(kCarts + request.user.sub, use_awaitable);
  co_return Json{{"items", cart.value_or(Cart())}};
}

// Replaces the whole cart, so that a repeated request adds nothing.
Async<Json> PutCart(const Request& request, Transaction& txn) {
  const std::string& user = request.user.sub;
  const Cart cart = CartIn(request);
  for (const auto& [item_id, count] : cart) {
    const Item item = Require(co_await kItems.Get(txn, item_id, use_awaitable), "item");
    const auto sold = co_await txn.Get<int64_t>(kSold + item_id, use_awaitable);
    const int64_t held = co_await CountHeldByOthers(txn, user, item_id);
    if (sold.value_or(0) + held + count > item.supplied) {
      throw Error(409, "sold_out", "too few of '" + item_id + "' are left");
    }
  }
  co_await ReplaceCart(txn, user, cart);
  co_return Json{{"items", cart}};
}

}  // namespace shop
