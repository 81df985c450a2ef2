// Makes the transactions of a shop, with counters and keys that expire, and checks
// every revision of its keys. The clients of Sessions send them. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "kv/command/command.h"
#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Orders {
 public:
  struct Options {
    RequestTracker* tracker = nullptr;
    bool uses_ttls = false;  // this requires that most clocks are right
    uint64_t epoch_us = 0;   // the true wall-clock time at the simulation's time 0
  };
  explicit Orders(const Options& options) : options_(options) {}

  // Returns the same transaction for each attempt of an operation.
  [[nodiscard]] kv::TxnOp MakeOrder(OpNumber op) const;
  // Names a key that has a deadline; empty if there is none.
  [[nodiscard]] std::string WhyNotExpired() const;
  void Check() const;

 private:
  using Keys = std::map<std::string, kv::KeyValue>;

  // These return what is wrong, or an empty string.
  [[nodiscard]] static std::string CheckSums(const Keys& keys);
  [[nodiscard]] static std::string CheckLogins(const Keys& keys);
  [[nodiscard]] std::string CheckDeadline(const kv::Event& event, const Keys& before) const;

  const Options options_;
};

}  // namespace keel::nodesim
