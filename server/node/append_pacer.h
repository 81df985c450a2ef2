// Holds back the leader's appends that no client waits for, so that later ones can join them. Each
// append wakes two or three threads of a follower, and most cost it a sync.
//
// This happens only while writes follow each other closely, and in two cases:
//
// - A commit notice waits for the next append, which carries the commit index anyway.
// - The appends for a spare follower (spare_followers.h) are joined into larger ones. If a commit
//   takes much longer than usual, they leave at once, so that the follower replaces a stalled one.
//
// The leader sends at once if a follower needs the append to answer a client. Raft tolerates
// delayed messages, so holding one can slow a write down but cannot lose it. All messages of the
// core pass through this class, which belongs to the node role.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "raft/raft.h"
#include "server/node/options.h"
#include "server/node/spare_followers.h"

namespace keel::node {

class AppendPacer {
 public:
  struct Options {
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    Pacing pacing;
    std::function<void(raft::Message)> send;
  };
  explicit AppendPacer(Options options)
      : options_(std::move(options)), spares_(options_.pacing.window_commits) {}

  // Must be called after each step of a leader, before its messages are sent.
  void OnStep(const raft::Raft& core);
  void Send(raft::Message message);
  // Records that a client of the follower `id` waits until that member has applied `index`.
  void Await(NodeId id, Index index);
  void SetUnwatched(NodeId id, bool is_unwatched) { spares_.SetUnwatched(id, is_unwatched); }
  [[nodiscard]] size_t uncommitted_batches() const { return uncommitted_.size(); }
  void OnPeerLost(NodeId id);
  // Sends all that is held, because the leader changes.
  void Reset();

 private:
  struct Follower {
    std::optional<raft::Message> held;  // an append
    size_t held_bytes = 0;              // 0 for a commit notice
    uint64_t due_us = 0;
    Index commit_sent;
    Index awaited;
    std::optional<uint64_t> noticed_us;  // of the first notice since the last entries
    int notice_points = 0;
  };
  struct Batch {
    Index last;
    uint64_t appended_us = 0;
  };

  void OnCommit(const raft::Raft& core);
  void CountNoticePoints(Follower* follower, bool is_notice) const;
  [[nodiscard]] uint64_t ChooseDelayUs(NodeId id, const Follower& follower) const;
  [[nodiscard]] uint64_t DueUs(const Follower& follower) const;
  void SendHeld(Follower* follower);
  // Sends what is due, and sets the timer for the rest.
  void SendDue();

  const Options options_;
  std::map<NodeId, Follower> followers_;
  SpareFollowers spares_;
  std::deque<Batch> uncommitted_;
  uint64_t committed_us_ = 0;
  // These two are moving averages: the time between two commits, and from an append to its commit.
  uint64_t commit_gap_us_ = 0;
  uint64_t commit_latency_us_ = 0;
  TimerId timer_;
  uint64_t timer_due_us_ = UINT64_MAX;
};

}  // namespace keel::node
