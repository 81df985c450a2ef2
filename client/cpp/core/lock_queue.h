// The queue for a lock or an election, built as in etcd's own clients.
//
// Each client creates a key below the name, attached to its lease. The client with the oldest key
// holds the lock, and each other client waits until the key before its own is deleted. The queue
// consists of reads, watches and session writes of this client, so it survives the failure of any
// member. The server's own Lock call would not: it ends when its member fails. WaitInQueue() blocks
// the caller's thread.
#pragma once

#include <string>
#include <string_view>

#include "client/cpp/core/home_cluster.h"
#include "keel/client.h"
#include "keel/types.h"

namespace keel::client {

// Returns the name of the queue of a lock or an election; its keys begin with that and a slash. The
// layout is that of docs/reference/clients.md, in which no queue contains another.
[[nodiscard]] std::string QueueName(std::string_view name, bool etcd_locks);
// If the user lacks a permission, adds to the error which one. `queue` includes the view's prefix.
[[nodiscard]] Status ExplainQueueDenial(const Status& status, const std::string& queue);

struct QueueRequest {
  std::string name;  // of the queue
  LeaseId lease;
  // The lease outlives a failure, so the client must then delete its key from the queue.
  bool keeps_lease = false;
  std::string value;
  // 0: as long as it takes.
  Milliseconds timeout{0};
};

// The client's key and the revision at which it was created, once the client is first in the queue.
struct Turn {
  std::string key;
  Revision revision;
  HomeCluster home;
};

// Waits until the client is first in the queue. After a failure the client has left the queue,
// or does so when its lease ends.
[[nodiscard]] Result<Turn> WaitInQueue(const Client* client, const ViewOptions& view,
                                       const QueueRequest& queue_request);

// Somebody else's wrong passwords must not end a wait. If they have caused `status`, this sleeps
// for a moment and returns true, and the caller tries again.
[[nodiscard]] bool PauseIfLoginWasUnchecked(const Status& status);

}  // namespace keel::client
