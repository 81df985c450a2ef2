// Reads a history from text and combines its events into operations.
//
// ParseHistory supports two notations, which it distinguishes by the first byte:
//   EDN        maps such as {:process 0, :type :invoke, :f :read, :value nil}, in one vector or
//   list
//              or one after another; the reader also uses the keys :key, :index, :time and those of
//              the revisions, and ignores all others
//   log lines  INFO  jepsen.util - 4	:invoke	:read	nil
//              as Jepsen logs them; the reader skips all other lines
//
// The events keep the order of the file, unless all of them have an :index, which then decides the
// order. Errors name the line and the column. These functions are pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/history/op.h"

namespace keel::jepsen {

enum class Notation : uint8_t { kEdn, kLogLines };

struct History {
  Notation notation = Notation::kEdn;
  std::vector<Event> events;
};

Result<History> ParseHistory(std::string_view text);

// The operations of the clients, in order of their calls. If a process makes a new call before the
// reply to its last one, the process has crashed and restarted: the outcome of the last call is
// then unknown, and `warnings` reports it. An :ok or :fail without a matching call is an error.
struct PairedHistory {
  Notation notation = Notation::kEdn;
  std::vector<Operation> operations;
  std::vector<std::string> warnings;
};
Result<PairedHistory> PairOperations(const History& history);

}  // namespace keel::jepsen
