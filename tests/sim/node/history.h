// Records what clients saw of the key space, and checks that a single store could have shown it.
//
// Revisions fix the order of all changes, so the check needs no search. A change is placed at its
// revision, and a read directly after the revision that it saw. The history is linearizable over
// all keys if every operation that returned before another one began is placed before it. A change
// with an unknown outcome counts if RevisionHistory contains it. One thread.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/node/revision_history.h"

namespace keel::nodesim {

// kTransfer is a transaction of Bank; this check verifies only its place in the order.
enum class OpKind : uint8_t { kPut, kCompareAndPut, kDelete, kTransfer, kRead };
enum class Outcome : uint8_t { kOpen, kOk, kRefused, kUnknown };

struct Op {
  OpKind kind = OpKind::kPut;
  Outcome outcome = Outcome::kOpen;
  std::string key;
  // True if the operation changed something: its condition held, or the key to delete existed.
  bool done = false;
  // For kCompareAndPut, the expected revision of the key, or none if the key must not exist.
  Revision expected;
  uint64_t invoked_us = 0;
  uint64_t returned_us = UINT64_MAX;
  Revision revision;  // the store's revision in the reply
  // For kRead, the revision of the key's last write, or none if the key did not exist.
  Revision mod;
};

class History {
 public:
  // Returns the number of the operation; numbers start at 1.
  OpNumber Add(Op op);
  [[nodiscard]] Op& At(OpNumber op) { return ops_[op - 1]; }
  [[nodiscard]] const Op& At(OpNumber op) const { return ops_[op - 1]; }
  [[nodiscard]] size_t size() const { return ops_.size(); }

  // Returns the errors, at most a few, or an empty list.
  [[nodiscard]] std::vector<std::string> Check(const RevisionHistory& revision_history) const;

 private:
  struct PlacedOperation {
    OpNumber op = 0;
    Revision place;
    bool changes = false;
  };

  [[nodiscard]] std::string CheckOne(OpNumber number, const RevisionHistory& revision_history,
                                     std::vector<PlacedOperation>* judged) const;
  [[nodiscard]] std::string CheckSeen(const Op& op, const RevisionHistory& revision_history) const;
  void CheckOrder(std::vector<PlacedOperation> judged, std::vector<std::string>* findings) const;

  std::vector<Op> ops_;
};

}  // namespace keel::nodesim
