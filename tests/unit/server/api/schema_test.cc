// Tests of schemas in a simulated cluster: members that lag, leaders that change, writers that
// race.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/etcdserverpb/kv.pb.h"
#include "api/keel/session.pb.h"
#include "schema/prefix_schema.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

constexpr const char* kValuesSchemaKey = "__keel/schemas/values/app/";
constexpr const char* kTreeSchemaKey = "__keel/schemas/tree/app/";
constexpr const char* kIntegers = R"({"type":"integer"})";

MATCHER(IsViolation, "") { return arg.message().starts_with("etcdserver: schema violation: "); }

// Sends a put, and does not wait for its reply.
std::unique_ptr<Stream> StartPut(ApiCluster* cluster, size_t at,
                                 const std::pair<std::string, std::string>& kv) {
  etcdserverpb::PutRequest put;
  put.set_key(kv.first);
  put.set_value(kv.second);
  auto call = std::make_unique<Stream>(cluster, "/etcdserverpb.KV/Put", at);
  call->Send(put);
  call->CloseWrites();
  return call;
}

etcdserverpb::RangeResponse ReadKey(ApiCluster* cluster, const std::string& key) {
  etcdserverpb::RangeRequest range;
  range.set_key(key);
  const auto answer = cluster->Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", range,
                                                                 cluster->LeaderAt());
  EXPECT_TRUE(answer.status.ok()) << answer.status;
  return answer.response;
}

using Ops = std::vector<etcdserverpb::RequestOp>;

etcdserverpb::RequestOp MakePut(const std::string& key, const std::string& value) {
  etcdserverpb::RequestOp op;
  op.mutable_request_put()->set_key(key);
  op.mutable_request_put()->set_value(value);
  return op;
}

etcdserverpb::RequestOp MakeDelete(const std::string& key, const std::string& end = "") {
  etcdserverpb::RequestOp op;
  op.mutable_request_delete_range()->set_key(key);
  op.mutable_request_delete_range()->set_range_end(end);
  return op;
}

// Its compare holds, but the check cannot know that.
etcdserverpb::RequestOp MakeBranches(const Ops& success, const Ops& failure = {}) {
  etcdserverpb::RequestOp op;
  op.mutable_request_txn()->add_compare()->set_key("missing");
  op.mutable_request_txn()->mutable_success()->Add(success.begin(), success.end());
  op.mutable_request_txn()->mutable_failure()->Add(failure.begin(), failure.end());
  return op;
}

Status RunOps(ApiCluster* cluster, const Ops& ops) {
  etcdserverpb::TxnRequest txn;
  txn.mutable_success()->Add(ops.begin(), ops.end());
  return cluster->Call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", txn).status;
}

// Returns a schema that accepts every number. Each pattern has at least `size` bytes.
std::string SchemaWithPatterns(int count, size_t size) {
  std::string json = R"({"allOf":[)";
  for (int i = 0; i < count; ++i) {
    json += R"({"pattern":")" + std::string(size, 'a') + std::to_string(i) + "\"},";
  }
  return json + "true]}";
}

TEST(SchemaGate, ATransactionMustSatisfyTheSchemasThatItLeavesBehind) {
  for (const std::string key : {kValuesSchemaKey, kTreeSchemaKey}) {
    SCOPED_TRACE(key);
    const auto set = [&](const std::string& type) {
      const std::string rule = R"({"type":")" + type + "\"}";
      return MakePut(key, key == kTreeSchemaKey ? R"({"properties":{"a":)" + rule + "}}" : rule);
    };
    const auto number = MakePut("app/a", "1");
    const auto list = MakePut("app/a", "[]");
    ApiCluster cluster;
    EXPECT_THAT(RunOps(&cluster, {set("integer"), list}), IsViolation());
    EXPECT_THAT(RunOps(&cluster, {list, MakeBranches({set("integer")})}), IsViolation());
    EXPECT_EQ(RunOps(&cluster, {MakeBranches({set("integer"), number}, {list})}), Status());
    EXPECT_THAT(RunOps(&cluster, {number, set("array")}), IsViolation());
    // The old schema counts on every path that keeps it.
    EXPECT_THAT(RunOps(&cluster, {MakeBranches({list}, {set("array")})}), IsViolation());
    EXPECT_THAT(RunOps(&cluster, {list, MakeBranches({}, {MakeDelete(key)})}), IsViolation());
    auto touch = MakePut(key, "");
    touch.mutable_request_put()->set_ignore_value(true);
    EXPECT_THAT(RunOps(&cluster, {list, touch}), IsViolation());
    EXPECT_EQ(RunOps(&cluster, {list, set("array")}), Status());
    EXPECT_EQ(RunOps(&cluster, {number, MakeDelete(key)}), Status());
    // `schema set --force` does this.
    EXPECT_EQ(RunOps(&cluster, {set("array")}), Status());
  }
}

TEST(SchemaGate, ValuesMayBeWrittenInAnyNumberOfBranches) {
  ApiCluster cluster;
  Ops ops = {MakePut(kValuesSchemaKey, kIntegers)};
  for (int i = 0; i < 20; ++i)
    ops.push_back(MakeBranches({MakePut("app/" + std::to_string(i), "1")}));
  EXPECT_EQ(RunOps(&cluster, ops), Status());
  ops.push_back(MakeBranches({}, {MakePut("app/a", "text")}));
  EXPECT_THAT(RunOps(&cluster, ops), IsViolation());
}

TEST(SchemaGate, AnyRangeThatCoversATreeDeletesItEvenIfItIsTooLarge) {
  ApiCluster cluster;
  const std::string open(1, '\0');
  const auto remove = [&](const etcdserverpb::RequestOp& op, bool in_txn) {
    if (in_txn) return RunOps(&cluster, {op});
    return cluster
        .Call<etcdserverpb::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange",
                                                 op.request_delete_range())
        .status;
  };
  for (const bool in_txn : {false, true}) {
    for (const auto& all : {MakeDelete(open, open), MakeDelete("a", "b")}) {
      ASSERT_EQ(RunOps(&cluster, {MakeDelete(kTreeSchemaKey)}), Status());
      for (const char* key : {"app/a", "app/b", "app/c"}) {
        ASSERT_TRUE(cluster.Put(key, std::string(schema::kTreeBytesMax / 2, 'v')).status.ok());
      }
      ASSERT_TRUE(cluster.Put(kTreeSchemaKey, R"({"required":["c"]})").status.ok());
      EXPECT_THAT(remove(MakeDelete("a", "app/c"), in_txn), IsViolation());
      EXPECT_THAT(remove(MakeDelete("app/b", open), in_txn), IsViolation());
      EXPECT_EQ(remove(all, in_txn), Status());
      EXPECT_EQ(ReadKey(&cluster, "app/c").count(), 0);
    }
  }
}

TEST(SchemaGate, LoadingSchemasCountsAsWorkAndPatternsFillTheCache) {
  ApiCluster cluster;
  // Each takes more than half of a write's budget to compile.
  for (const std::string prefix : {"app/", "app/a"}) {
    ASSERT_TRUE(
        cluster.Put("__keel/schemas/values/" + prefix, SchemaWithPatterns(7, 4000)).status.ok());
  }
  std::vector<std::string> others;
  for (int i = 10; i < 42; ++i) others.push_back(std::to_string(i));
  for (const std::string& prefix : others) {
    ASSERT_TRUE(
        cluster.Put("__keel/schemas/values/" + prefix, SchemaWithPatterns(256, 1)).status.ok());
  }
  const auto put = [&] { return std::string(cluster.Put("app/a", "1").status.message()); };
  EXPECT_THAT(put(), testing::HasSubstr("too much work"));
  EXPECT_EQ(put(), "");
  for (const std::string& key : others) ASSERT_TRUE(cluster.Put(key, "1").status.ok());
  EXPECT_THAT(put(), testing::HasSubstr("too much work"));
}

TEST(SchemaGate, AMemberThatHasNotHeardOfASchemaCannotBreakIt) {
  for (const bool leader_changes : {false, true}) {
    ApiCluster cluster({.members = 5});
    const size_t leader = cluster.LeaderAt();
    const size_t behind = cluster.FollowerAt();
    ASSERT_TRUE(cluster.sim().RunUntilEqual());
    for (size_t i = 0; i < cluster.size(); ++i) {
      cluster.sim().network().CutBulk(cluster.sim().at(i).id(), cluster.sim().at(behind).id());
    }
    ASSERT_TRUE(cluster.Put(kValuesSchemaKey, kIntegers, {.at = leader}).status.ok());
    if (leader_changes) {
      cluster.Kill(leader);
      ASSERT_TRUE(cluster.RunUntil([&] {
        const NodeId known = cluster.sim().at(behind).node().status().leader;
        return cluster.sim().Leader() != nullptr && cluster.sim().Leader()->id() == known;
      }));
    }
    ASSERT_EQ(cluster.sim().at(behind).node().view()->revision(), Revision(1));
    const auto broken = StartPut(&cluster, behind, {"app/a", "text"});
    cluster.RunFor(50'000);
    EXPECT_EQ(ReadKey(&cluster, "app/a").count(), 0);
  }
}

TEST(SchemaGate, NoBrokenValueLandsAfterTheRevisionOfItsSchema) {
  size_t refused = 0;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    ApiCluster cluster({.members = 3, .seed = seed});
    ASSERT_TRUE(cluster.sim().RunUntilEqual());
    const auto schema = StartPut(&cluster, seed % 3, {kValuesSchemaKey, kIntegers});
    std::vector<std::unique_ptr<Stream>> calls;
    for (size_t i = 0; i < 12; ++i) {
      calls.push_back(StartPut(&cluster, i % 3, {"app/a", "text"}));
      calls.push_back(StartPut(&cluster, i % 3, {"other", "text"}));
      cluster.RunFor(seed * 30);
    }
    for (size_t i = 0; i < calls.size(); ++i) {
      ASSERT_TRUE(calls[i]->WaitDone());
      if (calls[i]->log().status.ok()) continue;
      ASSERT_THAT(calls[i]->log().status, IsViolation());
      ++refused;
    }
    ASSERT_TRUE(schema->WaitDone());
    const int64_t since = ReadKey(&cluster, kValuesSchemaKey).kvs(0).mod_revision();
    const auto broken = ReadKey(&cluster, "app/a");
    EXPECT_TRUE(broken.kvs().empty() || broken.kvs(0).mod_revision() < since) << seed;
    // Writes that the leader sent back were executed once.
    EXPECT_EQ(ReadKey(&cluster, "other").kvs(0).version(), 12) << seed;
  }
  EXPECT_GT(refused, 30u);
}

TEST(SchemaGate, WritesThatBreakATreeOnlyTogetherDoNotBothLand) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    ApiCluster cluster({.members = 3, .seed = seed});
    ASSERT_TRUE(cluster.Put(kTreeSchemaKey, R"({"maxProperties":4})").status.ok());
    std::vector<std::unique_ptr<Stream>> calls;
    for (size_t i = 0; i < 9; ++i)
      calls.push_back(StartPut(&cluster, i % 3, {"app/" + std::to_string(i), "v"}));
    size_t written = 0;
    for (const auto& call : calls) {
      ASSERT_TRUE(call->WaitDone());
      written += call->log().status.ok() ? 1 : 0;
      EXPECT_THAT(call->log().status, testing::AnyOf(Status(), IsViolation()));
    }
    EXPECT_EQ(written, 4u) << seed;
  }
}

TEST(SchemaGate, ASchemaOutlivesARestartAndKeepsTheShapeOfReplies) {
  ApiCluster cluster;
  ASSERT_TRUE(cluster.Put(kValuesSchemaKey, kIntegers).status.ok());
  ASSERT_TRUE(cluster.Put("app/a", "1").status.ok());
  cluster.Kill(0);
  cluster.Start(0);
  ASSERT_TRUE(cluster.sim().RunUntilEqual());
  EXPECT_THAT(cluster.Put("app/a", "text").status, IsViolation());
  etcdserverpb::TxnRequest txn;
  etcdserverpb::Compare* never = txn.add_compare();
  never->set_key("app/a");
  etcdserverpb::PutRequest* put = txn.add_failure()->mutable_request_put();
  put->set_key("app/a");
  put->set_value("2");
  put->set_prev_kv(true);
  const auto answer = cluster.Call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", txn);
  ASSERT_TRUE(answer.status.ok()) << answer.status;
  EXPECT_FALSE(answer.response.succeeded());
  EXPECT_EQ(answer.response.responses(0).response_put().prev_kv().value(), "1");
  put->set_value("3");
  EXPECT_EQ(cluster.Call<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", *put)
                .response.prev_kv()
                .value(),
            "2");
}

TEST(SchemaGate, ARetryInASessionGetsItsFirstReplyDespiteANewSchema) {
  ApiCluster cluster;
  const auto open = cluster.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest());
  const auto put = [&](const char* sequence, const char* value) {
    net::Metadata metadata;
    metadata.Add({"keel-session", std::to_string(open.response.session())});
    metadata.Add({"keel-sequence", sequence});
    metadata.Add({"keel-nonce", "7"});
    return cluster.Put("app/a", value, {.metadata = metadata});
  };
  const auto first = put("1", "text");
  ASSERT_TRUE(first.status.ok()) << first.status;
  ASSERT_TRUE(cluster.Put(kValuesSchemaKey, kIntegers).status.ok());
  EXPECT_EQ(put("1", "text").response.header().revision(), first.response.header().revision());
  EXPECT_THAT(put("2", "text").status, IsViolation());
  EXPECT_THAT(put("2", "text").status, IsViolation());
  EXPECT_TRUE(put("3", "7").status.ok());
  EXPECT_TRUE(put("3", "7").status.ok());
  EXPECT_EQ(ReadKey(&cluster, "app/a").kvs(0).version(), 2);
}

}  // namespace
}  // namespace keel::api_test
