// The state of a node as other threads see it.
//
// The node owns the object and writes to it on the node role, after each step. Any thread may read
// it.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"
#include "raft/raft.h"
#include "server/node/members/membership.h"
#include "server/node/messages/disk_report.h"

namespace keel::node {

struct NodeStatus {
  NodeId id;
  uint64_t cluster_id = 0;
  raft::Role role = raft::Role::kFollower;
  raft::Health health = raft::Health::kWhole;
  bool is_state_lost = false;
  NodeId leader;
  // It stays true during a short election, which etcd's clients must not notice.
  bool had_leader_lately = false;
  Term term;
  Index last;
  Index commit;
  Index delivered;  // the apply role has received the entries up to here
  Index applied;
  Index log_base;  // the log contains the entries after this one
  uint64_t log_bytes = 0;
  DiskNeed disk_need = DiskNeed::kUnknown;
  bool is_disk_full = false;  // the member takes no entries, and serves like one without a leader
  bool must_shorten_history = false;  // this member leads, and the state is too large for a voter
  std::shared_ptr<const raft::Config> config;  // the newest in the log
  std::shared_ptr<const raft::Config> committed_config;
  std::shared_ptr<const Membership> membership;
};

class PublishedStatus {
 public:
  explicit PublishedStatus(uint64_t cluster_id = 0) : cluster_id_(cluster_id) {}

  void Set(NodeStatus status) {
    const MutexLock lock(&mutex_);
    if (status_.term != status.term) term_ = status.term;
    status_ = std::move(status);
  }
  [[nodiscard]] NodeStatus Get() const {
    const MutexLock lock(&mutex_);
    return status_;
  }

  // Other threads need the following for each request, so they take no lock.
  [[nodiscard]] uint64_t cluster_id() const { return cluster_id_; }
  [[nodiscard]] Term term() const { return term_.load(std::memory_order_relaxed); }
  // The cluster's time minus this member's monotonic clock.
  [[nodiscard]] uint64_t time_offset_ms() const {
    return time_offset_ms_.load(std::memory_order_relaxed);
  }
  void SetTimeOffset(uint64_t offset_ms) {
    time_offset_ms_.store(offset_ms, std::memory_order_relaxed);
  }

 private:
  const uint64_t cluster_id_;
  mutable Mutex mutex_;
  NodeStatus status_ KEEL_GUARDED_BY(mutex_);
  std::atomic<Term> term_;
  std::atomic<uint64_t> time_offset_ms_ = 0;
};

}  // namespace keel::node
