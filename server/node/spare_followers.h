// Finds the followers that the leader can do without while writes follow each other closely.
//
// All followers first get their appends at once, and the leader counts how many commits have needed
// each one. Those that were needed least become spare, as long as the other members are a quorum.
// A follower stops being spare when commits need it again, when the writes pause, or when it has
// clients that would notice a delay. From time to time the leader compares all followers again.
//
// AppendPacer uses the result. The class belongs to the node role.
#pragma once

#include <map>

#include "raft/raft.h"

namespace keel::node {

class SpareFollowers {
 public:
  // The followers are judged after every `window_commits`.
  explicit SpareFollowers(int window_commits) : window_commits_(window_commits) {}

  [[nodiscard]] bool Contains(NodeId id) const;
  // Returns whether this follower is one of those that do the work of the spare ones.
  [[nodiscard]] bool DependsOn(NodeId id) const;

  // Called when the leader's commit index has grown.
  void OnCommit(const raft::Raft& core);
  // Starts a new comparison. No follower is spare until the end of the next window.
  void Restart();
  // Called when a client of this follower waits for entries.
  void OnClient(NodeId id);
  // Until a follower has reported that it has no watchers, it is never spare.
  void SetUnwatched(NodeId id, bool is_unwatched);

 private:
  struct Follower {
    int needed_count = 0;  // commits of this window that had no quorum without the follower
    bool is_spare = false;
    bool keeps_up = false;     // at the end of the last window
    bool was_needed = false;   // for the last commit, although it was spare
    bool has_clients = false;  // in this window
    bool is_unwatched = false;
  };

  void EndWindow(const raft::Raft& core);

  const int window_commits_;
  std::map<NodeId, Follower> followers_;
  int commits_ = 0;  // since the last restart
};

}  // namespace keel::node
