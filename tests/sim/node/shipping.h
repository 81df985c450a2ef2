// Clients that insert orders with their tasks, update them, and work on the tasks. Now and then
// they drop the table and create it again, so that the leader deletes and builds indexes under
// faults. The class checks every revision of these keys. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "kv/command/command.h"
#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Shipping {
 public:
  explicit Shipping(RequestTracker* tracker) : tracker_(tracker) {}
  void Start();
  // Names an index that is still being built or deleted; empty if there is none.
  [[nodiscard]] std::string WhyNotBuilt() const;
  void Check() const;

 private:
  // Gets the result of a transaction's first operation, and makes its client take the next step.
  using OnResult = std::function<void(const kv::OpResult&)>;

  void Step();
  void StepLater();
  void Send(kv::Operation operation, OnResult on_result = {});
  void Insert();
  void Settle(const kv::ClaimResult& task);

  RequestTracker* const tracker_;
  std::string missing_;  // a table that the next step creates
  uint64_t last_id_ = 0;
  std::map<uint64_t, uint64_t> acknowledged_;  // the numbers of orders, by their ids
};

}  // namespace keel::nodesim
