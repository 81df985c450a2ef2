// Rewrites a member's state in small pieces, so that the thread can do other work between them.
//
// A request that arrives during a run is served by the next run, because the current run has
// already passed some of the data. All methods but the constructor are called on the executor's
// thread. If the executor stops during a run, the run ends and its callbacks are not called.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/executor.h"
#include "base/once_callback.h"
#include "base/status.h"

namespace keel::node {

class Defragmentation {
 public:
  // Rewrites one piece from `*from` on and sets `*from` to its end; empty after the last piece.
  using RewritePiece = std::function<Status(std::string* from)>;
  explicit Defragmentation(RewritePiece rewrite) : rewrite_(std::move(rewrite)) {}

  void Request(Executor* executor, OnceCallback<Status> done);

 private:
  void Next(Executor* executor);

  const RewritePiece rewrite_;
  std::vector<OnceCallback<Status>> waiting_;  // callbacks for the next run
  // Callbacks for the current run; empty: no run is active.
  std::vector<OnceCallback<Status>> served_;
  std::string from_;
};

}  // namespace keel::node
