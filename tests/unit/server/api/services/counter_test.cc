// Tests of keel.api.KV through a client: counters and keys that expire.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/session.pb.h"
#include "tests/unit/server/api/keel_txn.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

const std::string kOrderText = AddText("a/stock", "delta: -1 min: 0") +
                               AddText("a/next", "delta: 1") + PutText("a/order", "value: 'tea'");

std::string StoredValue(ApiCluster* cluster, const std::string& key) {
  etcdserverpb::RangeRequest get;
  get.set_key(key);
  const auto got = cluster->Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", get);
  return got.response.kvs().empty() ? "(none)" : got.response.kvs(0).value();
}

TEST(KeelTxn, AnOrderTakesEffectOnceAtWhicheverMemberItIsRepeated) {
  ApiCluster cluster({.members = 3});
  ASSERT_EQ(cluster.Put("a/stock", "1").status, Status());
  const auto open = cluster.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest());
  const auto order = [&](const char* sequence, size_t at) {
    net::Metadata metadata;
    metadata.Add({"keel-session", std::to_string(open.response.session())});
    metadata.Add({"keel-sequence", sequence});
    metadata.Add({"keel-nonce", "7"});
    return CallTxn(&cluster, kOrderText, metadata, at);
  };
  for (size_t at = 0; at < cluster.size(); ++at) {
    const auto sold = order("1", at);
    ASSERT_EQ(sold.status, Status());
    EXPECT_EQ(sold.response.responses(1).response_add().value(), 1);
    const Status refused = order("2", at).status;
    EXPECT_EQ(refused.code(), Code::kOutOfRange);
    EXPECT_THAT(
        refused.ToString(),
        testing::HasSubstr("outside its bounds (value 0, delta -1, min 0): key \"a/stock\""));
  }
  EXPECT_EQ(StoredValue(&cluster, "a/order"), "tea");
  EXPECT_EQ(StoredValue(&cluster, "a/next"), "1");
}

TEST(KeelTxn, ConditionsCompareNumbersAndCounts) {
  ApiCluster cluster;
  ASSERT_EQ(cluster.Put("n/1", "-10").status, Status());
  ASSERT_EQ(cluster.Put("n/2", "text").status, Status());
  // With a put, the transaction goes through the log.
  for (const std::string& operation : {std::string(), PutText("other")}) {
    const auto ask = [&](const std::string& compare) {
      return CallTxn(&cluster, "compare { " + compare + " } " + operation);
    };
    const auto holds = [&](const std::string& text) { return ask(text).response.succeeded(); };
    EXPECT_TRUE(holds("key: 'n/1' target: NUMBER result: LESS number: -9"));
    EXPECT_FALSE(holds("key: 'n/1' target: NUMBER result: GREATER number: -9"));
    EXPECT_TRUE(holds("key: 'missing' target: NUMBER number: 0"));
    EXPECT_TRUE(holds("key: 'n/' range_end: 'n0' target: COUNT count: 2"));
    EXPECT_FALSE(holds("key: 'n/' range_end: 'n0' target: COUNT count: 1"));
    EXPECT_TRUE(holds("key: 'x' range_end: 'y' target: COUNT result: GREATER count: -1"));
    const Status refused = ask("key: 'n/2' target: NUMBER").status;
    EXPECT_EQ(refused.code(), Code::kFailedPrecondition);
    EXPECT_THAT(refused.ToString(), testing::HasSubstr("key \"n/2\""));
  }
}

TEST(KeelTxn, RefusesWhatItDoesNotUnderstand) {
  ApiCluster cluster;
  for (const std::string& text : {PutText("a", "ttl_ms: -1"), PutText("a", "expires_at_ms: -1"),
                                  PutText("a", "ttl_ms: 5 lease: 1"), AddText("", ""),
                                  PutText("a") + "compare { key: 'a' target: 1999 }"}) {
    EXPECT_EQ(CallTxn(&cluster, text).status.code(), Code::kInvalidArgument) << text;
  }
  // An operation of a later Keel version must not be skipped.
  api::TxnRequest newer = ParseTxn(PutText("a"));
  ASSERT_TRUE(newer.add_success()->ParseFromString(std::string("\xfa\x7c\x00", 3)));  // field 1999
  EXPECT_FALSE(cluster.Call<api::TxnResponse>(kKeelTxn, newer).status.ok());
  EXPECT_EQ(StoredValue(&cluster, "a"), "(none)");
}

TEST(KeelTxn, TheRemainingTimeCanBeReadAndAWatcherOfEtcdSeesTheExpiry) {
  ApiCluster cluster;
  Stream watch(&cluster, "/etcdserverpb.Watch/Watch");
  etcdserverpb::WatchRequest create;
  create.mutable_create_request()->set_key("login");
  create.mutable_create_request()->add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  watch.Send(create);
  etcdserverpb::WatchResponse seen;
  ASSERT_TRUE(watch.Next(&seen));
  ASSERT_EQ(CallTxn(&cluster, PutText("login", "value: 'ann' ttl_ms: 2000")).status, Status());
  cluster.RunFor(1'000'000);
  ASSERT_EQ(CallTxn(&cluster, PutText("login", "ignore_value: true ttl_ms: 3000")).status,
            Status());
  cluster.RunFor(2'000'000);
  const auto read = CallTxn(&cluster, "success { request_range { key: 'login' } }").response;
  ASSERT_EQ(read.responses(0).response_range().kvs_size(), 1);
  const mvccpb::KeyValue& login = read.responses(0).response_range().kvs(0);
  EXPECT_EQ(login.value(), "ann");
  EXPECT_NEAR(static_cast<double>(login.expires_at_ms() - read.time_ms()), 1'000, 100);
  ASSERT_TRUE(watch.Next(&seen, 1'500'000));
  EXPECT_EQ(seen.events(0).type(), mvccpb::Event::DELETE);
}

TEST(KeelTxn, IsServedAsJson) {
  ApiCluster cluster;
  Gateway gateway = cluster.server(0).MakeGateway();
  RecordingSink sink;
  gateway.Post("/v3/keel/txn", R"({"success":[{"request_add":{"key":"bg==","delta":5,"min":0}}]})",
               &sink);
  ASSERT_TRUE(cluster.RunUntil([&] { return sink.is_done; }));
  EXPECT_THAT(sink.body, testing::HasSubstr(R"("response_add":{"value":"5"})"));
}

TEST_F(AuthTest, CountersAndTheirConditionsNeedPermissions) {
  const net::Metadata ann = As("ann");
  const std::string draw = AddText("a/next", "delta: 1");
  EXPECT_EQ(CallTxn(&cluster_, draw + PutText("b/1"), ann).status, kDenied);
  EXPECT_EQ(CallTxn(&cluster_, AddText("b", ""), ann).status, kDenied);
  EXPECT_EQ(CallTxn(&cluster_, "compare { key: 'b' target: COUNT }", ann).status, kDenied);
  const auto allowed = CallTxn(&cluster_, draw + PutText("a/1"), ann);
  ASSERT_EQ(allowed.status, Status());
  EXPECT_EQ(allowed.response.responses(0).response_add().value(), 1);
}

}  // namespace
}  // namespace keel::api_test
