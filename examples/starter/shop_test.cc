// Each test gets three new members, and can cut the network between them and their clients.
#include "shop.h"

#include <keel/testing.h>

using ShopTest = keel::SandboxTest;

TEST_F(ShopTest, ACustomerWhoTriesAgainGetsOneOrder) {
  const keel::Client& client = Connect();
  CreateTables(client);
  OrThrow(PlaceOrder(client, {.checkout = "c1", .user = "bob", .item = "cup"}));

  const Order order{.checkout = "c2", .user = "ann", .item = "teapot"};
  Cut("all clients --one-way");  // requests arrive, but replies are lost
  EXPECT_TRUE(IsOutcomeUnknown(PlaceOrder(client.WithTimeout(std::chrono::seconds(2)), order)));
  Heal();
  OrThrow(PlaceOrder(client, order));
  EXPECT_EQ(OrThrow(kOrders.Count(client, keel::Where(&Order::user, "ann"))), 1);
}

TEST_F(ShopTest, AnotherDuplicateIsAnError) {
  const keel::Client& client = Connect();
  CreateTables(client);
  OrThrow(keel::Table<Order>(kOrders.name(), {keel::UniqueIndexOn(&Order::item)}).Create(client));
  OrThrow(PlaceOrder(client, {.checkout = "c1", .user = "bob", .item = "cup"}));
  EXPECT_FALSE(PlaceOrder(client, {.checkout = "c2", .user = "ann", .item = "cup"}).ok());
}
