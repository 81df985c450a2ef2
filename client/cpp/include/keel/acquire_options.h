// Options for acquiring a lock or campaigning in an election.
//
// A plain value that any thread may use.
#pragma once

#include <functional>

#include "base/status.h"
#include "keel/client.h"
#include "keel/lease.h"
#include "keel/types.h"

namespace keel::client {

struct AcquireOptions {
  // The time to live of the lease: how long the lock or the election stays taken after its holder
  // dies.
  Seconds ttl{10};
  // How long to wait for the lock or the election; 0: as long as it takes.
  Milliseconds timeout{0};
  // If given, the lock or the election uses this lease instead of creating one, and the caller
  // keeps the lease alive. A failed call returns only once the cluster has deleted its key, so it
  // waits while the cluster is down.
  LeaseId lease;
  // Called once, on the I/O thread, when the holder's key is gone or the lease that was created for
  // it is lost; another client may hold the lock by then. If `lease` is given, only that lease's
  // own callback reports that it could not be renewed.
  std::function<void(const Status&)> on_lost;
  ViewOptions view;
};

}  // namespace keel::client
