// Tests that a member that is far behind catches up while the clients go on writing.
#include <gtest/gtest.h>

#include <optional>

#include "tests/support/node/workload.h"

namespace keel::node_test {
namespace {

class CatchUpTest : public testing::Test {
 protected:
  // Starts the cluster, and lets the clients write for a while without one member.
  void MissWrites(const SimCluster::Options& options, uint64_t duration_us) {
    cluster_.emplace(options);
    ASSERT_TRUE(cluster_->RunUntilSettled() && cluster_->RunUntilEqual());
    late_ = &cluster_->at(cluster_->Leader() == &cluster_->at(0) ? 1 : 0);
    late_->Kill();
    workload_.emplace(&*cluster_, Workload::Options{.clients = 2, .value_bytes_max = 1'000})
        .Start();
    cluster_->world().RunFor(duration_us);
  }
  void ExpectToCatchUp(uint64_t snapshots) {
    const auto is_close = [this] {
      SimMember* const leader = cluster_->Leader();
      return leader != nullptr &&
             late_->node().core().applied() + 10 > leader->node().core().commit();
    };
    ASSERT_TRUE(cluster_->world().RunUntil(is_close, 60'000'000));
    uint64_t arrived = 0;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      arrived += cluster_->at(i).node().sender().counts()[late_->id()].arrived;
    }
    EXPECT_EQ(arrived, snapshots);
    workload_->Stop();
    ASSERT_TRUE(cluster_->world().RunUntil([this] { return workload_->IsIdle(); }, 20'000'000));
    ASSERT_TRUE(cluster_->RunUntilEqual());
  }
  // Returns the number of entries in a member's log.
  uint64_t LogLength(size_t member) {
    const raft::Log& log = cluster_->at(member).node().core().log();
    return log.last().index - log.base().index;
  }

  std::optional<SimCluster> cluster_;
  std::optional<Workload> workload_;
  SimMember* late_ = nullptr;
};

// The clients write many times --log-kept-bytes during the transfer.
TEST_F(CatchUpTest, OneSlowSnapshotIsEnoughAndThenTheLogsShrink) {
  SimCluster::Options options{.seed = 1};
  options.node.snapshot_bytes_per_s = 128 << 10;
  options.node.raft.inflight_messages_max = 1;
  options.node.raft.message_bytes_max = 8 << 10;
  ASSERT_NO_FATAL_FAILURE(MissWrites(options, 5'000'000));
  ASSERT_TRUE(late_->Start().ok());
  ASSERT_NO_FATAL_FAILURE(ExpectToCatchUp(/*snapshots=*/1));
  cluster_->world().RunFor(2'000'000);
  for (size_t i = 0; i < cluster_->size(); ++i) EXPECT_LT(LogLength(i), 100u);
}

TEST_F(CatchUpTest, ANewLeaderHasTheEntriesThatAMemberHasMissed) {
  SimCluster::Options options{.seed = 2};
  options.node.log_kept_bytes_max = 8 << 20;
  ASSERT_NO_FATAL_FAILURE(MissWrites(options, 3'000'000));
  SimMember& leader = *cluster_->Leader();
  leader.Kill();
  workload_->OnKill(leader.id());
  ASSERT_TRUE(late_->Start().ok());
  ASSERT_TRUE(cluster_->RunUntilSettled());
  ASSERT_TRUE(leader.Start().ok());
  ExpectToCatchUp(/*snapshots=*/0);
}

TEST_F(CatchUpTest, ATransferDoesNotWaitForACompaction) {
  ASSERT_NO_FATAL_FAILURE(MissWrites({.seed = 3}, 3'000'000));
  ASSERT_TRUE(late_->Start().ok());
  for (size_t i = 0; i < cluster_->size(); ++i) cluster_->at(i).SetPoolStalled(true);
  ExpectToCatchUp(/*snapshots=*/1);
}

TEST_F(CatchUpTest, AFullDiskEndsTheWaitForAMember) {
  SimCluster::Options options{.seed = 4};
  options.node.log_kept_bytes_max = 8 << 20;
  ASSERT_NO_FATAL_FAILURE(MissWrites(options, 3'000'000));
  const size_t other = late_ == &cluster_->at(0) ? 1 : 0;
  ASSERT_GT(LogLength(other), 300u);
  cluster_->at(other).node().SetLogRoom(0);
  EXPECT_TRUE(cluster_->world().RunUntil([&] { return LogLength(other) < 100; }, 5'000'000));
}

class FullMemberTest : public CatchUpTest {
 protected:
  // Fills the disk of the leader up to the floor of a member that is not needed.
  void FallBehind(uint64_t reserve_bytes) {
    SimCluster::Options options{.seed = 5};
    options.node.log_kept_bytes_min = options.node.log_kept_bytes_max = 8 << 20;
    cluster_.emplace(options);
    ASSERT_TRUE(cluster_->RunUntilSettled() && cluster_->RunUntilEqual());
    for (size_t i = 0; i < cluster_->size(); ++i)
      cluster_->at(i).node().ReportDisk({.store_bytes = 1 << 20});
    late_ = cluster_->Leader();
    late_->node().ReportDisk({reserve_bytes / 2, reserve_bytes, Index(), true});
    workload_.emplace(&*cluster_, Workload::Options{.clients = 2}).Start();
    ASSERT_TRUE(cluster_->world().RunUntil([&] { return late_->node().status().is_disk_full; },
                                           20'000'000));
  }
};

TEST_F(FullMemberTest, HandsOverAndTakesNoEntriesUntilItHasRoom) {
  ASSERT_NO_FATAL_FAILURE(FallBehind(/*reserve_bytes=*/8));
  const Index last = late_->node().status().last;
  ASSERT_TRUE(cluster_->world().RunUntil(
      [&] { return cluster_->Leader()->node().status().commit > last + 500; }, 60'000'000));
  EXPECT_EQ(late_->node().status().last, last);
  late_->node().ReportDisk({});
  ExpectToCatchUp(/*snapshots=*/0);
  EXPECT_FALSE(late_->node().status().is_disk_full);
}

TEST_F(FullMemberTest, GetsASnapshotIfThatFitsIntoItsReserve) {
  ASSERT_NO_FATAL_FAILURE(FallBehind(/*reserve_bytes=*/64 << 20));
  workload_->Stop();
  EXPECT_TRUE(cluster_->RunUntilEqual());
  EXPECT_GT(cluster_->Leader()->node().sender().counts()[late_->id()].arrived, 0u);
}

}  // namespace
}  // namespace keel::node_test
