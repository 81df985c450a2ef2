// Generates random commands that often use the same few keys. The same seed gives the same
// commands.
//
// One thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/command/command.h"

namespace keel::kv {

class RandomCommands {
 public:
  explicit RandomCommands(uint64_t seed) : prng_(seed) {}

  // The current state of the store, so that the generated revisions and terms are often valid.
  struct Hints {
    Revision revision;
    Revision compacted;
    Term term;
    uint64_t now_ms = 0;
  };
  [[nodiscard]] Command Next(const Hints& hints);
  [[nodiscard]] RangeRequest NextRange(const Hints& hints);
  [[nodiscard]] TxnOp NextReadTxn(const Hints& hints) { return Txn(hints, 0, Ops::kReads); }
  [[nodiscard]] KeyRange NextKeys();
  [[nodiscard]] Revision NextRevision(const Hints& hints);
  [[nodiscard]] Prng& prng() { return prng_; }

 private:
  [[nodiscard]] std::string Key();
  [[nodiscard]] std::string Value();
  [[nodiscard]] LeaseId AnyLease() { return LeaseId(1 + prng_.Below(6)); }
  [[nodiscard]] PutOp Put(const Hints& hints);
  [[nodiscard]] AddOp Add();
  [[nodiscard]] DeleteRangeOp Delete();
  [[nodiscard]] Compare NextCompare(const Hints& hints);
  enum class Ops : uint8_t { kAll, kReads };
  [[nodiscard]] TxnOp Txn(const Hints& hints, int depth, Ops ops = Ops::kAll);

  Prng prng_;
};

}  // namespace keel::kv
