// A test cluster that a test can drive step by step: Raft cores, their disks, the network between
// them, and a clock that only the test moves.
//
// By default nothing is delayed: Settle delivers all messages and completes all disk work, and
// Advance moves the clock from tick to tick and settles after each. A test can hold back links,
// disks, apply work and snapshots, and release them by hand. After every step the cluster runs all
// checks and collects failures in violations(). One thread.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/support/raft/checks.h"
#include "tests/support/raft/node.h"
#include "tests/support/raft/wire.h"

namespace keel::raft {

// A read that a test started, and its result.
struct ReadRecord {
  enum class Fate : uint8_t { kWaiting, kAnswered, kRefused };

  NodeId requested_at;
  ReadId id;
  Index must_see;  // the highest index that any member had applied when the read began
  Fate fate = Fate::kWaiting;
  Index index;                                   // set if kAnswered
  ReadRefusal refusal = ReadRefusal::kNoLeader;  // set if kRefused
};

// The state in which a member finds its disk when it restarts. kLied: the disk lost entries that it
// had confirmed, and the member does not notice.
enum class DiskCondition : uint8_t { kIntact, kDamaged, kLied, kWiped, kStateLost };

class Cluster final : public TraceSink {
 public:
  // All members use `options`, except that each gets its own id, boot and seed.
  explicit Cluster(const Options& options = {}, uint64_t seed = 1);
  ~Cluster() override;

  // ---- members ----
  // Creates and starts a cluster of these voters. Requires that the cluster has no members yet.
  void Bootstrap(const std::vector<NodeId>& voters);
  // Adds a member with this disk, whose state has applied everything up to the log's base. Does not
  // start the member.
  Node& Add(NodeId id, Disk disk = {});
  void Start(NodeId id);
  void Crash(NodeId id);
  // Crashes the member if it is up, changes its disk as `fate` says, and starts it again. With
  // kDamaged and kLied the disk loses the entries from `from` on.
  void Restart(NodeId id, DiskCondition fate = DiskCondition::kIntact, Index from = {});
  [[nodiscard]] Node& node(NodeId id);
  [[nodiscard]] const Raft& core(NodeId id);
  [[nodiscard]] bool Has(NodeId id) const { return nodes_.count(id) != 0; }
  [[nodiscard]] std::map<NodeId, Node>& nodes() { return nodes_; }
  // The leader of the latest term, or no id if there is no leader.
  [[nodiscard]] NodeId leader() const;

  // ---- time ----
  [[nodiscard]] Instant now() const { return now_; }
  void Advance(DurationMs duration_ms);
  // Moves the clock without running any timer; members notice the new time at their next event.
  void Jump(DurationMs duration_ms) { now_ = now_ + duration_ms; }
  void Tick(NodeId id);
  // Moves the clock until all followers suspect their leader, and then ticks only this member until
  // it campaigns. Delivers no message.
  void Campaign(NodeId id);
  // Calls Campaign and Settle until the member leads, three times at most.
  void Elect(NodeId id);

  // ---- flow ----
  void Settle();
  [[nodiscard]] Wire& wire() { return wire_; }
  // Delivers one message of this link and returns its description, or "" if the link is empty.
  std::string Deliver(Link link, bool newest = false);
  void Inject(const Message& message);
  void Hold(NodeId from, NodeId to) { wire_.Hold({from, to}); }
  void Release(NodeId from, NodeId to) { wire_.Release({from, to}); }
  // Cuts every link between a member of one group and a member of the other.
  void Cut(const std::vector<NodeId>& one, const std::vector<NodeId>& other);
  void Heal() { wire_.ReconnectAll(); }
  void Isolate(NodeId id);
  // Completes the oldest waiting write of this member's disk.
  void CompletePersist(NodeId id);
  void ApplyNext(NodeId id);

  // ---- clients ----
  void Propose(NodeId at, const std::vector<std::string>& commands);
  // Starts a read and returns its number, which counts from 1 and which read() takes.
  size_t Read(NodeId at);
  [[nodiscard]] const ReadRecord& read(size_t number) const { return reads_.at(number - 1); }
  [[nodiscard]] const std::vector<ReadRecord>& reads() const { return reads_; }
  void Change(NodeId at, std::vector<ConfigOp> ops);
  void Transfer(NodeId at, NodeId to);
  // Drops this member's log up to `index`, but not beyond its applied state.
  void Compact(NodeId id, Index index);
  void LosePeer(NodeId at, NodeId peer, bool refused);
  void Step(NodeId id, Event event);

  // ---- what happened ----
  [[nodiscard]] std::vector<std::string> TakeTrace() { return std::exchange(trace_lines_, {}); }
  void AddTraceLine(std::string line) { trace_lines_.push_back(std::move(line)); }
  [[nodiscard]] const std::vector<std::string>& violations() const { return checks_.violations(); }
  [[nodiscard]] const Checks& checks() const { return checks_; }

 private:
  friend class Node;

  void WriteLine(NodeId who, std::string_view line) override;
  void Report(const Node& member, const Output& out);
  void KeepResults(Node& member, const Output& out);
  void SuspectLeaders();
  bool WorkOnce(Node& member);

  const Options options_;
  const uint64_t seed_;
  Instant now_{1};
  std::map<NodeId, Node> nodes_;
  std::map<NodeId, uint64_t> boots_;  // kept even when a member's directory is wiped
  // the contents of sent snapshots, by the last index that they cover
  std::map<Index, State> snapshots_;
  Wire wire_;
  Checks checks_;
  std::vector<ReadRecord> reads_;
  std::vector<std::string> trace_lines_;
};

// Returns a cluster of three voters that node 1 leads.
[[nodiscard]] std::unique_ptr<Cluster> ClusterWithLeader(const Options& options = {});

// The value of violations() while no check has failed.
inline const std::vector<std::string> kNoViolations;

}  // namespace keel::raft
