// Clients that put, compare-and-put, delete and read a few shared keys.
//
// Operations start in small bursts and do not wait for each other. A client never repeats an
// operation; if its outcome is unknown, the history check decides. One thread.
#pragma once

#include <map>
#include <string>

#include "tests/sim/node/profile.h"
#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Clients {
 public:
  Clients(RequestTracker* tracker, const NodeProfile& profile)
      : tracker_(tracker), profile_(profile) {}
  void Start() { Burst(); }

 private:
  void Burst();
  void StartOperation();
  void Write(node_test::SimMember* member, OpKind kind, const std::string& key);
  void Read(node_test::SimMember* member, const std::string& key);
  void OnWritten(OpNumber number, const node::ProposalOutcome* outcome);
  void OnRead(OpNumber number, const node::ReadOutcome* outcome);
  [[nodiscard]] kv::Operation MakeOperation(OpNumber number, const Op& op);

  RequestTracker* const tracker_;
  const NodeProfile& profile_;
  // For each key, the revision of the last write that a client saw.
  std::map<std::string, Revision> known_;
};

// Returns the transaction's result, or null if the outcome holds none.
[[nodiscard]] const kv::TxnResult* TxnOf(const kv::Outcome& outcome);
// A condition that holds if `key` was last written at `mod`. With no revision, the key must not
// exist.
[[nodiscard]] kv::Compare WrittenAt(const std::string& key, Revision mod);

}  // namespace keel::nodesim
