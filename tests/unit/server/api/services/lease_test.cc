// Tests of etcdserverpb.Lease through a client: results, errors and their exact texts are etcd's.
#include <gtest/gtest.h>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "tests/support/api/api_cluster.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

Answered<pb::LeaseGrantResponse> Grant(ApiCluster* cluster, int64_t ttl, int64_t id = 0,
                                       size_t at = 0) {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl);
  request.set_id(id);
  return cluster->Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", request, at);
}

Answered<pb::LeaseRevokeResponse> Revoke(ApiCluster* cluster, int64_t id) {
  pb::LeaseRevokeRequest request;
  request.set_id(id);
  return cluster->Call<pb::LeaseRevokeResponse>("/etcdserverpb.Lease/LeaseRevoke", request);
}

Answered<pb::LeaseTimeToLiveResponse> TimeToLive(ApiCluster* cluster, int64_t id, size_t at = 0) {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(id);
  request.set_keys(true);
  return cluster->Call<pb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", request,
                                                    at);
}

Status PutUnder(ApiCluster* cluster, const std::string& key, int64_t lease) {
  return cluster->Put(key, "", {.lease = lease}).status;
}

int64_t CountOf(ApiCluster* cluster, const std::string& key) {
  pb::RangeRequest get;
  get.set_key(key);
  return cluster->Call<pb::RangeResponse>("/etcdserverpb.KV/Range", get).response.count();
}

TEST(Lease, TheShortestLeaseLastsOneAndAHalfElectionTimeouts) {
  ApiCluster cluster;
  const auto brief = Grant(&cluster, 1);
  ASSERT_TRUE(brief.status.ok()) << brief.status;
  EXPECT_EQ(brief.response.ttl(), 2);  // 1.5 election timeouts, rounded up to seconds
  EXPECT_GT(brief.response.id(), 0);
  EXPECT_GT(brief.response.header().raft_term(), 0u);
  EXPECT_EQ(Grant(&cluster, -5).response.ttl(), 2);
  EXPECT_EQ(Grant(&cluster, 9'000'000'000).response.ttl(), 9'000'000'000);
  EXPECT_EQ(Grant(&cluster, 9'000'000'001).status, OutOfRange("etcdserver: too large lease TTL"));
  EXPECT_EQ(Grant(&cluster, 10, 77).response.id(), 77);
  EXPECT_EQ(Grant(&cluster, 10, 77).status, FailedPrecondition("etcdserver: lease already exists"));
}

TEST(Lease, EachMethodReportsAMissingLeaseInItsOwnWay) {
  ApiCluster cluster;
  EXPECT_EQ(Revoke(&cluster, 5).status, NotFound("etcdserver: requested lease not found"));
  const auto left = TimeToLive(&cluster, 5);
  ASSERT_TRUE(left.status.ok()) << left.status;
  EXPECT_EQ(left.response.ttl(), -1);
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive");
  pb::LeaseKeepAliveRequest keep;
  keep.set_id(5);
  stream.Send(keep);
  pb::LeaseKeepAliveResponse kept;
  ASSERT_TRUE(stream.Next(&kept));
  EXPECT_EQ(kept.id(), 5);
  EXPECT_EQ(kept.ttl(), 0);
}

TEST(Lease, TimeToLiveReturnsTheKeys) {
  ApiCluster cluster({.members = 3});
  ASSERT_TRUE(Grant(&cluster, 60, 7).status.ok());
  ASSERT_TRUE(PutUnder(&cluster, "b", 7).ok());
  ASSERT_TRUE(PutUnder(&cluster, "a", 7).ok());
  cluster.RunFor(5'000'000);
  for (size_t at = 0; at < 3; ++at) {
    const auto left = TimeToLive(&cluster, 7, at);
    ASSERT_TRUE(left.status.ok()) << left.status;
    EXPECT_EQ(left.response.grantedttl(), 60);
    EXPECT_GE(left.response.ttl(), 53);
    EXPECT_LE(left.response.ttl(), 55);
    ASSERT_EQ(left.response.keys_size(), 2);
    EXPECT_EQ(left.response.keys(0), "a");
  }
  ASSERT_TRUE(Revoke(&cluster, 7).status.ok());
  EXPECT_EQ(CountOf(&cluster, "a"), 0);
  EXPECT_EQ(TimeToLive(&cluster, 7).response.ttl(), -1);
}

TEST(Lease, LeasesReturnsAllLeases) {
  ApiCluster cluster;
  for (const int64_t id : {30, 10, 20}) ASSERT_TRUE(Grant(&cluster, 60, id).status.ok());
  const auto leases = cluster.Call<pb::LeaseLeasesResponse>("/etcdserverpb.Lease/LeaseLeases",
                                                            pb::LeaseLeasesRequest());
  ASSERT_EQ(leases.response.leases_size(), 3);
  EXPECT_EQ(leases.response.leases(0).id(), 10);
}

// The header must show the state before the renewal, because the lease lasts at least its TTL from
// that revision on.
TEST(Lease, TheHeaderOfARenewalShowsTheStateBeforeIt) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  ASSERT_TRUE(Grant(&cluster, 60, 7, leader).status.ok());
  ASSERT_TRUE(PutUnder(&cluster, "k", 7).ok());
  ASSERT_TRUE(cluster.sim().RunUntilEqual());
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive", leader);
  Stream put(&cluster, "/etcdserverpb.KV/Put", leader);
  // Neither the write nor the renewal can finish while the other members are paused.
  for (size_t i = 0; i < 3; ++i) {
    if (i != leader) cluster.sim().at(i).SetPaused(true);
  }
  pb::PutRequest write;
  write.set_key("k");
  put.Send(write);
  put.CloseWrites();
  cluster.RunFor(10'000);
  pb::LeaseKeepAliveRequest keep;
  keep.set_id(7);
  stream.Send(keep);
  cluster.RunFor(10'000);
  EXPECT_TRUE(stream.log().messages.empty());
  for (size_t i = 0; i < 3; ++i) {
    if (i != leader) cluster.sim().at(i).SetPaused(false);
  }
  pb::PutResponse written;
  ASSERT_TRUE(put.Next(&written));
  EXPECT_EQ(written.header().revision(), 3);
  pb::LeaseKeepAliveResponse kept;
  ASSERT_TRUE(stream.Next(&kept));
  EXPECT_EQ(kept.ttl(), 60);
  EXPECT_EQ(kept.header().revision(), 2);
}

TEST(Lease, RenewalsAtAFollowerKeepALeaseAndItsKeys) {
  ApiCluster cluster({.members = 3});
  const size_t follower = cluster.FollowerAt();
  ASSERT_TRUE(Grant(&cluster, 3, 7, follower).status.ok());
  ASSERT_TRUE(Grant(&cluster, 3, 8, follower).status.ok());
  ASSERT_TRUE(PutUnder(&cluster, "kept", 7).ok());
  ASSERT_TRUE(PutUnder(&cluster, "lost", 8).ok());
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive", follower);
  pb::LeaseKeepAliveRequest keep;
  keep.set_id(7);
  pb::LeaseKeepAliveResponse kept;
  for (int second = 0; second < 8; ++second) {
    stream.Send(keep);
    ASSERT_TRUE(stream.Next(&kept));
    EXPECT_EQ(kept.ttl(), 3);
    EXPECT_EQ(kept.header().member_id(), cluster.sim().at(follower).id().value());
    cluster.RunFor(1'000'000);
  }
  EXPECT_EQ(CountOf(&cluster, "kept"), 1);
  EXPECT_EQ(CountOf(&cluster, "lost"), 0);
  keep.set_id(8);
  stream.Send(keep);
  ASSERT_TRUE(stream.Next(&kept));
  EXPECT_EQ(kept.ttl(), 0);
  stream.CloseWrites();
  ASSERT_TRUE(stream.WaitDone());
  EXPECT_TRUE(stream.log().status.ok());
}

TEST(Lease, RepliesToManyRenewalsInOrder) {
  ApiCluster cluster;
  ASSERT_TRUE(Grant(&cluster, 60, 7).status.ok());
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive");
  pb::LeaseKeepAliveRequest keep;
  for (int i = 0; i < 3'000; ++i) {
    keep.set_id(i % 2 == 0 ? 7 : 10'000 + i);
    stream.Send(keep);
  }
  pb::LeaseKeepAliveResponse kept;
  for (int i = 0; i < 3'000; ++i) {
    ASSERT_TRUE(stream.Next(&kept)) << i;
    ASSERT_EQ(kept.id(), i % 2 == 0 ? 7 : 10'000 + i);
    ASSERT_EQ(kept.ttl(), i % 2 == 0 ? 60 : 0);
  }
}

// etcd's Go client renews all its leases on one stream, and gives up those that get no reply.
TEST(Lease, ARenewalThatWaitsForTheApplyRoleIsOvertaken) {
  ApiCluster cluster;
  ASSERT_TRUE(Grant(&cluster, 60, 7).status.ok());
  cluster.sim().at(0).SetApplyStalled(true);
  Stream put(&cluster, "/etcdserverpb.KV/Put");
  pb::PutRequest write;
  write.set_key("k");
  put.Send(write);
  put.CloseWrites();
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive");
  pb::LeaseKeepAliveRequest keep;
  for (const int64_t id : {8, 7}) {
    cluster.RunFor(500'000);
    keep.set_id(id);
    stream.Send(keep);
  }
  pb::LeaseKeepAliveResponse kept;
  ASSERT_TRUE(stream.Next(&kept, 500'000));
  EXPECT_EQ(kept.id(), 7);
  cluster.sim().at(0).SetApplyStalled(false);
  ASSERT_TRUE(stream.Next(&kept));
  EXPECT_EQ(kept.id(), 8);
}

class LeaseOfAUser : public AuthTest {
 protected:
  // The lease 2 has many keys that ann may write.
  void SetUp() override {
    pb::LeaseGrantRequest grant;
    grant.set_id(2);
    grant.set_ttl(600);
    ASSERT_TRUE(
        cluster_.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant, 0, ann_)
            .status.ok());
    for (int first = 0; first < 1'200; first += 100) {
      pb::TxnRequest txn;
      for (int i = first; i < first + 100; ++i) {
        pb::PutRequest* const put = txn.add_success()->mutable_request_put();
        put->set_key("a" + std::to_string(i));
        put->set_lease(2);
      }
      ASSERT_TRUE(
          cluster_.Call<pb::TxnResponse>("/etcdserverpb.KV/Txn", txn, 0, root_).status.ok());
    }
  }
  static void Renew(Stream* stream, int64_t id) {
    pb::LeaseKeepAliveRequest keep;
    keep.set_id(id);
    stream->Send(keep);
  }

  const net::Metadata ann_ = As("ann");
  const net::Metadata root_ = As("root");
  Stream large_{&cluster_, "/etcdserverpb.Lease/LeaseKeepAlive", 0, ann_};
};

TEST_F(LeaseOfAUser, TheLastKeyOfALargeLeaseIsCheckedToo) {
  Renew(&large_, 2);
  pb::LeaseKeepAliveResponse kept;
  ASSERT_TRUE(large_.Next(&kept));
  ASSERT_TRUE(cluster_.Put("z", "", {.lease = 2, .metadata = root_}).status.ok());
  Renew(&large_, 2);
  ASSERT_TRUE(large_.WaitDone());
  EXPECT_EQ(large_.log().status, kDenied);
}

TEST(Lease, RenewalsContinueAfterTheClientHasReadSlowly) {
  ApiCluster cluster;
  pb::LeaseKeepAliveRequest renew;
  renew.set_id(Grant(&cluster, 600).response.id());
  Stream stream(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive");
  stream.Pause();
  constexpr size_t kRenewals = 10'000;
  for (size_t i = 0; i < kRenewals; ++i) {
    stream.Send(renew);
    if (i % 100 == 0) cluster.RunFor(100'000);
  }
  stream.Resume();
  EXPECT_TRUE(cluster.RunUntil([&] { return stream.log().messages.size() == kRenewals; }))
      << stream.log().messages.size();
}

TEST(Lease, AStreamThatRequiresALeaderEndsWithoutOne) {
  ApiCluster cluster({.members = 3});
  const size_t alone = cluster.FollowerAt();
  net::Metadata metadata;
  metadata.Add({"hasleader", "true"});
  Stream needs(&cluster, "/etcdserverpb.Lease/LeaseKeepAlive", alone, metadata);
  Stream watches(&cluster, "/etcdserverpb.Watch/Watch", alone, metadata);
  pb::WatchRequest create;
  create.mutable_create_request()->set_key("k");
  watches.Send(create);
  pb::WatchResponse created;
  ASSERT_TRUE(watches.Next(&created));
  Stream does_not(&cluster, "/etcdserverpb.Watch/Watch", alone);
  cluster.RunFor(1'000'000);
  EXPECT_FALSE(watches.log().done);
  for (size_t i = 0; i < 3; ++i) {
    if (i != alone) cluster.Kill(i);
  }
  ASSERT_TRUE(needs.WaitDone());
  EXPECT_EQ(needs.log().status, Unavailable("etcdserver: no leader"));
  ASSERT_TRUE(watches.WaitDone());
  EXPECT_EQ(watches.log().status, Unavailable("etcdserver: no leader"));
  EXPECT_FALSE(does_not.log().done);
  // Without a leader, the server refuses a new stream at once.
  Stream late(&cluster, "/etcdserverpb.Watch/Watch", alone, metadata);
  ASSERT_TRUE(late.WaitDone());
  EXPECT_EQ(late.log().status, Unavailable("etcdserver: no leader"));
  cluster.server(alone).services().Stop();
  ASSERT_TRUE(does_not.WaitDone());
  EXPECT_EQ(does_not.log().status, Unavailable("etcdserver: server stopped"));
}

// Usually there is a new leader by then, and clients would pay more for a new stream than for
// waiting.
TEST(Lease, AStreamThatRequiresALeaderEndsOnlyAfterThreeElectionTimeouts) {
  constexpr uint64_t kElectionTimeoutUs = 1'000'000;
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    ApiCluster cluster({.members = 3, .seed = seed});
    const size_t alone = cluster.FollowerAt();
    net::Metadata metadata;
    metadata.Add({"hasleader", "true"});
    Stream watch(&cluster, "/etcdserverpb.Watch/Watch", alone, metadata);
    cluster.RunFor(seed * 170'000);
    for (size_t i = 0; i < 3; ++i) {
      if (i != alone) cluster.Kill(i);
    }
    ASSERT_TRUE(
        cluster.RunUntil([&] { return cluster.sim().at(alone).node().status().leader.IsNone(); }));
    const uint64_t lost_us = cluster.world().now_us();
    ASSERT_TRUE(watch.WaitDone());
    EXPECT_EQ(watch.log().status, Unavailable("etcdserver: no leader"));
    const uint64_t survived_us = cluster.world().now_us() - lost_us;
    EXPECT_GE(survived_us, 3 * kElectionTimeoutUs);
    EXPECT_LE(survived_us, 4 * kElectionTimeoutUs);
  }
}

}  // namespace
}  // namespace keel::api_test
