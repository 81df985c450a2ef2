#include "server/node/proposals/proposal_router.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/command/command.h"
#include "server/node/members/cluster_version.h"
#include "server/node/messages/envelope.h"
#include "tests/support/node/parts.h"
#include "tests/support/raft/cluster.h"

namespace keel::node_test {
namespace {

// Member 1 leads, and member 2 follows.
class ProposalRouterTest : public testing::Test {
 protected:
  static constexpr NodeId kLeads{1};
  static constexpr NodeId kFollows{2};

  node::ProposalRouter RouterOf(NodeId id) {
    return node::ProposalRouter({.pending = {.self = id,
                                             .boot = raft::BootId(1),
                                             .proposals_bytes_max = 100'000,
                                             .proposals_max = 100,
                                             .leader_timeout_ms = 1'000},
                                 .forward_bytes_max = 100'000,
                                 .core = &cluster_->core(id),
                                 .transport = &transport_,
                                 .cluster_version = [] { return node::kClusterVersionMax; },
                                 .stamp = [] { return kv::TimeStamp{.time_ms = 77}; },
                                 .is_time_confirmed = [] { return false; },
                                 .awaits_second_voter = [this] { return is_alone_; }});
  }
  void Add(node::ProposalRouter* router,
           std::string command = kv::EncodeClusterCommand(kv::PutOp{.key = "k"})) {
    node::Proposal proposal{.command = Payload::Of(std::move(command)),
                            .done = [this](const node::ProposalOutcome& outcome) {
                              dropped_.push_back(std::get<node::Dropped>(outcome).reason);
                            }};
    router->Add({&proposal, 1}, 0);
  }
  node::Forward ForwardOne() {
    Add(&follower_);
    EXPECT_FALSE(follower_.Submit(0).has_value());
    return transport_.Take<node::Forward>(kLeads).at(0);
  }

  const std::unique_ptr<raft::Cluster> cluster_ =
      raft::ClusterWithLeader({.entry_bytes_max = 1'000});
  RecordingTransport transport_;
  bool is_alone_ = false;
  node::ProposalRouter leader_ = RouterOf(kLeads);
  node::ProposalRouter follower_ = RouterOf(kFollows);
  std::vector<node::DropReason> dropped_;
};

TEST_F(ProposalRouterTest, AllWaitingProposalsOfALeaderFormOneBatch) {
  for (int i = 0; i < 3; ++i) Add(&leader_);
  const auto batch = leader_.Submit(0);
  ASSERT_TRUE(batch.has_value());
  ASSERT_EQ(batch->payloads.size(), 3u);
  const node::Envelope last = node::DecodeEnvelope(batch->payloads[2].view()).value();
  EXPECT_EQ(last.id, (node::ProposalId{kLeads, raft::BootId(1), 3}));
  EXPECT_EQ(last.stamped_ms, 77u);
  EXPECT_FALSE(leader_.Submit(0).has_value());
  Add(&leader_);
  EXPECT_TRUE(leader_.Submit(0).has_value()) << "a batch must not wait for the one before it";
}

TEST_F(ProposalRouterTest, NoTtlBeginsBeforeTheTimeIsConfirmed) {
  const kv::PutOp put{.key = "k", .ttl_ms = 1};
  Add(&leader_, kv::EncodeClusterCommand(put));
  Add(&leader_, kv::EncodeClusterCommand(
                    kv::TxnOp{.failure = {kv::NestedTxn{{kv::TxnOp{.success = {put}}}}}}));
  EXPECT_FALSE(leader_.Submit(0).has_value());
  EXPECT_EQ(dropped_, std::vector(2, node::DropReason::kTimeUnknown));
  Add(&leader_, kv::EncodeClusterCommand(kv::PutOp{.key = "k", .expires_at_ms = 1}));
  EXPECT_TRUE(leader_.Submit(0).has_value());
  for (const uint64_t after_ms : {0, 1}) {
    const kv::InsertOp task{.table = "q", .value = "1", .is_task = true, .after_ms = after_ms};
    Add(&leader_, kv::EncodeClusterCommand(kv::TxnOp{.success = {task}}));
    EXPECT_EQ(leader_.Submit(0).has_value(), after_ms == 0);
  }
}

TEST_F(ProposalRouterTest, ARestoredClusterTakesNoWriteOfAClientOnOneDisk) {
  is_alone_ = true;
  const std::vector<kv::Operation> writes{kv::PutOp{.key = "k"}, kv::LeaseRevokeOp(), kv::AuthOp(),
                                          kv::TxnOp{.failure = {kv::PutOp{.key = "k"}}},
                                          kv::SettingsOp()};
  for (const kv::Operation& op : writes) Add(&leader_, kv::EncodeCommand({.operation = op}));
  EXPECT_FALSE(leader_.Submit(0).has_value());
  EXPECT_EQ(dropped_, std::vector(writes.size(), node::DropReason::kOneDisk));
  Add(&leader_, kv::EncodeClusterCommand(kv::SettingsOp()));
  Add(&leader_, kv::EncodeCommand({.operation = kv::SessionOpenOp()}));
  EXPECT_EQ(leader_.Submit(0)->payloads.size(), 2u);
}

TEST_F(ProposalRouterTest, LargeAndMalformedCommandsNeverReachTheCore) {
  Add(&leader_, std::string(1'000, 'x'));
  Add(&leader_, "");
  EXPECT_FALSE(leader_.Submit(0).has_value());
  EXPECT_EQ(dropped_, (std::vector{node::DropReason::kTooLarge, node::DropReason::kMalformed}));
}

TEST_F(ProposalRouterTest, AForwardedProposalIsAcceptedOnceAndItsIndexIsReturned) {
  const node::Forward forward = ForwardOne();
  const auto batch = leader_.Accept(kFollows, forward, 0);
  ASSERT_TRUE(batch.has_value());
  EXPECT_FALSE(leader_.Accept(kFollows, forward, 0).has_value());
  leader_.OnResult({.batch = batch->batch, .accepted = 1, .first = Index(9), .term = Term(1)}, 0);
  follower_.OnReply(transport_.Take<node::ForwardReply>(kFollows).at(0), 0);
  follower_.pending().OnAppliedThrough({Index(8), Term(1)}, 0);
  EXPECT_FALSE(follower_.HasWaiting(0));
  follower_.pending().OnAppliedThrough({Index(9), Term(2)}, 0);
  EXPECT_TRUE(follower_.HasWaiting(0));
}

// By then the follower may have submitted it again, so it would be applied twice.
TEST_F(ProposalRouterTest, ALeaderThatWasElectedAgainRefusesAProposalOfItsEarlierTerm) {
  const node::Forward forward = ForwardOne();
  for (const auto& [from, to] : {std::pair(kLeads, kFollows), std::pair(kFollows, kLeads)}) {
    cluster_->Transfer(from, to);
    cluster_->Settle();
  }
  ASSERT_EQ(cluster_->leader(), kLeads);
  EXPECT_FALSE(leader_.Accept(kFollows, forward, 0).has_value());
  EXPECT_EQ(transport_.Take<node::ForwardReply>(kFollows).at(0).items.at(0).refusal,
            raft::ProposalRefusal::kNotLeader);
}

TEST_F(ProposalRouterTest, ARefusedProposalWaitsAMomentOrForTheNextLeader) {
  leader_.RefuseForward(kFollows, ForwardOne());
  follower_.OnReply(transport_.Take<node::ForwardReply>(kFollows).at(0), 0);
  EXPECT_FALSE(follower_.HasWaiting(1));
  EXPECT_TRUE(follower_.HasWaiting(100));
  follower_.OnLeaderChanged(kLeads, 1);
  EXPECT_TRUE(follower_.HasWaiting(1));
  EXPECT_TRUE(dropped_.empty());
}

}  // namespace
}  // namespace keel::node_test
