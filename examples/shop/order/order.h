// The order service: the catalogue, carts and orders.
//
// In the home cluster, where one transaction can change all of them:
//
//   order/items/ITEM         a table of Item
//   order/sold/ITEM          a counter: how many of the item are in orders
//   order/carts/USER         a Cart
//   order/holds/ITEM/USER    how many of the item that cart holds; the cart and its holds expire
//                            together, so an abandoned cart gives its stock back by itself
//   order/requests/NUMBER    a table that numbers each new Order, and finds it by its idempotency
//                            key; a row expires after a day
//   order/newest-shard       the Shard that gets new users; without it, the home cluster does
//   order/shard-of/USER      the user's Shard
//
// In the user's shard, because there are more every day:
//
//   orders/USER/ORDER        an Order
#pragma once

#include <map>
#include <string>
#include <vector>

#include "examples/shop/common/service.h"

namespace shop {

struct Item {
  std::string name;
  std::string name_zh;
  std::string picture;
  int64_t cents = 0;
  int64_t supplied = 0;  // how many the shop has ever had
};
KEEL_JSON(Item, name, name_zh, picture, cents, supplied)

// The count of each item.
using Cart = std::map<std::string, int64_t>;

struct Order {
  std::string id;
  // For people: it counts the orders without gaps. Unlike an id, it is used again after a restore.
  int64_t number = 0;
  std::string user;
  std::string request;  // the idempotency key
  Cart items;
  int64_t cents = 0;
  int64_t placed_ms = 0;
  // These follow the invoice (payment/invoice.h).
  std::string status = "open";
  int64_t sequence = 0;
};
KEEL_JSON(Order, id, number, user, request, items, cents, placed_ms, status, sequence)

struct Shard {
  std::vector<std::string> endpoints;  // empty for the home cluster
};
KEEL_JSON(Shard, endpoints)

inline const Table<Item> kItems("order/items");
inline const Table<Order> kRequests("order/requests",
                                    {keel::UniqueIndexOn(&Order::user, &Order::request)});
inline const std::string kCarts = "order/carts/";
inline const std::string kSold = "order/sold/";
inline const std::string kHolds = "order/holds/";

// ---- cart.cc ----
Async<Json> ListItems(const Request& request, Transaction& txn);
Async<Json> PutItem(const Request& request, Transaction& txn);
Async<Json> GetCart(const Request& request, Transaction& txn);
Async<Json> PutCart(const Request& request, Transaction& txn);
// Returns the field "items" of the request.
[[nodiscard]] Cart CartIn(const Request& request);
// Returns how many of the item are in the carts of other users.
Async<int64_t> CountHeldByOthers(Transaction& txn, std::string user, std::string item_id);
// Replaces the user's cart and its holds, and returns the old cart. An empty cart is deleted.
Async<Cart> ReplaceCart(Transaction& txn, std::string user, Cart cart);

// ---- place_order.cc ----
Async<Json> PlaceOrder(const Request& request, Transaction& txn);

// ---- shards.cc ----
// Gives the user a shard, unless they have one.
Async<> AssignShard(Transaction& txn, std::string user);
// The client lives as long as the process.
Async<const keel::Client*> FindShard(Transaction& home, std::string user);

// ---- history.cc ----
Async<Json> ListOrders(const Request& request, Transaction& txn);
Async<Json> GetOrder(const Request& request, Transaction& txn);
// Writes a new order, or a newer status, to the user's shard, and returns the stored order.
Async<Order> StoreOrder(RequestContext context, Order change);
// The task of the order queue: stores a change, and takes back the stock of an order that has
// ended.
Async<> ApplyChange(const RequestContext& context, const Json& change, Transaction& txn);

}  // namespace shop
