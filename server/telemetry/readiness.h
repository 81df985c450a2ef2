// Tells scripts and systemd when a member is ready for clients.
//
// Scripts written for etcd wait for that line of the log before they write or promote a learner. So
// it comes only after a majority has answered a read and this member has joined. Any thread may
// call these functions.
#pragma once

#include <string>

#include "net/io/event_loop.h"
#include "server/node/node.h"

namespace keel::server {

// Returns whether this member is new and has not claimed its id yet, or waits to become a voter.
[[nodiscard]] bool IsJoining(const node::NodeStatus& status);

// Tries again on `loop` until the member is ready. The loop must end before the node is destroyed.
// An empty `notify_socket` means that systemd does not wait.
void AnnounceWhenReady(node::Node* node, net::EventLoop* loop, const std::string& notify_socket);

}  // namespace keel::server
