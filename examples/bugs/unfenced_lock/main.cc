// A theatre sells a seat under a lock. A holder that pauses loses the lock without knowing it, and
// sells the seat that the next holder has sold.
#include <keel/keel.h>

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <string>
#include <string_view>

bool Buggy(const keel::Kv& kv, const keel::Lock& /*lock*/, const std::string& buyer) {
  return kv.Put("seats/7", buyer).ok();
}

// The write is fenced: the cluster executes it only while the lock is held.
bool Fixed(const keel::Kv& kv, const keel::Lock& lock, const std::string& buyer) {
  const auto sale = kv.Commit(keel::Txn().If(lock.Held()).Then(keel::PutRequest("seats/7", buyer)));
  return sale.ok() && sale->succeeded;
}

int main(int /*argc*/, char** argv) try {
  const auto sell = std::string_view(argv[1]) == "buggy" ? Buggy : Fixed;
  const std::string buyer = argv[2];
  const keel::Client client;

  const auto lock = OrThrow(keel::Lock::Acquire(client, "seats", {.ttl = std::chrono::seconds(3)}));
  if (OrThrow(client.Get<std::string>("seats/7")).value_or(buyer) != buyer) return 0;  // it is sold
  if (!sell(client, lock, buyer)) return 1;
  std::ofstream(std::getenv("KEEL_RUN_DIR") + std::string("/tickets"), std::ios::app)
      << buyer << "\n";
} catch (const keel::Error& error) {
  std::cerr << error.what() << "\n";
  return 1;
}
