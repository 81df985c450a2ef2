// Tests the log's time in clusters of whole nodes: it is right as long as most members' clocks are.
// Keys with a TTL expire by that time.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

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
    const uint64_t log_ms = cluster_.Leader()->node().view()->clock().time_ms;
    const uint64_t true_ms = SimClock(&cluster_.world(), 0).WallMs();
    return (static_cast<double>(log_ms) - static_cast<double>(true_ms)) / 1'000;
  }
  // Returns the seconds until a leader has no keys.
  double SecondsUntilEmpty(uint64_t since_us) {
    const auto is_empty = [this] {
      SimMember* const leader = cluster_.Leader();
      if (leader == nullptr || !leader->node().holds_state()) return false;
      const auto view = leader->node().view();
      return view->Range({.keys = kv::PrefixRange(""), .count_only = true})->count == 0;
    };
    for (int i = 0; i < 400 && !is_empty(); ++i) cluster_.world().RunFor(50'000);
    return static_cast<double>(cluster_.world().now_us() - since_us) / 1e6;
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

TEST_F(LogTime, AKeyExpiresOnTimeIfAnyOneClockIsWrongBeforeOrAfterItsPut) {
  for (size_t wrong = 0; wrong < cluster_.size(); ++wrong) {
    for (const uint64_t ahead_us : {kYearUs, 0 - kYearUs, uint64_t{3'000'000}}) {
      for (const bool is_wrong_first : {true, false}) {
        SimClock& clock = cluster_.at(wrong).clock();
        clock.SetWallAheadUs(is_wrong_first ? ahead_us : 0);
        cluster_.world().RunFor(100'000);
        const uint64_t put_us = cluster_.world().now_us();
        ASSERT_EQ(Write(kv::PutOp{.key = "login", .ttl_ms = 2'000}), kv::KvError::kNone);
        clock.SetWallAheadUs(is_wrong_first ? 0 : ahead_us);
        EXPECT_NEAR(SecondsUntilEmpty(put_us), 2.2, 0.3) << wrong << " " << ahead_us;
        clock.SetWallAheadUs(0);
      }
    }
  }
}

TEST_F(LogTime, APauseOfAllMembersDoesNotLetTheWrongClockOfTheLeaderCount) {
  ASSERT_EQ(Write(kv::PutOp{.key = "login", .ttl_ms = 3'600'000}), kv::KvError::kNone);
  for (const uint64_t ahead_us : {kYearUs, 0 - kYearUs}) {
    SimClock& clock = cluster_.Leader()->clock();
    clock.SetWallAheadUs(ahead_us);
    for (const bool is_paused : {true, false}) {
      for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).SetPaused(is_paused);
      cluster_.world().RunFor(8'000'000);
    }
    EXPECT_NEAR(LogAhead(), 0, 0.1);
    const auto view = cluster_.Leader()->node().view();
    EXPECT_EQ(view->Range({.keys = {.begin = "login"}})->count, 1u);
    EXPECT_EQ(view->time_jumps().NewestJump(), nullptr);
    clock.SetWallAheadUs(0);
  }
}

TEST_F(LogTime, AnIdleClusterRecordsEachJumpOfAllClocksWithOneEntry) {
  EXPECT_NEAR(LogAhead(), 0, 0.1);
  for (const uint64_t ahead_us : {kYearUs, uint64_t{0}}) {
    const Index before = cluster_.Leader()->node().core().commit();
    for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).clock().SetWallAheadUs(ahead_us);
    cluster_.world().RunFor(5'000'000);
    EXPECT_EQ(cluster_.Leader()->node().core().commit(), before.Next());
    EXPECT_NEAR(LogAhead(), static_cast<double>(ahead_us) / 1e6, 0.1);
  }
}

TEST_F(LogTime, NeitherAFailoverNorARestartExtendsADeadline) {
  const uint64_t put_us = cluster_.world().now_us();
  ASSERT_EQ(Write(kv::PutOp{.key = "login", .ttl_ms = 8'000}), kv::KvError::kNone);
  cluster_.world().RunFor(2'000'000);
  cluster_.Leader()->Kill();
  cluster_.world().RunFor(2'000'000);
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.at(i).IsUp()) cluster_.at(i).Kill();
  }
  cluster_.world().RunFor(1'000'000);
  cluster_.StartAll();
  ASSERT_TRUE(cluster_.RunUntilEqual());
  EXPECT_NEAR(SecondsUntilEmpty(put_us), 8.2, 0.3);
}

TEST_F(LogTime, ALeaderThatIsBehindExpiresKeysWithoutPauses) {
  const uint64_t put_us = cluster_.world().now_us();
  // One entry deletes four of these keys.
  for (int i = 0; i < 40; ++i) {
    const kv::PutOp put{.key = std::to_string(i) + std::string(300'000, 'k'),
                        .expires_at_ms = SimClock(&cluster_.world(), 0).WallMs() + 5'000 -
                                         (cluster_.world().now_us() - put_us) / 1'000};
    ASSERT_EQ(Write(put), kv::KvError::kNone);
  }
  EXPECT_NEAR(SecondsUntilEmpty(put_us), 5.4, 0.5);
}

TEST_F(LogTime, ADistantDeadlineCostsAnIdleClusterNoEntries) {
  ASSERT_EQ(Write(kv::PutOp{.key = "login", .ttl_ms = 3'600'000}), kv::KvError::kNone);
  ASSERT_EQ(Write(kv::PutOp{.key = "brief", .ttl_ms = 1}), kv::KvError::kNone);
  const Index before = cluster_.Leader()->node().core().commit();
  cluster_.world().RunFor(10'000'000);
  EXPECT_EQ(cluster_.Leader()->node().core().commit(), before.Next());
}

}  // namespace
}  // namespace keel::node_test
