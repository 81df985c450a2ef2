#include "server/node/apply/defragmentation.h"

#include <utility>

namespace keel::node {

void Defragmentation::Request(Executor* executor, OnceCallback<Status> done) {
  waiting_.push_back(std::move(done));
  if (!served_.empty()) return;
  served_ = std::exchange(waiting_, {});
  Next(executor);
}

void Defragmentation::Next(Executor* executor) {
  const Status status = rewrite_(&from_);
  if (status.ok() && !from_.empty()) {
    executor->Post([this, executor] { Next(executor); });
    return;
  }
  from_.clear();
  for (OnceCallback<Status>& done : std::exchange(served_, {})) std::move(done)(status);
  if (waiting_.empty()) return;
  served_ = std::exchange(waiting_, {});
  executor->Post([this, executor] { Next(executor); });
}

}  // namespace keel::node
