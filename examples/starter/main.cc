// Places an order, and runs a worker until the order is shipped.
#include <iostream>
#include <thread>

#include "shop.h"

int main(int argc, char** argv) try {
  const keel::Client client;  // connects to KEELCTL_ENDPOINTS, or else to 127.0.0.1:2379
  CreateTables(client);
  const keel::QueueWorker worker = kShipping.Work(client, Ship, {.workers = 4});

  const std::string checkout = argc > 1 ? argv[1] : "first";
  OrThrow(PlaceOrder(client, {.checkout = checkout, .user = "ann", .item = "teapot"}));
  while (true) {
    const auto page = OrThrow(kOrders.Query(client, keel::Where(&Order::checkout, checkout)));
    if (page.rows.at(0).value.state == State::kShipped) {
      std::cout << "order " << page.rows[0].id << " is shipped\n";
      return 0;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
} catch (const keel::Error& error) {
  std::cerr << error.what() << "\n";
  return 1;
}
