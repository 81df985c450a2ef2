#include "kv/lease/lease_clock.h"

#include <gtest/gtest.h>

namespace keel::kv {
namespace {

using Renewal = LeaseClock::Renewal;
constexpr LeaseId kLease(1);

constexpr LeaseClock::Options kOptions{
    .term = Term(3), .checkpoint_every_ms = 10'000, .step_leases_max = 10};

LeaseClock SweptClock(const LeaseClock::Leases& leases, uint64_t now_ms = 0) {
  LeaseClock::Options options = kOptions;
  options.now_ms = now_ms;
  LeaseClock clock(options, [leases]() -> const auto& { return leases; });
  while (clock.IsSweepDue(now_ms)) EXPECT_TRUE(clock.Sweep(now_ms).remainders.empty());
  return clock;
}

LeaseClock ClockOf(const Lease& lease, uint64_t now_ms = 0) {
  return SweptClock({{kLease, lease}}, now_ms);
}

void Report(LeaseClock* clock, LeaseId id, const Lease& lease, uint64_t now_ms) {
  clock->OnChange(id, &lease, now_ms);
}

TEST(LeaseClock, LeasesCountFromTheElectionBeforeTheSweepReachesThem) {
  LeaseClock::Leases leases;
  for (uint64_t i = 1; i <= 15; ++i) leases[LeaseId(i)] = {.ttl_s = 60, .remaining_s = 20};
  LeaseClock clock(kOptions, [&]() -> const auto& { return leases; });
  (void)clock.Sweep(1'000);
  EXPECT_TRUE(clock.IsSweepDue(1'000));
  leases.erase(LeaseId(11));
  clock.OnChange(LeaseId(11), nullptr, 5'000);
  EXPECT_EQ(clock.Renew(LeaseId(11), 5'000), Renewal::kNotFound);
  EXPECT_EQ(clock.RemainingS(LeaseId(11), 5'000), -1);
  EXPECT_EQ(clock.RemainingS(LeaseId(12), 5'000), 15);
  EXPECT_EQ(clock.Renew(LeaseId(13), 5'000), Renewal::kClearsFirst);
  Report(&clock, LeaseId(16), leases[LeaseId(16)] = {.ttl_s = 20}, 5'000);
  (void)clock.Sweep(6'000);
  EXPECT_FALSE(clock.IsSweepDue(6'000));
  EXPECT_EQ(clock.TakeExpired(20'000).ids.size(), 10u);
  EXPECT_EQ(clock.TakeExpired(20'000).ids, (std::vector{LeaseId(12), LeaseId(14), LeaseId(15)}));
}

TEST(LeaseClock, NewLeaderRestartsTheFullTtl) {
  LeaseClock clock = ClockOf({.ttl_s = 60}, 5'000);
  EXPECT_TRUE(clock.TakeExpired(64'999).ids.empty());
  const LeaseRevokeOp revoke = clock.TakeExpired(65'000);
  EXPECT_EQ(revoke.ids, std::vector<LeaseId>{kLease});
  EXPECT_EQ(revoke.leader_term, Term(3));
  EXPECT_TRUE(clock.TakeExpired(70'000).ids.empty()) << "the revoke must be proposed only once";
}

TEST(LeaseClock, NewLeaderContinuesFromTheCheckpoint) {
  LeaseClock clock = ClockOf({.ttl_s = 60, .remaining_s = 20});
  EXPECT_EQ(clock.TakeExpired(20'000).ids.size(), 1u);
}

TEST(LeaseClock, NewLeaderExpiresLeasesInTheOrderOfTheirDeadlines) {
  LeaseClock clock = SweptClock({{LeaseId(1), {.ttl_s = 30}},
                                 {LeaseId(2), {.ttl_s = 900, .remaining_s = 20}},
                                 {LeaseId(3), {.ttl_s = 10}},
                                 {LeaseId(4), {.ttl_s = 10}},
                                 {LeaseId(5), {.ttl_s = 10}}});
  EXPECT_EQ(clock.Renew(LeaseId(3), 5'000), Renewal::kRenewed);
  clock.OnChange(LeaseId(5), nullptr, 5'000);
  Report(&clock, LeaseId(5), {.ttl_s = 60}, 5'000);
  EXPECT_EQ(clock.TakeExpired(29'999).ids, (std::vector{LeaseId(4), LeaseId(3), LeaseId(2)}));
  EXPECT_EQ(clock.TakeExpired(65'000).ids, (std::vector{LeaseId(1), LeaseId(5)}));
}

TEST(LeaseClock, KeepAliveWaitsForTheOutcomeOfARevoke) {
  LeaseClock clock = ClockOf({.ttl_s = 60});
  const LeaseRevokeOp revoke = clock.TakeExpired(60'000);
  EXPECT_EQ(clock.Renew(kLease, 60'001), Renewal::kAwaitsRevoke);
  clock.RevokeDropped(revoke, 60'002);
  EXPECT_EQ(clock.Renew(kLease, 60'003), Renewal::kRenewed);
  EXPECT_TRUE(clock.TakeExpired(120'002).ids.empty());
  EXPECT_EQ(clock.TakeExpired(120'003).ids.size(), 1u);
}

TEST(LeaseClock, FirstRenewalAfterACheckpointClearsTheCheckpoint) {
  LeaseClock::Leases leases{{kLease, {.ttl_s = 60}}};
  LeaseClock clock(kOptions, [&]() -> const auto& { return leases; });
  (void)clock.Sweep(0);
  const LeaseCheckpointOp checkpoint = clock.Sweep(10'000);
  ASSERT_EQ(checkpoint.remainders.size(), 1u);
  EXPECT_EQ(checkpoint.remainders[0].remaining_s, 50u);
  EXPECT_FALSE(clock.IsSweepDue(10'001));
  Report(&clock, kLease, leases[kLease] = {.ttl_s = 60, .remaining_s = 50}, 10'001);
  EXPECT_EQ(clock.Renew(kLease, 11'000), Renewal::kClearsFirst);
  EXPECT_EQ(clock.Renew(kLease, 11'001), Renewal::kClearsFirst)
      << "renewals must wait until the cleared checkpoint is applied";
  Report(&clock, kLease, leases[kLease] = {.ttl_s = 60}, 11'001);
  EXPECT_EQ(clock.Renew(kLease, 11'002), Renewal::kRenewed);
}

TEST(LeaseClock, ShortLeasesAreNotCheckpointed) {
  LeaseClock clock = ClockOf({.ttl_s = 10});
  EXPECT_TRUE(clock.Sweep(10'000).remainders.empty());
}

TEST(LeaseClock, ExpiredLeasesAreRevokedInBatches) {
  std::map<LeaseId, Lease> leases;
  for (uint64_t i = 1; i <= 25; ++i) leases[LeaseId(i)] = {.ttl_s = 1};
  LeaseClock clock = SweptClock(leases);
  EXPECT_EQ(clock.TakeExpired(1'000).ids.size(), 10u);
  EXPECT_EQ(clock.TakeExpired(1'000).ids.size(), 10u);
  EXPECT_EQ(clock.TakeExpired(1'000).ids.size(), 5u);
}

}  // namespace
}  // namespace keel::kv
