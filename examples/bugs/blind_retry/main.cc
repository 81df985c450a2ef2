// A checkout repeats a charge whose outcome is unknown. If only the reply was lost, the customer
// pays twice.
#include <keel/keel.h>

#include <chrono>
#include <iostream>
#include <string_view>

keel::Status Buggy(const keel::Kv& kv) { return kv.Add("balances/ann", -30).status(); }

// The charge stores the payment's id, and does nothing if that id exists.
keel::Status Fixed(const keel::Kv& kv) {
  const keel::Txn charge =
      keel::Txn()
          .If(keel::Missing("payments/1"))
          .Then(keel::AddRequest("balances/ann", -30), keel::PutRequest("payments/1", "30"));
  return kv.Commit(charge).status();
}

int main(int /*argc*/, char** argv) {
  const keel::Client client({.timeout = std::chrono::seconds(3)});
  const auto charge = std::string_view(argv[1]) == "buggy" ? Buggy : Fixed;
  keel::Status status = charge(client);
  if (IsOutcomeUnknown(status)) status = charge(client);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
