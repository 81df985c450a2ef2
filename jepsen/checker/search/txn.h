// Parses transactions as histories write them: several micro-operations on keys that take effect at
// once.
//
//   :f :txn, :value [[:r :x nil] [:w :y 2] [:append 3 7]]
//   :f :read, :value {:x 1, :y nil}      :f :write, :value {:x 2}
//   :f :read, :value [:x 1]              :f :append, :value [:x 7]
#pragma once

#include <vector>

#include "base/result.h"
#include "jepsen/history/op.h"

namespace keel::jepsen {

struct MicroOp {
  enum class Kind : uint8_t { kRead, kWrite, kAppend };
  Kind kind = Kind::kRead;
  Value key;
  Value value;
  // False for a read whose result is unknown, because its transaction has no reply.
  bool is_known = true;
};

// Returns the micro-operations of an operation. They come from the reply if the operation
// succeeded, and otherwise from the call. `nil_is_known` is true if a read of nil means that the
// key has no value, and false if it gives no information.
Result<std::vector<MicroOp>> ParseTxn(const Operation& operation, bool nil_is_known);

}  // namespace keel::jepsen
