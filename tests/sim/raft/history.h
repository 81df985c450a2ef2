// Records the operations of all clients and checks that they are linearizable for each key.
//
// The log gives the order of all writes, so the check needs no search. A write takes effect at its
// log index. A read that returned some revision of a key takes effect between that write and the
// key's next write. The history is linearizable if every operation can get a position such that an
// operation that returned before another began also comes before it. A greedy algorithm decides
// this in O(n log n). A write with an unknown outcome counts if the log contains it. One thread.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/raft/event_queue.h"
#include "tests/sim/raft/kv_state.h"

namespace keel::sim {

enum class OpKind : uint8_t { kPut, kCompareAndPut, kRead };
enum class Outcome : uint8_t { kOpen, kOk, kRefused, kUnknown };

struct Op {
  OpKind kind = OpKind::kPut;
  Outcome outcome = Outcome::kOpen;
  bool done = false;  // for a compare-and-put: the condition held
  uint32_t key = 0;
  Index expected;
  Micros invoked_at = 0;
  Micros returned_at = kNever;
  // for a write: its log index; for a read: the applied index of the state that answered it
  Index index;
  Index revision;  // the key's revision in the reply
  OpId value = 0;  // the value in the reply
};

class History {
 public:
  // Adds an operation and returns its id. Ids count from 1; as a value, 0 means that the key was
  // never written.
  OpId Add(Op op);
  [[nodiscard]] Op& At(OpId op) { return ops_[op - 1]; }
  [[nodiscard]] const Op& At(OpId op) const { return ops_[op - 1]; }
  [[nodiscard]] size_t size() const { return ops_.size(); }

  // Records that a replica applied the command of `op` at `index`.
  void OnApplied(Index index, OpId op);

  // Returns descriptions of violations, a few at most, or nothing if the history is linearizable.
  [[nodiscard]] std::vector<std::string> Check() const;

 private:
  struct PlacedOperation;

  void CheckOutcomes(const std::vector<Index>& place_of, std::vector<std::string>* findings) const;
  void CheckOrder(const std::vector<PlacedOperation>& judged,
                  std::vector<std::string>* findings) const;

  std::vector<Op> ops_;
  std::vector<OpId> log_;  // by index; 0: the entry is not a command
};

}  // namespace keel::sim
