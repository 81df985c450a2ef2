// Tests that negative numbers and reused ids mean the same as in etcd.
#include <gtest/gtest.h>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

TEST(OddNumbers, ANegativeUpperBoundHidesAllKeysAndALowerOneNone) {
  ApiCluster cluster;
  ASSERT_TRUE(cluster.Put("k").status.ok());
  const auto keys_with = [&](void (pb::RangeRequest::*set_bound)(int64_t)) {
    pb::RangeRequest request;
    request.set_key("k");
    (request.*set_bound)(-1);
    const auto done = cluster.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", request);
    EXPECT_EQ(done.response.count(), 1);
    return done.response.kvs_size();
  };
  EXPECT_EQ(keys_with(&pb::RangeRequest::set_max_mod_revision), 0);
  EXPECT_EQ(keys_with(&pb::RangeRequest::set_max_create_revision), 0);
  EXPECT_EQ(keys_with(&pb::RangeRequest::set_min_mod_revision), 1);
  EXPECT_EQ(keys_with(&pb::RangeRequest::set_min_create_revision), 1);
}

TEST(OddNumbers, LeaseIdsCompareAsSignedNumbers) {
  ApiCluster cluster;
  ASSERT_TRUE(cluster.Put("k").status.ok());
  pb::TxnRequest txn;
  pb::Compare* const compare = txn.add_compare();
  compare->set_key("k");
  compare->set_target(pb::Compare::LEASE);
  compare->set_result(pb::Compare::GREATER);
  compare->set_lease(-5);
  EXPECT_TRUE(cluster.Call<pb::TxnResponse>("/etcdserverpb.KV/Txn", txn).response.succeeded());
}

TEST(OddNumbers, NoWatcherGetsTheIdOfOneThatEndedAsCompacted) {
  ApiCluster cluster;
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(cluster.Put("k").status.ok());
  pb::CompactionRequest compact;
  compact.set_revision(4);
  ASSERT_TRUE(
      cluster.Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact).status.ok());
  Stream stream(&cluster, "/etcdserverpb.Watch/Watch");
  pb::WatchResponse response;
  const auto create = [&](int64_t id, int64_t start) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key("k");
    request.mutable_create_request()->set_watch_id(id);
    request.mutable_create_request()->set_start_revision(start);
    stream.Send(request);
    return stream.Next(&response) ? response.watch_id() : -1;
  };
  ASSERT_EQ(create(1, 2), 1);
  ASSERT_TRUE(stream.Next(&response));
  ASSERT_EQ(response.compact_revision(), 4);
  EXPECT_EQ(create(0, 0), 0);
  EXPECT_EQ(create(0, 0), 2);
}

}  // namespace
}  // namespace keel::api_test
