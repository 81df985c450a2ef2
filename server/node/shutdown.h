// Decides when a member that is being stopped may end, and reports when everything is durable.
//
// A leader first transfers the leadership, so that a planned stop causes no gap, and then waits
// until it has answered all requests that it accepted. The node reports events to this class, asks
// it whether to go on waiting, and closes its files itself. It belongs to the node role.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "base/ids.h"
#include "base/once_callback.h"
#include "base/status.h"
#include "raft/config.h"

namespace keel::node {

class Shutdown {
 public:
  struct Options {
    uint64_t timeout_ms = 0;  // how long the member may wait before it closes its files
    // How long a former leader keeps running after it has lost the leadership. By then all members
    // have heard of the new leader.
    uint64_t linger_ms = 0;
  };
  explicit Shutdown(const Options& options) : options_(options) {}

  struct Start {
    bool is_leader = false;
    uint64_t now_ms = 0;
  };
  // Begins the shutdown. Calls `done` once all data is durable, or at once if the member has
  // already closed its files after a failure.
  void Begin(const Start& start, OnceCallback<Status> done);

  void OnLeadershipLost(uint64_t now_ms) { leadership_lost_ms_ = now_ms; }
  // No member can take over the leadership.
  void OnTransferFailed() { transfers_leadership_ = false; }
  void OnConnectionRefused(NodeId peer) { unreachable_.insert(peer); }
  void OnMessage(NodeId peer) {
    if (!unreachable_.empty()) unreachable_.erase(peer);
  }

  struct Progress {
    bool is_leader = false;
    bool has_requests = false;
    uint64_t now_ms = 0;
  };
  // Returns whether the member must keep running: others still need it, and the timeout has not
  // passed.
  [[nodiscard]] bool MustWait(const raft::Config& config, const Progress& progress) const;

  // The member closes its files now, after Begin() or after a failure.
  void Close() { is_closed_ = true; }
  // All files are closed. `status` says whether everything is durable.
  void Finish(const Status& status);

  [[nodiscard]] bool has_begun() const { return has_begun_; }
  // True once the member takes no more input.
  [[nodiscard]] bool is_closed() const { return is_closed_; }

 private:
  [[nodiscard]] bool HasMajority(const raft::Config& config) const;

  const Options options_;
  bool has_begun_ = false;
  bool is_closed_ = false;
  bool transfers_leadership_ = false;  // wait until another member leads
  uint64_t deadline_ms_ = 0;
  uint64_t leadership_lost_ms_ = 0;  // 0: this member never led
  // Members whose port refused a connection, and that have sent nothing since.
  std::set<NodeId> unreachable_;
  OnceCallback<Status> done_;
  std::optional<Status> result_;  // set once all files are closed
};

}  // namespace keel::node
