#include "server/node/leases/lease_router.h"

#include <gtest/gtest.h>

#include <optional>
#include <utility>
#include <vector>

#include "tests/support/node/parts.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

// Member 1 knows one lease.
class LeaseRouterTest : public testing::Test {
 protected:
  static constexpr kv::LeaseId kKnown{5};

  void Lead() {
    router_.SetLeader(NodeId(1), Term(2));
    router_.manager().OnApplied(
        {.applied = {Index(1), Term(2)}, .table = kv::LeaseClock::Leases{{kKnown, {.ttl_s = 60}}}});
    world_.RunFor(1);
  }
  void Renew() {
    router_.Add(
        {.lease = kKnown, .renews = true},
        [this](const node::LeaseQueryResult& result) { results_.push_back(result); }, 0);
    world_.RunFor(1);
  }
  void Confirm(node::LeaseManager::Confirmed done) {
    role_.Post([done = std::move(done)]() mutable { std::move(done)(Index(1)); });
  }

  const node::LeaseQueryResult renewed_{.led = true, .found = true, .seconds = 60};
  World world_{1};
  SimClock clock_{&world_, 0};
  SimExecutor role_{&world_, {}};
  RecordingTransport transport_;
  kv::OperationCounts counts_;
  std::vector<node::LeaseQueryResult> results_;
  node::LeaseRouter router_{
      {.self = NodeId(1),
       .boot = raft::BootId(1),
       .timeout_ms = 1'000,
       .transport = &transport_,
       .manager = {.node = &role_,
                   .clock = &clock_,
                   .confirm = [this](auto done) { Confirm(std::move(done)); },
                   .counts = [this]() -> kv::OperationCounts& { return counts_; }}}};
};

TEST_F(LeaseRouterTest, ARequestFollowsTheLeadershipToThisMember) {
  router_.SetLeader(NodeId(2), Term());
  Renew();
  EXPECT_EQ(transport_.Take<node::LeaseRequest>(NodeId(2)).size(), 1u);
  EXPECT_TRUE(results_.empty());
  Lead();
  EXPECT_EQ(results_, std::vector{renewed_});
}

TEST_F(LeaseRouterTest, AnswersAnotherMemberAndSaysWhetherItLeads) {
  const node::LeaseRequest request{.sequence = 3, .lease = kKnown, .renews = true};
  router_.OnRequest(NodeId(2), request);
  Lead();
  router_.OnRequest(NodeId(2), request);
  world_.RunFor(1);
  EXPECT_EQ(transport_.Take<node::LeaseReply>(NodeId(2)),
            (std::vector<node::LeaseReply>{{.sequence = 3}, {.sequence = 3, .result = renewed_}}));
}

TEST_F(LeaseRouterTest, TheShutdownEndsWaitingAndLaterRequests) {
  Renew();
  router_.Shutdown();
  Renew();
  EXPECT_EQ(results_, std::vector<node::LeaseQueryResult>(2));
}

}  // namespace
}  // namespace keel::node_test
