// Linearizable reads that clients have sent to this node. Each read waits until the core returns an
// index, and then until the node has applied that index.
//
// Each read gets exactly one outcome: a view that contains every write that was acknowledged before
// the read began, or the reason for a refusal. A refused read can be retried, and then gets a new
// id (etcd 20418). The class belongs to the node role.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/once_callback.h"
#include "kv/read/read_view.h"
#include "raft/io.h"

namespace keel::node {

using ReadOutcome = std::variant<std::shared_ptr<const kv::ReadView>, raft::ReadRefusal>;
// When the read reached each step, by this node's monotonic clock; 0: it did not reach it.
struct ReadTimes {
  uint64_t requested_ms = 0;
  uint64_t indexed_ms = 0;  // when the core returned the index, or refused the read
  uint64_t applied_ms = 0;  // when the node had applied that index
  Index index = {};
};
using ReadDone = OnceCallback<ReadOutcome, ReadTimes>;
enum class ReadWait : uint8_t {
  kForState,
  kForLeader,  // the read ends when a majority has confirmed the leader; its view may be old
};

class LinearizableReads {
 public:
  struct Options {
    NodeId self;
    raft::BootId boot;
    size_t reads_max = 65'536;
    uint64_t timeout_ms = 5'000;
    // A read that waits longer for its index counts as slow, as in etcd.
    uint64_t slow_index_ms = 500;
    bool has_kept_state = false;  // the member has started with all that it had ever shown
  };
  explicit LinearizableReads(const Options& options) : options_(options) {}

  // Returns the id for the request to the core, or nothing if there are already `reads_max` reads.
  [[nodiscard]] std::optional<raft::ReadId> Add(ReadDone done, uint64_t now_ms,
                                                ReadWait wait = ReadWait::kForState);

  void OnReady(const raft::ReadReady& ready, uint64_t now_ms);
  // A read that was refused because there is no leader is retried until its timeout. Returns true
  // if the caller must call RetryRefused() after a delay.
  [[nodiscard]] bool OnRefused(const raft::ReadRefused& refused, uint64_t now_ms);
  // Returns the new ids of all reads to retry, in the order of their requests.
  [[nodiscard]] std::vector<raft::ReadId> RetryRefused();
  // Ends the reads that wait for such a retry.
  void EndRefused(uint64_t now_ms);
  // Refuses the reads that have timed out. A member that was removed or is cut off may never apply
  // the index that a read waits for.
  void Expire(uint64_t now_ms);
  // Answers the reads whose index the view has reached.
  void OnApplied(const std::shared_ptr<const kv::ReadView>& view, uint64_t now_ms);
  void Shutdown();

  [[nodiscard]] size_t size() const { return pending_.size() + refused_.size() + waiting_.size(); }
  // Any thread may call this. Unless the member has kept its state, it becomes true just before the
  // first read with kForState is served.
  [[nodiscard]] bool holds_state() const { return options_.has_kept_state || has_succeeded_; }
  // Number of reads that got their index late or not at all.
  [[nodiscard]] uint64_t slow_count() const { return slow_count_; }
  // Number of reads that ended without an index.
  [[nodiscard]] uint64_t failed_count() const { return failed_count_; }

  // OnApplied() must have had a view with the entries up to `applied`.
  void CheckInvariants(Index applied) const;

 private:
  struct PendingRead {
    ReadDone done;
    ReadTimes times;
    ReadWait wait = ReadWait::kForState;
  };
  [[nodiscard]] raft::ReadId RequestIndex(PendingRead read);
  [[nodiscard]] bool IsLate(const PendingRead& read, uint64_t now_ms) const {
    return now_ms >= read.times.requested_ms + options_.timeout_ms;
  }
  // Records that the core has returned an index for this read, or has refused it.
  void NoteIndexed(PendingRead* read, uint64_t now_ms);

  const Options options_;
  uint64_t next_sequence_ = 1;
  std::unordered_map<uint64_t, PendingRead> pending_;
  std::vector<PendingRead> refused_;  // reads that RetryRefused() will send again
  std::multimap<Index, PendingRead> waiting_;
  uint64_t expired_ms_ = 0;  // when Expire() last checked the reads
  uint64_t slow_count_ = 0;
  uint64_t failed_count_ = 0;
  // Other threads read this for each request, so it has its own cache line.
  alignas(64) std::atomic<bool> has_succeeded_ = false;
};

}  // namespace keel::node
