// Gets the views for linearizable reads from the node.
//
// Each read of the node costs a round trip to a follower. So all reads that arrive in one round of
// the client thread share one, which begins after the last of them has arrived.
//
// Belongs to the client thread, which must be closed before the queue is destroyed.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "base/once_callback.h"
#include "base/result.h"
#include "server/api/audit/slow_requests.h"
#include "server/api/call/context.h"

namespace keel::server_api {

using ViewDone = OnceCallback<Result<ViewPtr>>;

// Returns the error of a linearizable read, or kFenced if its view must not be shown as current
// because another cluster has taken over. Every linearizable read of keys or leases checks this.
[[nodiscard]] Status CheckCurrent(const Result<ViewPtr>& view);

class ReadQueue {
 public:
  // When this many reads wait for the node, further ones are refused.
  static constexpr size_t kWaitingMax = 65'536;

  explicit ReadQueue(ContextPtr context) : context_(std::move(context)) {}

  // Calls `done` later, on the client thread, with a view that contains every write that was
  // acknowledged before this call. If there is a `trace`, `done` must keep it alive.
  void Add(ViewDone done, Trace* trace = nullptr);
  // Drops the reads that the node has not got yet, and all later ones.
  void Close();

 private:
  struct Reader {
    ViewDone done;
    Trace* trace = nullptr;
  };

  void Submit();
  void Answer(std::vector<Reader> readers, const node::ReadOutcome& outcome,
              const node::ReadTimes& times);

  const ContextPtr context_;
  std::vector<Reader> batch_;  // Submit is posted while this is not empty
  size_t waiting_ = 0;         // in the batch or at the node
  bool is_closed_ = false;
};

}  // namespace keel::server_api
