// Tests of v3lockpb.Lock and v3electionpb.Election through clients.
#include <gtest/gtest.h>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

void GrantLease(ApiCluster* cluster, int64_t id, int64_t ttl = 60) {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl);
  request.set_id(id);
  EXPECT_TRUE(
      cluster->Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", request).status.ok());
}

int64_t CountUnder(ApiCluster* cluster, const std::string& prefix) {
  pb::RangeRequest get;
  get.set_key(prefix);
  get.set_range_end(prefix.substr(0, prefix.size() - 1) + static_cast<char>(prefix.back() + 1));
  return cluster->Call<pb::RangeResponse>("/etcdserverpb.KV/Range", get).response.count();
}

std::unique_ptr<Stream> Lock(ApiCluster* cluster, int64_t lease, size_t at = 0) {
  v3lockpb::LockRequest request;
  request.set_name("lock");
  request.set_lease(lease);
  auto stream = std::make_unique<Stream>(cluster, "/v3lockpb.Lock/Lock", at);
  stream->Send(request);
  stream->CloseWrites();
  return stream;
}

Status Unlock(ApiCluster* cluster, const std::string& key) {
  v3lockpb::UnlockRequest request;
  request.set_key(key);
  return cluster->Call<v3lockpb::UnlockResponse>("/v3lockpb.Lock/Unlock", request).status;
}

TEST(Lock, ClientsGetTheLockInOrder) {
  ApiCluster cluster({.members = 3});
  for (const int64_t id : {0xa1, 0xa2, 0xa3}) GrantLease(&cluster, id);
  v3lockpb::LockResponse held;
  auto first = Lock(&cluster, 0xa1);
  ASSERT_TRUE(first->Next(&held));
  EXPECT_EQ(held.key(), "lock/a1");
  EXPECT_GT(held.header().revision(), 1);
  ASSERT_TRUE(first->WaitDone());
  auto second = Lock(&cluster, 0xa2, 1);
  cluster.RunFor(200'000);
  auto third = Lock(&cluster, 0xa3, 2);
  cluster.RunFor(1'000'000);
  EXPECT_FALSE(second->log().done);
  ASSERT_TRUE(Unlock(&cluster, "lock/a1").ok());
  ASSERT_TRUE(second->Next(&held));
  EXPECT_EQ(held.key(), "lock/a2");
  EXPECT_FALSE(third->log().done);
  // A second request with the lease of the holder returns the same lock.
  auto again = Lock(&cluster, 0xa2);
  ASSERT_TRUE(again->Next(&held));
  EXPECT_EQ(held.key(), "lock/a2");
  ASSERT_TRUE(Unlock(&cluster, "lock/a2").ok());
  ASSERT_TRUE(third->Next(&held));
  EXPECT_EQ(held.key(), "lock/a3");
}

TEST(Lock, IsReleasedWhenTheLeaseOfItsHolderExpires) {
  ApiCluster cluster;
  GrantLease(&cluster, 1, 2);
  GrantLease(&cluster, 2);
  v3lockpb::LockResponse held;
  auto first = Lock(&cluster, 1);
  ASSERT_TRUE(first->Next(&held));
  auto second = Lock(&cluster, 2);
  ASSERT_TRUE(second->Next(&held, 10'000'000));
  EXPECT_EQ(held.key(), "lock/2");
}

TEST(Lock, ACancelledRequestLeavesTheQueue) {
  ApiCluster cluster;
  for (const int64_t id : {1, 2, 3}) GrantLease(&cluster, id);
  v3lockpb::LockResponse held;
  auto first = Lock(&cluster, 1);
  ASSERT_TRUE(first->Next(&held));
  auto second = Lock(&cluster, 2);
  cluster.RunFor(200'000);
  auto third = Lock(&cluster, 3);
  cluster.RunFor(200'000);
  second->Cancel();
  cluster.RunFor(500'000);
  EXPECT_EQ(CountUnder(&cluster, "lock/"), 2);
  EXPECT_FALSE(third->log().done);
  ASSERT_TRUE(Unlock(&cluster, "lock/1").ok());
  ASSERT_TRUE(third->Next(&held));
  EXPECT_EQ(held.key(), "lock/3");
}

// The request that a client has abandoned may arrive before or after its repetition.
TEST(Lock, ARequestKeepsItsPlaceWhenAnotherWithItsLeaseIsCancelled) {
  for (const size_t at : {size_t{0}, size_t{1}}) {
    for (const bool cancels_first : {true, false}) {
      ApiCluster cluster({.members = 3});
      for (const int64_t id : {1, 2}) GrantLease(&cluster, id);
      ASSERT_TRUE(Lock(&cluster, 1)->WaitDone());
      auto first = Lock(&cluster, 2);
      cluster.RunFor(200'000);
      auto second = Lock(&cluster, 2, at);
      cluster.RunFor(200'000);
      (cancels_first ? first : second)->Cancel();
      cluster.RunFor(200'000);
      EXPECT_EQ(CountUnder(&cluster, "lock/"), 2);
      ASSERT_TRUE(Unlock(&cluster, "lock/1").ok());
      v3lockpb::LockResponse held;
      EXPECT_TRUE((cancels_first ? second : first)->Next(&held));
    }
  }
}

// The cancelled request has either created the key or found it, and has not yet seen its turn.
TEST(Lock, ALateCleanupKeepsTheKeyOfAGrantedRequest) {
  for (const size_t slow : {size_t{0}, size_t{1}}) {
    ApiCluster cluster({.members = 3});
    GrantLease(&cluster, 1);
    cluster.server(slow).pool().SetStalled(true);
    std::vector<std::unique_ptr<Stream>> calls;
    for (size_t at = 0; at < 2; ++at) {
      calls.push_back(Lock(&cluster, 1, at));
      cluster.RunFor(200'000);
    }
    v3lockpb::LockResponse held;
    ASSERT_TRUE(calls[1 - slow]->Next(&held));
    ASSERT_FALSE(calls[slow]->log().done);
    calls[slow]->Cancel();
    cluster.RunFor(200'000);
    cluster.server(slow).pool().SetStalled(false);
    EXPECT_EQ(CountUnder(&cluster, "lock/"), 1) << slow;
  }
}

TEST(Lock, ARepeatedRequestHoldsTheLockHoweverItOverlapsWithTheCancelledOne) {
  ApiCluster cluster({.members = 3});
  GrantLease(&cluster, 1, 3'600);
  for (size_t at = 0; at < 3; ++at) cluster.server(at).transport().SetPace({.most_us = 2'000});
  Prng prng(1);
  for (int round = 0; round < 100; ++round) {
    auto first = Lock(&cluster, 1, prng.Below(3));
    cluster.RunFor(prng.Below(5'000));
    auto repeated = Lock(&cluster, 1, prng.Below(3));
    cluster.RunFor(prng.Below(10'000));
    first->Cancel();
    v3lockpb::LockResponse held;
    ASSERT_TRUE(repeated->Next(&held)) << round << ": " << repeated->log().status;
    cluster.RunFor(100'000);
    ASSERT_EQ(CountUnder(&cluster, "lock/"), 1) << round;
    ASSERT_TRUE(Unlock(&cluster, held.key()).ok());
  }
}

TEST(Lock, AWaitingRequestFailsWhenItsLeaseExpires) {
  ApiCluster cluster;
  GrantLease(&cluster, 1);
  GrantLease(&cluster, 2, 2);
  v3lockpb::LockResponse held;
  auto first = Lock(&cluster, 1);
  ASSERT_TRUE(first->Next(&held));
  auto second = Lock(&cluster, 2);
  cluster.RunFor(5'000'000);
  ASSERT_TRUE(Unlock(&cluster, "lock/1").ok());
  ASSERT_TRUE(second->WaitDone());
  EXPECT_EQ(second->log().status, Unknown("mutex: session is expired"));
}

TEST(Lock, GrantsALeaseIfTheRequestNamesNone) {
  ApiCluster cluster;
  v3lockpb::LockResponse held;
  auto first = Lock(&cluster, 0);
  ASSERT_TRUE(first->Next(&held));
  EXPECT_GT(held.key().size(), std::string("lock/").size());
  auto unknown = Lock(&cluster, 99);
  ASSERT_TRUE(unknown->WaitDone());
  EXPECT_EQ(unknown->log().status, Unknown("etcdserver: requested lease not found"));
}

// etcd's lock service calls the other services through a client, which loses the error codes.
TEST(Lock, ErrorsKeepTheirTextButHaveTheCodeUnknown) {
  ApiCluster cluster;
  EXPECT_EQ(Unlock(&cluster, ""), Unknown("etcdserver: key is not provided"));
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(pb::NOSPACE);
  GrantLease(&cluster, 1);
  ASSERT_TRUE(
      cluster.Call<pb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm", alarm).status.ok());
  auto refused = Lock(&cluster, 1);
  ASSERT_TRUE(refused->WaitDone());
  EXPECT_EQ(refused->log().status, Unknown("etcdserver: mvcc: database space exceeded"));
}

TEST(Lock, WithoutALeaderTheErrorSaysToTryAnotherMember) {
  ApiCluster cluster({.members = 3});
  const size_t alone = cluster.FollowerAt();
  for (size_t i = 0; i < 3; ++i) {
    if (i != alone) cluster.Kill(i);
  }
  cluster.RunFor(2'000'000);
  auto stream = Lock(&cluster, 1, alone);
  ASSERT_TRUE(stream->WaitDone());
  EXPECT_EQ(stream->log().status, Unavailable("etcdserver: no leader"));
}

// ---- elections ----

std::unique_ptr<Stream> Campaign(ApiCluster* cluster, int64_t lease, const std::string& value) {
  v3electionpb::CampaignRequest request;
  request.set_name("e");
  request.set_lease(lease);
  request.set_value(value);
  auto stream = std::make_unique<Stream>(cluster, "/v3electionpb.Election/Campaign");
  stream->Send(request);
  stream->CloseWrites();
  return stream;
}

TEST(Election, ReturnsTheErrorsOfEtcd) {
  ApiCluster cluster;
  auto campaign = Campaign(&cluster, 99, "x");
  ASSERT_TRUE(campaign->WaitDone());
  EXPECT_EQ(campaign->log().status, Unknown("etcdserver: requested lease not found"));
  v3electionpb::ProclaimRequest proclaim;
  v3electionpb::ResignRequest resign;
  const auto expect = [&](const Status& proclaimed, const Status& resigned) {
    EXPECT_EQ(
        cluster.Call<v3electionpb::ProclaimResponse>("/v3electionpb.Election/Proclaim", proclaim)
            .status,
        proclaimed);
    EXPECT_EQ(
        cluster.Call<v3electionpb::ResignResponse>("/v3electionpb.Election/Resign", resign).status,
        resigned);
  };
  const Status missing = Unknown("\"leader\" field must be provided");
  expect(missing, missing);
  proclaim.mutable_leader();
  resign.mutable_leader();
  const Status empty = Unknown("etcdserver: key is not provided");
  expect(empty, empty);
  proclaim.mutable_leader()->set_key("nokey");
  proclaim.mutable_leader()->set_rev(7);
  *resign.mutable_leader() = proclaim.leader();
  expect(Unknown("election: not leader"), Status());
}

TEST(Election, ACandidateIsElectedProclaimsAndResigns) {
  ApiCluster cluster;
  GrantLease(&cluster, 1);
  GrantLease(&cluster, 2);
  v3electionpb::LeaderRequest request;
  request.set_name("e");
  const auto leader = [&] {
    return cluster.Call<v3electionpb::LeaderResponse>("/v3electionpb.Election/Leader", request);
  };
  EXPECT_EQ(leader().status, Unknown("election: no leader"));
  Stream observer(&cluster, "/v3electionpb.Election/Observe");
  observer.Send(request);
  v3electionpb::LeaderResponse seen;

  v3electionpb::CampaignResponse elected;
  auto first = Campaign(&cluster, 1, "one");
  ASSERT_TRUE(first->Next(&elected));
  EXPECT_EQ(elected.leader().key(), "e/1");
  EXPECT_EQ(elected.leader().name(), "e");
  EXPECT_EQ(elected.leader().lease(), 1);
  EXPECT_EQ(leader().response.kv().value(), "one");
  ASSERT_TRUE(observer.Next(&seen));
  EXPECT_EQ(seen.kv().value(), "one");

  auto second = Campaign(&cluster, 2, "two");
  v3electionpb::ProclaimRequest proclaim;
  *proclaim.mutable_leader() = elected.leader();
  proclaim.set_value("one again");
  ASSERT_TRUE(
      cluster.Call<v3electionpb::ProclaimResponse>("/v3electionpb.Election/Proclaim", proclaim)
          .status.ok());
  ASSERT_TRUE(observer.Next(&seen));
  EXPECT_EQ(seen.kv().value(), "one again");
  EXPECT_FALSE(second->log().done);

  v3electionpb::ResignRequest resign;
  *resign.mutable_leader() = elected.leader();
  ASSERT_TRUE(cluster.Call<v3electionpb::ResignResponse>("/v3electionpb.Election/Resign", resign)
                  .status.ok());
  ASSERT_TRUE(second->Next(&elected));
  EXPECT_EQ(elected.leader().key(), "e/2");
  ASSERT_TRUE(observer.Next(&seen));
  EXPECT_EQ(seen.kv().value(), "two");
  EXPECT_EQ(
      cluster.Call<v3electionpb::ProclaimResponse>("/v3electionpb.Election/Proclaim", proclaim)
          .status,
      Unknown("election: not leader"));
}

}  // namespace
}  // namespace keel::api_test
