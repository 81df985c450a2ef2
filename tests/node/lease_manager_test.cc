#include "server/node/lease_manager.h"

#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <utility>

#include "tests/kv/support/store_world.h"
#include "tests/node/support/world.h"

namespace keel::node {
namespace {

using kv::LeaseId;
constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kCheckpointS = kv::LeaseClock::Options().checkpoint_every_ms / 1000;

// A leader whose proposals wait until the test commits or drops them.
class LeaseManagerTest : public testing::Test {
 protected:
  LeaseManagerTest() {
    state_.on_lease = [this](LeaseId id, const kv::Lease* lease) { manager_.OnLease(id, lease); };
  }

  void Grant(uint64_t id, uint64_t ttl_s) {
    state_.Apply(kv::LeaseGrantOp{.id = LeaseId(id), .ttl_s = ttl_s});
    promised_us_[LeaseId(id)] = world_.now_us() + ttl_s * kSecondUs;
  }
  void Renew(uint64_t id) {
    manager_.Renew(LeaseId(id), [this, id, now_us = world_.now_us()](LeaseQueryResult result) {
      if (result.found) promised_us_[LeaseId(id)] = now_us + result.seconds * kSecondUs;
    });
  }
  // The next leader has none of the waiting proposals.
  void Elect() {
    manager_.SetTerm(Term());
    state_.term = state_.term.Next();
    manager_.SetTerm(state_.term);
    manager_.OnApplied(state_.term);
    for (size_t left = proposals_.size(); left > 0; --left) Finish(Dropped{});
  }
  void Finish(ProposalOutcome outcome) {
    auto [operation, done] = std::move(proposals_.front());
    proposals_.pop_front();
    if (std::holds_alternative<Applied>(outcome)) {
      if (const auto* revoke = std::get_if<kv::LeaseRevokeOp>(&operation)) {
        for (const LeaseId id : revoke->ids) EXPECT_GE(world_.now_us(), promised_us_[id]);
      }
      state_.Apply(std::move(operation));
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
  size_t largest_command_bytes_ = 0;
  LeaseManager manager_{{.apply = &role_,
                         .clock = &clock_,
                         .propose =
                             [this](kv::Operation operation, Term, ProposalDone done) {
                               largest_command_bytes_ =
                                   std::max(largest_command_bytes_,
                                            kv::EncodeClusterCommand(operation).size());
                               proposals_.emplace_back(std::move(operation), std::move(done));
                             },
                         .store = [this]() -> const kv::Store& { return state_.store(); },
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
  state_.Apply(kv::LeaseRevokeOp{.ids = {LeaseId(1)}});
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
