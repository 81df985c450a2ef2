#include "server/node/integrity/corruption_monitor.h"

#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "tests/support/node/parts.h"
#include "tests/support/raft/cluster.h"

namespace keel::node_test {
namespace {

// Member 1 leads.
class CorruptionMonitorTest : public testing::Test {
 protected:
  node::CorruptionMonitor MonitorOf(NodeId id) {
    return node::CorruptionMonitor(
        {.core = &cluster_->core(id),
         .transport = &transport_,
         .propose = [this](node::Proposal proposal) { proposed_.push_back(std::move(proposal)); },
         .on_failed = [this](const Status& status) { failure_ = status; }});
  }
  // Reports the hashes of the members 1, 2 and 3.
  void Compare(node::CorruptionMonitor* monitor, const std::vector<uint64_t>& hashes) {
    index_ = index_ + kv::kChainEvery;
    for (size_t i = 0; i < hashes.size(); ++i) {
      monitor->OnHashes(NodeId(i + 1), {.hashes = {{index_, hashes[i]}}});
    }
  }

  const std::unique_ptr<raft::Cluster> cluster_ = raft::ClusterWithLeader();
  RecordingTransport transport_;
  node::CorruptionMonitor leader_ = MonitorOf(NodeId(1));
  node::CorruptionMonitor follower_ = MonitorOf(NodeId(2));
  std::vector<node::Proposal> proposed_;
  Status failure_;
  Index index_;
};

TEST_F(CorruptionMonitorTest, SendsItsHashesToAllOtherMembers) {
  leader_.OnOwnHashes({{Index(kv::kChainEvery), 5}});
  for (uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(transport_.Take<node::ChainHashes>(NodeId(id)).size(), id == 1 ? 0u : 1u);
  }
}

TEST_F(CorruptionMonitorTest, OnlyTheMemberInTheMinorityStops) {
  Compare(&leader_, {5, 6, 5});
  EXPECT_EQ(failure_, Status());
  Compare(&follower_, {5, 6, 5});
  EXPECT_EQ(failure_.code(), Code::kDataLoss);
}

TEST_F(CorruptionMonitorTest, WithoutAMajorityTheLeaderProposesOneAlarmAtATime) {
  Compare(&follower_, {5, 6, 7});
  EXPECT_TRUE(proposed_.empty());
  Compare(&leader_, {5, 6, 7});
  Compare(&leader_, {5, 6, 7});
  ASSERT_EQ(proposed_.size(), 1u);
  EXPECT_EQ(proposed_[0].leader_term, Term(1));
  std::move(proposed_[0].done)(node::Dropped{});
  Compare(&leader_, {5, 6, 7});
  EXPECT_EQ(proposed_.size(), 2u);
}

TEST_F(CorruptionMonitorTest, TheLeaderClearsTheAlarmOfARemovedMember) {
  const kv::Alarms::Raised raised{{kv::AlarmKind::kNoSpace, NodeId(3)}};
  leader_.OnAlarms(raised);
  EXPECT_TRUE(proposed_.empty());
  cluster_->Change(NodeId(1), {{.kind = raft::ConfigOpKind::kRemove, .id = NodeId(3)}});
  cluster_->Settle();
  leader_.OnAlarms(raised);
  ASSERT_EQ(proposed_.size(), 1u);
  EXPECT_EQ(proposed_[0].command.view(),
            kv::EncodeClusterCommand(kv::AlarmOp{.member = NodeId(3)}));
}

}  // namespace
}  // namespace keel::node_test
