// A shop reads a cart, adds an item, and writes the cart back. That overwrites an item which
// another request has added in between.
#include <keel/keel.h>

#include <chrono>
#include <iostream>
#include <map>
#include <string>
#include <string_view>

using Cart = std::map<std::string, int>;

void Buggy(const keel::Kv& kv, const std::string& item) {
  Cart cart = OrThrow(kv.Get<Cart>("carts/ann")).value_or(Cart());
  cart[item] = 1;
  OrThrow(kv.Put("carts/ann", cart));
}

// The transaction runs again if the cart has changed since the read.
void Fixed(const keel::Kv& kv, const std::string& item) {
  OrThrow(Transact(kv, [&](keel::Transaction& txn) {
    Cart cart = OrThrow(txn.Get<Cart>("carts/ann")).value_or(Cart());
    cart[item] = 1;
    txn.Put("carts/ann", cart);
  }));
}

int main(int /*argc*/, char** argv) try {
  const keel::Client client({.timeout = std::chrono::seconds(3)});
  (std::string_view(argv[1]) == "buggy" ? Buggy : Fixed)(client, argv[2]);
} catch (const keel::Error& error) {
  std::cerr << error.what() << "\n";
  return 1;
}
