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
  const Entries items = co_await txn.List(kItems);
  const Entries holds = co_await txn.List(kHolds);
  Cart held;
  for (const auto& [key, count] : holds) held[key.substr(0, key.find('/'))] += count.get<int64_t>();
  Json reply = Json::object();
  for (const auto& [id, stored] : items) {
    const Item item = stored;
    reply[id] = stored;
    reply[id]["available"] = std::max<int64_t>(0, item.supplied - item.sold - held[id]);
  }
  co_return reply;
}

Async<Json> PutItem(const Request& request, Transaction& txn) {
  const std::optional<Json> old = co_await txn.Get(kItems + request.id);
  const Item item{.name = request.Text("name", 100),
                  .name_zh = request.Text("name_zh", 100),
                  .picture = request.Text("picture", 32),
                  .cents = request.Number("cents", kCentsMax),
                  .supplied = request.Number("supplied", kSuppliedMax),
                  .sold = old ? old->get<Item>().sold : 0};
  if (item.cents == 0) throw Error(400, "bad_request", "'cents' must be at least 1");
  if (item.supplied < item.sold) {
    throw Error(409, "bad_request", std::to_string(item.sold) + " are already sold: supply more");
  }
  txn.Put(kItems + request.id, item);
  co_return item;
}

Cart CartIn(const Request& request) {
  const Error invalid(400, "bad_request",
                      R"('items' must have up to 20 counts from 1 to 99, such as {"teapot": 1})");
  const auto items = request.body.find("items");
  if (items == request.body.end() || !items->is_object() || items->size() > kCartItemsMax) {
    throw invalid;
  }
  for (const auto& [id, count] : items->items()) {
    if (!IsName(id) || !count.is_number_unsigned() || count < 1 || count > kCountMax) throw invalid;
  }
  return items->get<Cart>();
}

Async<Item> RequireStock(Transaction& txn, std::string user, std::string item_id, int64_t count) {
  const Item item = co_await txn.Require(kItems + item_id, "item");
  const Entries holds = co_await txn.List(kHolds + item_id + "/");
  int64_t available = item.supplied - item.sold;
  for (const auto& [holder, held] : holds) {
    if (holder != user) available -= held.get<int64_t>();
  }
  if (available < count) throw Error(409, "sold_out", "too few of '" + item_id + "' are left");
  co_return item;
}

Async<> ReplaceCart(Transaction& txn, std::string user, Cart cart) {
  const std::optional<Json> old = co_await txn.Get(kCarts + user);
  for (const auto& [item_id, count] : old.value_or(Json::object()).get<Cart>()) {
    if (!cart.contains(item_id)) txn.Delete(kHolds + item_id + "/" + user);
  }
  if (cart.empty()) co_return txn.Delete(kCarts + user);
  const client::LeaseId lease = co_await txn.LeaseFor(std::chrono::seconds(FLAGS_cart_seconds));
  txn.Put(kCarts + user, cart, lease);
  for (const auto& [item_id, count] : cart) txn.Put(kHolds + item_id + "/" + user, count, lease);
}

Async<Json> GetCart(const Request& request, Transaction& txn) {
  const std::optional<Json> cart = co_await txn.Get(kCarts + request.user.sub);
  co_return Json{{"items", cart.value_or(Json::object())}};
}

// Replaces the whole cart, so that a repeated request adds nothing.
Async<Json> PutCart(const Request& request, Transaction& txn) {
  const std::string& user = request.user.sub;
  const Cart cart = CartIn(request);
  for (const auto& [item_id, count] : cart) co_await RequireStock(txn, user, item_id, count);
  co_await ReplaceCart(txn, user, cart);
  co_return Json{{"items", cart}};
}

}  // namespace shop
