// Keeps the one state that says whether a member is ready for clients. The log and systemd announce
// it, and gRPC's health service, /health and /readyz read it for each request.
//
// Scripts written for etcd wait for that line of the log before they write or promote a learner. So
// a member is ready only after a majority has answered a read and it has joined, and until it
// begins to stop. Any thread may call these functions.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "net/io/event_loop.h"
#include "server/node/node.h"

namespace keel::server {

// Returns whether this member is new and has not claimed its id yet, or waits to become a voter.
[[nodiscard]] bool IsJoining(const node::NodeStatus& status);

class Readiness {
 public:
  // Tries again on `loop` until the member is ready. The loop must end before the node and this
  // object are destroyed. An empty `notify_socket` means that systemd does not wait.
  void Start(node::Node* node, net::EventLoop* loop, const std::string& notify_socket);
  // Lets `systemctl start` return. That also happens while this member waits for others, because
  // their operator may start them only afterwards. Call it on the thread of `loop`.
  void EndSystemdStart(net::EventLoop* loop, const std::string& notify_socket);
  void Stop() { phase_ = Phase::kStopping; }
  [[nodiscard]] bool is_ready() const { return phase_ == Phase::kReady; }

 private:
  enum class Phase : uint8_t { kStarting, kReady, kStopping };
  std::atomic<Phase> phase_ = Phase::kStarting;
  std::atomic<bool> has_notified_ = false;
};

}  // namespace keel::server
