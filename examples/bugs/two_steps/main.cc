// A checkout charges the customer, and records the order in a second step. If it dies in between,
// the next attempt finds no order, and charges again.
#include <keel/keel.h>

#include <chrono>
#include <iostream>
#include <string_view>

void Buggy(const keel::Kv& kv) {
  if (OrThrow(kv.Get("orders/1"))) return;
  OrThrow(kv.Add("balances/ann", -30));
  OrThrow(kv.Put("orders/1", "paid"));
}

// The read and both writes are one transaction.
void Fixed(const keel::Kv& kv) {
  OrThrow(Transact(kv, [](keel::Transaction& txn) {
    if (OrThrow(txn.Get("orders/1"))) return;
    txn.Add("balances/ann", -30);
    txn.Put("orders/1", "paid");
  }));
}

int main(int /*argc*/, char** argv) try {
  const keel::Client client({.timeout = std::chrono::seconds(3)});
  (std::string_view(argv[1]) == "buggy" ? Buggy : Fixed)(client);
} catch (const keel::Error& error) {
  std::cerr << error.what() << "\n";
  return 1;
}
