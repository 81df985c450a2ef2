// Tests the log's time in clusters of whole nodes: it is right as long as most members' clocks are.
#include <gtest/gtest.h>

#include <optional>
#include <utility>
#include <variant>

#include "kv/command/command.h"
#include "tests/node/support/sim_cluster.h"

namespace keel::node_test {
namespace {

constexpr uint64_t kDayUs = uint64_t{86'400} * 1'000'000;
constexpr uint64_t kYearUs = 365 * kDayUs;
constexpr kv::SessionId kSession{7};

class LogTime : public testing::Test {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).clock().SetWallAheadUs(0);
    ASSERT_TRUE(cluster_.RunUntilSettled());
  }

  // Sends a command to the leader, and returns the error with which it was applied.
  kv::KvError Write(kv::Operation operation, const kv::Origin& origin = {}) {
    std::optional<node::ProposalOutcome> outcome;
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({origin, std::move(operation)})),
         .done = [&outcome](const node::ProposalOutcome& given) { outcome = given; }});
    EXPECT_TRUE(cluster_.world().RunUntil([&] { return outcome.has_value(); }, 10'000'000));
    const auto* applied = outcome ? std::get_if<node::Applied>(&*outcome) : nullptr;
    EXPECT_NE(applied, nullptr);
    return applied == nullptr ? kv::KvError::kCorrupt : applied->outcome.error;
  }
  // Writes once, and returns by how many seconds the log's time is ahead of the real time.
  double LogAhead() {
    EXPECT_EQ(Write(kv::PutOp{.key = "k", .value = "v"}), kv::KvError::kNone);
    const uint64_t log_ms = cluster_.Leader()->node().view()->log_time_ms();
    const uint64_t true_ms = SimClock(&cluster_.world(), 0).WallMs();
    return (static_cast<double>(log_ms) - static_cast<double>(true_ms)) / 1'000;
  }

  SimCluster cluster_{{.seed = 1}};
};

TEST_F(LogTime, OneWriteByALeaderWhoseClockIsAYearAheadChangesNothing) {
  ASSERT_EQ(Write(kv::SessionOpenOp{kSession}), kv::KvError::kNone);
  SimClock& clock = cluster_.Leader()->clock();
  clock.SetWallAheadUs(kYearUs);
  EXPECT_NEAR(LogAhead(), 0, 0.1);
  clock.SetWallAheadUs(0);
  cluster_.world().RunFor(60'000'000);
  EXPECT_NEAR(LogAhead(), 0, 0.1);
  EXPECT_EQ(Write(kv::PutOp{.key = "k", .value = "v"}, {.session = kSession, .sequence = 1}),
            kv::KvError::kNone);
}

TEST_F(LogTime, ANewLeaderWhoseClockIsAYearAheadStampsTheRightTimeAtOnce) {
  SimMember& next = &cluster_.at(0) == cluster_.Leader() ? cluster_.at(1) : cluster_.at(0);
  next.clock().SetWallAheadUs(kYearUs);
  cluster_.Leader()->node().TransferLeadership(next.id(), [](raft::TransferOutcome) {});
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return cluster_.Leader() == &next; }, 20'000'000));
  EXPECT_NEAR(LogAhead(), 0, 0.1);
}

// After the restart the machines' monotonic clocks begin again at zero, while their wall clocks
// have advanced.
TEST_F(LogTime, AClusterThatWasStoppedForAWeekHasTheRightTimeAtOnce) {
  EXPECT_NEAR(LogAhead(), 0, 0.1);
  constexpr uint64_t kWeekUs = 7 * kDayUs;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    cluster_.at(i).KillProcess();
    cluster_.at(i).clock().SetWallAheadUs(kWeekUs);
  }
  cluster_.StartAll();
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return cluster_.Leader() != nullptr; }, 20'000'000));
  EXPECT_NEAR(LogAhead(), static_cast<double>(kWeekUs) / 1e6, 0.1);
}

}  // namespace
}  // namespace keel::node_test
