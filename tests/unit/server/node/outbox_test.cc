#include "server/node/outbox.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "tests/support/node/parts.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

class OutboxTest : public testing::Test {
 protected:
  static constexpr NodeId kPeer{2};
  static raft::Message ToPeer(raft::Body body) {
    return {.from = NodeId(1), .to = kPeer, .term = Term(1), .body = std::move(body)};
  }
  std::vector<node::CoreMessage> Sent() { return transport_.Take<node::CoreMessage>(kPeer); }

  World world_{1};
  SimClock clock_{&world_, 0};
  node::ClusterClock cluster_clock_{{.clock = &clock_}};
  RecordingTransport transport_;
  node::VoidedEntries voided_{{raft::Position{Index(5), Term(1)}}, {}};
  node::LogRetention retention_{{}, node::LogSizes({})};
  node::Outbox outbox_{{.transport = &transport_,
                        .clock = &cluster_clock_,
                        .voided = &voided_,
                        .retention = &retention_,
                        .version_max = 3}};
};

TEST_F(OutboxTest, AMessageThatConfirmsDurabilityWaitsForItsWrite) {
  outbox_.SendAfter(raft::PersistId(2), {ToPeer(raft::AppendReply{.match = Index(7)})});
  outbox_.SendAfter(raft::PersistId(4), {ToPeer(raft::AppendReply{.match = Index(9)})});
  outbox_.OnPersisted(raft::PersistId(1));
  EXPECT_TRUE(Sent().empty());
  outbox_.OnPersisted(raft::PersistId(3));
  const auto sent = Sent();
  ASSERT_EQ(sent.size(), 1u);
  EXPECT_EQ(std::get<raft::AppendReply>(sent[0].message.body).match, Index(7));
  outbox_.Clear();
  outbox_.OnPersisted(raft::PersistId(4));
  EXPECT_TRUE(Sent().empty());
}

TEST_F(OutboxTest, UrgentMessagesCarryTheClockAndThoseOfALeaderTheVoidedEntries) {
  outbox_.Send(ToPeer(raft::HeartbeatReply{}));
  outbox_.Send(ToPeer(raft::AppendRequest{}));
  const auto sent = Sent();
  ASSERT_EQ(sent.size(), 2u);
  EXPECT_EQ(sent[0].clock.wall_ms, clock_.WallMs());
  EXPECT_EQ(sent[0].version_max, 3u);
  EXPECT_TRUE(sent[0].voided.empty());
  EXPECT_EQ(sent[1].clock.wall_ms, 0u);
  EXPECT_EQ(sent[1].voided, voided_.list());
}

}  // namespace
}  // namespace keel::node_test
