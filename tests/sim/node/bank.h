// Clients that move money between accounts. Every view of the store must show the same sum.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Bank {
 public:
  explicit Bank(RequestTracker* tracker) : tracker_(tracker) {}
  void Start();

 private:
  struct Account {
    std::string key;
    Revision mod;
    uint64_t balance = 0;
  };
  void Open();
  void Poll();
  void PollLater();
  void OnView(const kv::ReadView& view);
  void Transfer(Account from, Account to);
  void Move(OpNumber number, kv::TxnOp txn);

  RequestTracker* const tracker_;
  bool is_open_ = false;
};

}  // namespace keel::nodesim
