// The queue for a lock or an election, built as in etcd's own clients.
//
// Each client creates a key below the name, attached to its lease. The client with the oldest key
// holds the lock, and each other client waits until the key before its own is deleted. The queue
// consists of reads, watches and session writes of this client, so it survives the failure of any
// member. The server's own Lock call would not: it ends when its member fails.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "client/cpp/core/home_cluster.h"
#include "keel/lock.h"

namespace keel {

// Returns the name of the queue of a lock or an election; its keys begin with that and a slash. The
// layout is that of docs/reference/clients.md, in which no queue contains another.
[[nodiscard]] std::string QueueName(std::string_view name, bool etcd_locks);
// If the user lacks a permission, adds to the error which one. `queue` includes the view's prefix.
[[nodiscard]] Status ExplainQueueDenial(const Status& status, const std::string& queue);

struct QueueRequest {
  std::string name;  // of the queue
  std::string value;
  AcquireOptions options;
};

// The client's key and the revision at which it was created, once the client is first in the queue.
struct Turn {
  std::string key;
  Revision revision;
  HomeCluster home;
  LeaseId lease;
  std::optional<Lease> own_lease;  // set unless the caller has given a lease
};

// Waits until the client is first in the queue. After a failure the client has left the queue,
// or does so when its lease ends.
Operation StartWaitInQueue(const Kv& kv, QueueRequest request, Done<Result<Turn>> done);

// Somebody else's wrong passwords must not end a wait. If they have caused an error, the caller
// pauses for this time, and tries again.
inline constexpr Milliseconds kLoginPause{500};
[[nodiscard]] bool WasLoginUnchecked(const Status& status);

}  // namespace keel
