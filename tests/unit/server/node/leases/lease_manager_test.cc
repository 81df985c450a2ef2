#include "server/node/leases/lease_manager.h"

#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "tests/support/kv/store_world.h"
#include "tests/support/node/world.h"

namespace keel::node {
namespace {

using kv::LeaseId;
constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kCheckpointS = kv::LeaseClock::Options().checkpoint_every_ms / 1000;
constexpr uint64_t kStepLeases = kv::LeaseClock::Options().step_leases_max;

// A leader whose proposals wait until the test commits or drops them.
class LeaseManagerTest : public testing::Test {
 protected:
  LeaseManagerTest() {
    state_.on_lease = [this](LeaseId id, const kv::Lease* lease) {
      changes_.push_back({id, lease == nullptr ? std::nullopt : std::optional(*lease)});
    };
  }

  kv::Outcome Apply(kv::Operation operation) {
    kv::Outcome outcome = state_.Apply(std::move(operation));
    manager_.OnApplied({.applied = {state_.store().state().applied, state_.term},
                        .changes = std::exchange(changes_, {}),
                        .is_corrupt = state_.store().alarms().IsRaised(kv::AlarmKind::kCorrupt)});
    return outcome;
  }
  void SetAlarm(bool raise) { Apply(kv::AlarmOp{.raise = raise, .kind = kv::AlarmKind::kCorrupt}); }
  void Grant(uint64_t id, uint64_t ttl_s) {
    Apply(kv::LeaseGrantOp{.id = LeaseId(id), .ttl_s = ttl_s});
    promised_us_[LeaseId(id)] = world_.now_us() + ttl_s * kSecondUs;
  }
  void Renew(uint64_t id) {
    manager_.Renew(LeaseId(id), [this, id, now_us = world_.now_us()](LeaseQueryResult result) {
      if (result.found) promised_us_[LeaseId(id)] = now_us + result.seconds * kSecondUs;
    });
    world_.RunFor(1);
  }
  // The next leader has none of the waiting proposals.
  void Elect() {
    manager_.SetTerm(Term());
    state_.term = state_.term.Next();
    manager_.SetTerm(state_.term);
    Apply(kv::LeaseCheckpointOp{});
    for (size_t left = proposals_.size(); left > 0; --left) Finish(Dropped{});
  }
  void Finish(ProposalOutcome outcome) {
    auto [operation, done] = std::move(proposals_.front());
    proposals_.pop_front();
    if (auto* applied = std::get_if<Applied>(&outcome)) {
      if (const auto* revoke = std::get_if<kv::LeaseRevokeOp>(&operation)) {
        for (const LeaseId id : revoke->ids) EXPECT_GE(world_.now_us(), promised_us_[id]);
      }
      applied->outcome = Apply(std::move(operation));
    }
    std::move(done)(std::move(outcome));
  }
  void RunAndCommit(uint64_t seconds) {
    for (uint64_t second = 0; second < seconds; ++second) {
      world_.RunFor(kSecondUs);
      while (!proposals_.empty()) Finish(Applied{});
    }
  }
  const std::map<LeaseId, kv::Lease>& leases() { return state_.store().leases().leases(); }

  node_test::World world_{1};
  node_test::SimExecutor role_{&world_, {}};
  node_test::SimClock clock_{&world_, 0};
  kv::StoreWorld state_;
  std::map<LeaseId, uint64_t> promised_us_;  // no lease may end before this time
  std::deque<std::pair<kv::Operation, ProposalDone>> proposals_;
  std::vector<LeaseUpdate::Change> changes_;
  uint64_t confirm_us_ = 0;  // how long a majority takes to confirm the leader
  int confirmations_ = 0;
  size_t largest_command_bytes_ = 0;
  LeaseManager manager_{
      {.node = &role_,
       .clock = &clock_,
       .propose =
           [this](kv::Operation operation, Term, ProposalDone done) {
             largest_command_bytes_ =
                 std::max(largest_command_bytes_, kv::EncodeClusterCommand(operation).size());
             proposals_.emplace_back(std::move(operation), std::move(done));
           },
       .confirm =
           [this](LeaseManager::Confirmed done) {
             ++confirmations_;
             role_.PostAfter(confirm_us_, [this, done = std::move(done)]() mutable {
               std::move(done)(state_.store().state().applied);
             });
           },
       .counts = [this]() -> kv::OperationCounts& { return state_.counts; }}};
};

TEST_F(LeaseManagerTest, ARenewalDuringACheckpointOutlivesTheLeader) {
  Grant(1, kCheckpointS + 10);
  Elect();
  world_.RunFor((kCheckpointS + 1) * kSecondUs);
  ASSERT_EQ(proposals_.size(), 1u);
  Renew(1);
  RunAndCommit(1);
  Elect();
  RunAndCommit(kCheckpointS);
  EXPECT_EQ(leases().size(), 1u);
}

TEST_F(LeaseManagerTest, ACheckpointDoesNotShortenALaterLeaseWithTheSameId) {
  Grant(1, kCheckpointS + 10);
  Elect();
  world_.RunFor((kCheckpointS + 1) * kSecondUs);
  ASSERT_EQ(proposals_.size(), 1u);
  Apply(kv::LeaseRevokeOp{.ids = {LeaseId(1)}});
  Grant(1, 100);
  RunAndCommit(1);
  Elect();
  RunAndCommit(90);
  EXPECT_EQ(leases().size(), 1u);
}

TEST_F(LeaseManagerTest, ARenewalAfterADroppedCheckpointNeedsNoProposal) {
  Grant(1, 2 * kCheckpointS);
  Elect();
  world_.RunFor((kCheckpointS + 1) * kSecondUs);
  ASSERT_EQ(proposals_.size(), 1u);
  Finish(Dropped{});
  Renew(1);
  EXPECT_TRUE(proposals_.empty());
}

TEST_F(LeaseManagerTest, ALeaseDoesNotExpireWhileItsRenewalWaits) {
  Grant(1, 2);
  Elect();
  confirm_us_ = 5 * kSecondUs;
  Renew(1);
  confirm_us_ = 0;
  RunAndCommit(6);
  EXPECT_EQ(leases().size(), 1u) << "the TTL restarts when the renewal is confirmed";
  RunAndCommit(2);
  EXPECT_TRUE(leases().empty());
}

TEST_F(LeaseManagerTest, ALeaderThatWasCutOffWaitsForDelayedRenewalsBeforeItRevokes) {
  Grant(1, 2);
  Elect();
  confirm_us_ = kSecondUs + 100'000;
  world_.RunFor(3 * kSecondUs + 200'000);
  EXPECT_TRUE(proposals_.empty());
  RunAndCommit(3);
  EXPECT_TRUE(leases().empty()) << "a majority that is always late must not keep a lease alive";
}

TEST_F(LeaseManagerTest, HoldersGetTimeToReturnAfterALongPause) {
  Grant(1, 10);
  Grant(2, 10);
  Elect();
  world_.RunFor(kSecondUs);
  role_.SetStalled(true);
  world_.RunFor(120 * kSecondUs);
  role_.SetStalled(false);
  RunAndCommit(9);
  Renew(1);
  RunAndCommit(3);
  EXPECT_TRUE(leases().contains(LeaseId(1)));
  EXPECT_FALSE(leases().contains(LeaseId(2)));
}

TEST_F(LeaseManagerTest, RepeatedPausesDoNotKeepALeaseAlive) {
  Grant(1, 3);
  Elect();
  for (int pause = 0; pause < 4; ++pause) {
    role_.SetStalled(true);
    world_.RunFor(3 * kSecondUs);
    role_.SetStalled(false);
    RunAndCommit(1);
  }
  EXPECT_TRUE(leases().empty());
}

TEST_F(LeaseManagerTest, EveryCutOffGivesDelayedRenewalsAWholeTick) {
  Grant(1, 2);
  Elect();
  for (int cut = 0; cut < 3; ++cut) {
    confirm_us_ = 0;
    Renew(1);
    // The majority answers just before a tick, and the renewal arrives after that tick.
    confirm_us_ = 990'000;
    const int before = confirmations_;
    ASSERT_TRUE(world_.RunUntil([&] { return confirmations_ > before; }, 5 * kSecondUs));
    confirm_us_ = 0;
    world_.RunFor(990'000 + 400'000);
    ASSERT_TRUE(proposals_.empty()) << cut;
  }
}

TEST_F(LeaseManagerTest, ALeaseWhoseRevocationWasRefusedEndsAfterTheAlarm) {
  Grant(1, 2);
  Elect();
  world_.RunFor(3 * kSecondUs);
  ASSERT_EQ(proposals_.size(), 1u);
  SetAlarm(true);
  Finish(Applied{});
  world_.RunFor(10 * kSecondUs);
  EXPECT_TRUE(proposals_.empty()) << "the store would refuse them";
  SetAlarm(false);
  RunAndCommit(1);
  EXPECT_TRUE(leases().empty());
}

TEST_F(LeaseManagerTest, ARevocationThatTimedOutIsRepeatedOnlyOnceItsEntryIsApplied) {
  Grant(1, 2);
  Elect();
  world_.RunFor(3 * kSecondUs);
  const raft::Entry entry{.index = state_.store().state().applied.Next()};
  manager_.OnAppended({&entry, 1});
  Finish(Unknown{});
  world_.RunFor(3 * kSecondUs);
  EXPECT_TRUE(proposals_.empty());
  Apply(kv::LeaseCheckpointOp{});  // stands for the entry, which has had no effect
  RunAndCommit(1);
  EXPECT_TRUE(leases().empty());
}

TEST_F(LeaseManagerTest, ARenewalFailsIfTheStoreRefusesToClearItsCheckpoint) {
  Grant(1, kCheckpointS + 10);
  Elect();
  RunAndCommit(kCheckpointS + 1);
  const uint64_t promised_us = promised_us_[LeaseId(1)];
  Renew(1);
  ASSERT_EQ(proposals_.size(), 1u);
  SetAlarm(true);
  Finish(Applied{});
  EXPECT_EQ(promised_us_[LeaseId(1)], promised_us);
}

TEST_F(LeaseManagerTest, ARefusedCheckpointIsRepeatedByTheNextSweep) {
  Grant(1, 3 * kCheckpointS);
  Elect();
  world_.RunFor((kCheckpointS + 1) * kSecondUs);
  SetAlarm(true);
  Finish(Applied{});
  SetAlarm(false);
  RunAndCommit(kCheckpointS + 1);
  EXPECT_NE(leases().at(LeaseId(1)).remaining_s, 0u);
}

TEST_F(LeaseManagerTest, ManyLeasesAreCheckpointedByOneSmallCommandAtATime) {
  for (int i = 0; i < 5000; ++i) Grant(world_.prng().Next(), kCheckpointS + 100);
  Elect();
  world_.RunFor((kCheckpointS + 5) * kSecondUs);
  EXPECT_EQ(proposals_.size(), 1u);
  RunAndCommit(10);
  Elect();
  RunAndCommit(110);
  EXPECT_TRUE(leases().empty());
  EXPECT_LT(largest_command_bytes_, 20'000u);
}

TEST_F(LeaseManagerTest, ManyExpiredLeasesAreRevokedWithoutWaitingForFurtherTicks) {
  for (uint64_t id = 1; id <= 3 * kStepLeases; ++id) Grant(id, 2);
  Elect();
  world_.RunFor(3 * kSecondUs);
  for (int step = 0; step < 3; ++step) {
    ASSERT_EQ(proposals_.size(), 1u) << "step " << step;
    Finish(Applied{});
  }
  EXPECT_TRUE(leases().empty());
  EXPECT_TRUE(proposals_.empty());
}

TEST_F(LeaseManagerTest, ALongRevocationSparesLeasesThatAreRenewedOrExpireMeanwhile) {
  constexpr uint64_t kRenewed = 2 * kStepLeases;
  constexpr uint64_t kLonger = kRenewed + 1;
  for (uint64_t id = 1; id <= kRenewed; ++id) Grant(id, 2);
  Grant(kLonger, 10);
  Elect();
  world_.RunFor(3 * kSecondUs);
  Renew(kRenewed);
  role_.SetStalled(true);
  world_.RunFor(120 * kSecondUs);
  while (!proposals_.empty()) Finish(Applied{});
  role_.SetStalled(false);
  EXPECT_EQ(leases().size(), 2u) << "their holders get time to return after the pause";
}

TEST_F(LeaseManagerTest, NoLeaseEndsEarlyDespiteSlowCommitsDropsAndElections) {
  constexpr uint64_t kLeases = 20;
  Prng& prng = world_.prng();
  Elect();
  for (int step = 0; step < 30'000 && !HasFailure(); ++step) {
    const uint64_t id = prng.Between(1, kLeases);
    if (prng.OneIn(4)) world_.RunFor(prng.Below(30) * kSecondUs);
    if (!leases().contains(LeaseId(id))) Grant(id, prng.Between(1, 2 * kCheckpointS));
    if (prng.OneIn(3)) Renew(id);
    if (!proposals_.empty() && prng.OneIn(4)) Finish(Applied{});
    if (!proposals_.empty() && prng.OneIn(40)) Finish(Dropped{});
    if (prng.OneIn(150)) Elect();
  }
  RunAndCommit(2 * kCheckpointS + 2);
  EXPECT_TRUE(leases().empty());
}

}  // namespace
}  // namespace keel::node
