// The queue for a lock or an election, built as in etcd's own clients.
//
// Each client creates a key below the name, attached to its lease. The client with the oldest key
// holds the lock, and each other client waits until the key before its own is deleted. The queue
// consists of reads, watches and session writes of this client, so it survives the failure of any
// member. The server's own Lock call would not: it ends when its member fails, and that member
// could then remove the client from the queue just when the client joins it again. WaitInQueue()
// blocks the caller's thread.
#pragma once

#include <string>

#include "keel/client.h"
#include "keel/types.h"

namespace keel::client {

struct QueueRequest {
  std::string name;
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
};

// Waits until the client is first in the queue. After a failure the client has left the queue,
// or does so when its lease ends.
[[nodiscard]] Result<Turn> WaitInQueue(const Client* client, const ViewOptions& view,
                                       const QueueRequest& queue_request);

// Somebody else's wrong passwords must not end a wait. If they have caused `status`, this sleeps
// for a moment and returns true, and the caller tries again.
[[nodiscard]] bool PauseIfLoginWasUnchecked(const Status& status);

}  // namespace keel::client
