// The storage of a small shop: a table of orders, and a queue of the orders to ship.
#pragma once

#include <keel/keel.h>

#include <string>

enum class State { kNew, kShipped };
KEEL_ENUM(State, {kNew, "new"}, {kShipped, "shipped"})

struct Order {
  std::string checkout;  // identifies the customer's request, which may arrive twice
  std::string user;
  std::string item;
  State state = State::kNew;
};
KEEL_JSON(Order, checkout, user, item, state)

struct Shipment {
  keel::Reference order;
};
KEEL_JSON(Shipment, order)

inline const keel::Table<Order> kOrders("starter/orders", {keel::IndexOn(&Order::user),
                                                           keel::UniqueIndexOn(&Order::checkout)});
inline const keel::Queue<Shipment> kShipping("starter/shipping");

// This is safe at each start of the program.
inline void CreateTables(const keel::Kv& kv) {
  OrThrow(kOrders.Create(kv));
  OrThrow(kShipping.Create(kv));
}

// Stores the order and its task together, unless an earlier call has done so.
inline keel::Status PlaceOrder(const keel::Kv& kv, const Order& order) {
  const keel::Status status = Transact(kv, [&](keel::Transaction& txn) {
    kShipping.Enqueue(txn, {.order = kOrders.Insert(txn, order)});
  });
  // A duplicate in any other unique index is an error.
  return DetailsOf(status).index == "checkout" ? keel::Status() : status;
}

// The transaction also finishes the task, so each order is shipped once.
inline void Ship(const keel::ClaimedTask<Shipment>& task, keel::Transaction& txn) {
  kOrders.Update(txn, task.body.order, keel::Set(&Order::state, State::kShipped));
}
