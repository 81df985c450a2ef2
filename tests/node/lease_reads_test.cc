// Tests of reads that a leader answers from its lease, without asking the other members.
#include <gtest/gtest.h>

#include <map>
#include <utility>

#include "tests/node/support/sim_cluster.h"

namespace keel::node_test {
namespace {

// Two reads reach the core in one event, and the process is paused between them.
TEST(LeaseReads, AReadAfterAPauseIsNotAnsweredFromTheExpiredLease) {
  struct PausedClock final : Clock {
    uint64_t MonotonicUs() const override { return base->MonotonicUs() + pause_us; }
    uint64_t WallUs() const override { return base->WallUs() + pause_us; }
    const Clock* base = nullptr;
    Executor* role = nullptr;
    uint64_t pause_us = 0;
  };
  std::map<SimMember*, PausedClock> clocks;
  SimCluster cluster({.on_environment = [&](SimMember* member, node::Node::Environment* given) {
    clocks[member].base = std::exchange(given->clock, &clocks[member]);
    clocks[member].role = given->roles.node;
  }});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember* const leader = cluster.Leader();
  leader->node().ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kSetLeaseReads, .enabled = true}}},
      [](const node::ProposalOutcome&) {});
  cluster.world().RunFor(1'000'000);
  for (size_t i = 0; i < 3; ++i) cluster.at(i).SetPaused(&cluster.at(i) != leader);
  int answered = 0;
  const auto count = [&](const node::ReadOutcome& outcome, const node::ReadTimes&) {
    answered += std::holds_alternative<raft::ReadRefusal>(outcome) ? 0 : 1;
  };
  leader->node().Read(count);
  cluster.world().RunFor(10'000);
  ASSERT_EQ(answered, 1) << "the leader does not read from its lease";
  leader->node().Read([](const node::ReadOutcome&, const node::ReadTimes&) {});
  clocks[leader].role->Post([&] { clocks[leader].pause_us = 10'000'000; });
  leader->node().Read(count);
  cluster.world().RunFor(1'000'000);
  EXPECT_EQ(answered, 1);
}

}  // namespace
}  // namespace keel::node_test
