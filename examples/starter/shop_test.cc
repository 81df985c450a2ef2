// Explore() runs a function once for each of its calls and each fault, such as a lost reply or a
// crash. After a failure it calls the function again, as a customer or a supervisor would do.
#include "shop.h"

#include <keel/testing.h>

keel::Status BuyTeapot(const keel::Kv& kv) {
  return PlaceOrder(kv, {.checkout = "c1", .user = "ann", .item = "teapot"});
}

// Does the work of kShipping.Work() for one task.
keel::Status ShipNext(const keel::Kv& kv) {
  const auto task = OrThrow(kShipping.Claim(kv));
  if (!task) return {};
  return Transact(kv, [&](keel::Transaction& txn) {
    Ship(*task, txn);
    kShipping.Finish(txn, *task);
  });
}

TEST(Shop, ACustomerWhoClicksTwiceGetsOneOrderWithItsTask) {
  keel::Explore({
      .setup = CreateTables,
      .program = BuyTeapot,
      .rival = BuyTeapot,
      .check =
          [](const keel::Client& client) {
            EXPECT_EQ(OrThrow(kOrders.Count(client)), 1);
            EXPECT_TRUE(OrThrow(kShipping.Claim(client)));
            EXPECT_FALSE(OrThrow(kShipping.Claim(client)));
          },
  });
}

TEST(Shop, TwoWorkersShipAnOrder) {
  keel::Explore({
      .setup =
          [](const keel::Client& client) {
            CreateTables(client);
            return BuyTeapot(client);
          },
      .program = ShipNext,
      .rival = ShipNext,
      .check =
          [](const keel::Client& client) {
            EXPECT_EQ(OrThrow(kOrders.Get(client, 1)).value().state, State::kShipped);
            EXPECT_FALSE(OrThrow(kShipping.Claim(client)));
          },
  });
}

// This fixture gives a test three new members, which it can also break by hand, as in
// Cut("leader").
using ShopTest = keel::SandboxTest;

TEST_F(ShopTest, AnotherDuplicateIsAnError) {
  const keel::Client& client = Connect();
  CreateTables(client);
  OrThrow(keel::Table<Order>(kOrders.name(), {keel::UniqueIndexOn(&Order::item)}).Create(client));
  OrThrow(PlaceOrder(client, {.checkout = "c1", .user = "bob", .item = "cup"}));
  EXPECT_FALSE(PlaceOrder(client, {.checkout = "c2", .user = "ann", .item = "cup"}).ok());
}
