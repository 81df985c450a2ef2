// Holds back the leader's commit notices while writes follow each other closely, because the next
// append carries the commit index anyway. Each notice would wake two threads of every follower.
//
// All messages of the core pass through this class. A notice is held only for a follower whose
// recent notices were mostly followed by an append within `delay_us`, and for no longer than that.
// So the watchers on a follower see single writes at once. A notice is never held while its
// follower waits for it to answer a write or a read. The class belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "raft/message.h"

namespace keel::node {

class CommitNotices {
 public:
  struct Options {
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    uint64_t delay_us = 0;
    std::function<void(raft::Message)> send;
  };
  explicit CommitNotices(Options options) : options_(std::move(options)) {}

  void Send(raft::Message message);
  // Records that a client of the follower `id` waits until that member has applied `index`.
  void Await(NodeId id, Index index);
  // Sends all held notices and forgets the followers.
  void Reset();

 private:
  // A follower gets a point for each append that comes in time, and loses some for a late one.
  static constexpr int kPointsToHold = 4;
  static constexpr int kPointsMax = 12;

  struct Follower {
    std::optional<raft::Message> held;
    Index commit_sent;
    Index awaited;
    std::optional<uint64_t> noticed_us;  // of the first notice since the last entries
    int points = 0;
  };

  void OnNotice(raft::Message notice);
  void OnEntries(NodeId to, Index commit);
  void SendHeld(Follower* follower);

  const Options options_;
  std::map<NodeId, Follower> followers_;
  TimerId timer_;
};

}  // namespace keel::node
