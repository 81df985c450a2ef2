// Tests when a leader with a slow disk hands over.
#include <gtest/gtest.h>

#include <array>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/cluster.h"

namespace keel::raft {
namespace {

// Three members that write all the time. Each sync covers the writes that waited when it began.
class DiskSpeeds : public testing::Test {
 protected:
  DiskSpeeds() {
    for (auto& [id, member] : cluster_->nodes()) member.disk_stalled = true;
  }
  ~DiskSpeeds() override { EXPECT_EQ(cluster_->violations(), kNoViolations); }

  void Write(DurationMs duration_ms, const std::array<DurationMs, 3>& sync_ms) {
    for (const Instant end = cluster_->now() + duration_ms; cluster_->now() < end;) {
      if (!cluster_->leader().IsNone()) cluster_->Propose(cluster_->leader(), {"x"});
      for (int step = 0; step < 5; ++step) {
        cluster_->Advance(20);
        for (size_t i = 0; i < syncs_.size(); ++i) RunDisk(NodeId(i + 1), &syncs_[i], sync_ms[i]);
      }
    }
  }
  [[nodiscard]] Term term() const { return cluster_->core(2_node).term(); }

  const std::unique_ptr<Cluster> cluster_ = ClusterWithLeader();

 private:
  struct Sync {
    Instant done_at;
    PersistId covers;
  };
  void RunDisk(NodeId id, Sync* sync, DurationMs sync_ms) {
    if (cluster_->now() < sync->done_at) return;
    const Durability& writes = cluster_->core(id).durability();
    while (writes.IsInFlight(sync->covers)) cluster_->CompletePersist(id);
    if (!writes.IsIdle()) *sync = {cluster_->now() + sync_ms, writes.last_issued()};
  }

  std::array<Sync, 3> syncs_;
};

TEST_F(DiskSpeeds, ALeaderWhoseDiskSlowlyDegradesHandsOverOnce) {
  for (const DurationMs sync_ms : {400u, 900u, 2'400u}) Write(3 * sync_ms, {sync_ms, 0, 0});
  EXPECT_NE(cluster_->leader(), 1_node);
  Write(30'000, {6'500, 0, 0});
  EXPECT_EQ(term(), 2_term);
}

TEST_F(DiskSpeeds, ALeaderStaysIfAllDisksDegrade) {
  for (const DurationMs sync_ms : {400u, 900u, 2'400u, 6'500u}) {
    Write(6 * sync_ms, {sync_ms, sync_ms * 9 / 10, sync_ms * 8 / 10});
  }
  EXPECT_EQ(term(), 1_term);
}

TEST_F(DiskSpeeds, ALeaderStaysIfAllDisksStallAtOnce) {
  Write(1'000, {0, 0, 0});
  Write(20'000, {5'000, 5'000, 5'000});
  EXPECT_EQ(term(), 1_term);
}

TEST_F(DiskSpeeds, AHighPriorityBringsTheLeadershipBackOnlyWhenTheDiskHasRecovered) {
  cluster_->Change(1_node, {{.kind = ConfigOpKind::kSetPriority, .id = 1_node, .priority = 5}});
  Write(1'000, {0, 0, 0});
  Write(5'000, {2'400, 0, 0});
  // Without new writes, the slow member catches up.
  while (cluster_->node(1_node).disk().HasWaiting()) cluster_->CompletePersist(1_node);
  cluster_->Advance(20'000);
  EXPECT_EQ(term(), 2_term);
  Write(20'000, {0, 0, 0});
  EXPECT_EQ(cluster_->leader(), 1_node);
}

}  // namespace
}  // namespace keel::raft
