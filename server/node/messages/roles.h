// The executors on which a node's work runs. The caller provides them, so that the same node runs
// on real threads and on a simulated scheduler.
//
// Several roles may share a thread. Whoever starts a node must end its roles before destroying it,
// because queued tasks use the node without owning it.
#pragma once

#include "base/executor.h"

namespace keel::node {

struct Roles {
  Executor* node = nullptr;      // the Raft core and all bookkeeping; never blocks
  Executor* wal = nullptr;       // the log and the vote file
  Executor* apply = nullptr;     // the replicated state
  Executor* pool = nullptr;      // blocking work on the state, such as compaction
  Executor* transfer = nullptr;  // reads and writes snapshots, and reads old log entries
};

}  // namespace keel::node
