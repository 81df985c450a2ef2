#include <atomic>
#include <chrono>
#include <iostream>
#include <thread>
#include <vector>

#include "keel/kv.h"
#include "keel/lock.h"
#include "tests/system/sdk/load.h"

namespace keel {

namespace {

using Clock = std::chrono::steady_clock;

// No client dies here, so its lease must not expire even if the machine pauses.
constexpr Seconds kTtl{600};

struct Counts {
  std::atomic<uint64_t> held = 0;
  std::atomic<uint64_t> lost = 0;
  std::atomic<uint64_t> errors = 0;
};

// Reads the number and writes the next one without a compare, so only the lock prevents lost
// updates.
void Increment(const Client* client, Clock::time_point end, Counts* counts) {
  const Kv kv = client->WithPrefix("locks/");
  while (Clock::now() < end) {
    const Result<Lock> lock = Lock::Acquire(client->WithPrefix("locks/"), "door", {.ttl = kTtl});
    if (!lock.ok()) {
      ++counts->errors;
      std::cerr << lock.status() << "\n";
      return;
    }
    const Result<Optional<KeyValue>> now = kv.Get("number");
    if (!now.ok()) {
      ++counts->errors;
      continue;
    }
    const uint64_t number = now->has_value() ? std::stoull((*now)->value) : 0;
    const Result<TxnResult> next =
        kv.Commit(Txn().If(lock->Held()).Then(PutRequest("number", std::to_string(number + 1))));
    if (!next.ok()) {
      ++counts->errors;
    } else {
      ++(next->succeeded ? counts->held : counts->lost);
    }
  }
}

}  // namespace

bool LoadLocks(const LoadOptions& options) {
  const Clock::time_point end = Clock::now() + std::chrono::seconds(options.seconds);
  Counts counts;
  std::vector<std::unique_ptr<Client>> clients;
  std::vector<std::thread> threads;
  for (uint64_t i = 0; i < 4; ++i) {
    clients.push_back(std::make_unique<Client>(
        Options{.endpoints = options.endpoints, .timeout = std::chrono::minutes(10)}));
    threads.emplace_back([&, i] { Increment(clients[i].get(), end, &counts); });
  }
  for (std::thread& thread : threads) thread.join();
  uint64_t number = 0;
  const Result<Optional<KeyValue>> last = clients[0]->WithPrefix("locks/").Get("number");
  if (last.ok() && last->has_value()) number = std::stoull((*last)->value);
  std::cout << "locks: number=" << number << " held=" << counts.held << " lost=" << counts.lost
            << " errors=" << counts.errors << std::endl;
  return number == counts.held && counts.held > 0 && counts.lost == 0 && counts.errors == 0;
}

}  // namespace keel
