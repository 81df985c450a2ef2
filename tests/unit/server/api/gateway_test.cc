// The JSON gateway in front of the real services, as curl and the clients of etcd's gateway use it.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

class GatewayTest : public testing::Test {
 protected:
  // Returns the HTTP status and the body of a request that has one answer.
  std::string Fetch(const std::string& path, const std::string& body,
                    const std::string& token = "") {
    RecordingSink sink;
    gateway_.Post(path, body, &sink, token);
    EXPECT_TRUE(cluster_.RunUntil([&] { return sink.is_done; })) << path;
    return std::to_string(sink.status) + " " + sink.body;
  }

  ApiCluster cluster_;
  Gateway gateway_ = cluster_.server(0).MakeGateway();
};

TEST_F(GatewayTest, HasEveryPathOfEtcdsGateway) {
  for (const char* path : {"kv/range",
                           "kv/put",
                           "kv/deleterange",
                           "kv/txn",
                           "kv/compaction",
                           "watch",
                           "lease/grant",
                           "lease/revoke",
                           "kv/lease/revoke",
                           "lease/keepalive",
                           "lease/timetolive",
                           "kv/lease/timetolive",
                           "lease/leases",
                           "kv/lease/leases",
                           "cluster/member/add",
                           "cluster/member/remove",
                           "cluster/member/update",
                           "cluster/member/list",
                           "cluster/member/promote",
                           "maintenance/alarm",
                           "maintenance/status",
                           "maintenance/defragment",
                           "maintenance/hash",
                           "maintenance/hashkv",
                           "maintenance/snapshot",
                           "maintenance/transfer-leadership",
                           "maintenance/downgrade",
                           "auth/enable",
                           "auth/disable",
                           "auth/status",
                           "auth/authenticate",
                           "auth/user/add",
                           "auth/user/get",
                           "auth/user/list",
                           "auth/user/delete",
                           "auth/user/changepw",
                           "auth/user/grant",
                           "auth/user/revoke",
                           "auth/role/add",
                           "auth/role/get",
                           "auth/role/list",
                           "auth/role/delete",
                           "auth/role/grant",
                           "auth/role/revoke",
                           "lock/lock",
                           "lock/unlock",
                           "election/campaign",
                           "election/proclaim",
                           "election/leader",
                           "election/observe",
                           "election/resign"}) {
    EXPECT_NE(gateway_.pages().Find("POST", std::string("/v3/") + path).handler, nullptr) << path;
  }
}

// Zm9v is "foo" and YmFy is "bar".
TEST_F(GatewayTest, PutsAndReads) {
  EXPECT_NE(Fetch("/v3/kv/put", R"({"key": "Zm9v", "value": "YmFy", "unknown": 1})")
                .find(R"("revision":"2")"),
            std::string::npos);
  const std::string read = Fetch("/v3/kv/range", R"({"key": "Zm9v"})");
  EXPECT_TRUE(read.starts_with("200 ")) << read;
  EXPECT_NE(read.find(R"("kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"2",)"
                      R"("version":"1","value":"YmFy"}],"count":"1")"),
            std::string::npos)
      << read;
}

TEST_F(GatewayTest, FailuresHaveTheirHttpStatus) {
  EXPECT_EQ(Fetch("/v3/kv/range", "").substr(0, 4), "400 ");
  const std::string failure = Fetch("/v3/kv/range", "{}");
  EXPECT_NE(failure.find(R"("code":3)"), std::string::npos) << failure;
  EXPECT_NE(failure.find(R"("error":"etcdserver: key is not provided")"), std::string::npos);
  EXPECT_NE(failure.find(R"("message":"etcdserver: key is not provided")"), std::string::npos);
  EXPECT_EQ(Fetch("/v3/kv/range", "{").substr(0, 4), "400 ");
  EXPECT_EQ(Fetch("/v3/kv/range", R"({"key": "*"})").substr(0, 4), "400 ");
  EXPECT_EQ(Fetch("/v3/lease/revoke", R"({"ID": "77"})").substr(0, 4), "404 ");
}

TEST_F(GatewayTest, WatchesUntilTheClientLeaves) {
  RecordingSink watch;
  gateway_.Post("/v3/watch", R"({"create_request": {"key": "Zm9v"}} {"progress_request": {}})",
                &watch);
  ASSERT_TRUE(cluster_.RunUntil([&] { return !watch.body.empty(); }));
  EXPECT_NE(watch.body.find(R"({"result":{"header":)"), std::string::npos);
  watch.body.clear();
  watch.is_full = true;
  Fetch("/v3/kv/put", R"({"key": "Zm9v", "value": "MQ=="})");
  Fetch("/v3/kv/put", R"({"key": "Zm9v", "value": "Mg=="})");
  cluster_.RunFor(1'000'000);
  EXPECT_EQ(watch.body, "");
  watch.is_full = false;
  watch.events.on_writable();
  ASSERT_TRUE(cluster_.RunUntil([&] { return watch.body.find("Mg==") != std::string::npos; }));
  EXPECT_NE(watch.body.find("MQ=="), std::string::npos) << "no event is lost meanwhile";
  EXPECT_EQ(cluster_.server(0).services().counts().watch_streams, 1u);
  watch.events.on_gone();
  EXPECT_TRUE(
      cluster_.RunUntil([&] { return cluster_.server(0).services().counts().watch_streams == 0; }));
}

TEST_F(GatewayTest, AClientThatLeavesNoLongerWaitsForALock) {
  const auto contenders_are = [&](const std::string& count) {
    cluster_.RunFor(1'000'000);
    return Fetch("/v3/kv/range", R"({"key":"bA==","range_end":"bQ=="})")
               .find(R"("count":")" + count) != std::string::npos;
  };
  ASSERT_TRUE(Fetch("/v3/lock/lock", R"({"name":"bA=="})").starts_with("200"));
  RecordingSink second;
  gateway_.Post("/v3/lock/lock", R"({"name":"bA=="})", &second);
  ASSERT_TRUE(contenders_are("2"));
  second.events.on_gone();
  EXPECT_TRUE(contenders_are("1"));
}

TEST_F(GatewayTest, RefusesJsonThatWouldTakeLongToParse) {
  const std::string deep = std::string(100, '[') + std::string(100, ']');
  std::string wide;
  for (int i = 0; i < 30'000; ++i) wide += "{}";
  std::string dense = R"({"success":[1)";
  for (int i = 0; i < 5'000; ++i) dense += ",1";
  for (const std::string& body :
       {dense + "]}", "{\"a\":" + deep + "}", "{'\"':" + deep + "}", wide}) {
    EXPECT_NE(Fetch("/v3/kv/txn", body).find("send smaller requests"), std::string::npos);
  }
}

TEST_F(GatewayTest, OnlyWebPagesOfAllowedOriginsMayWrite) {
  gateway_.pages().SetAccess({.origins = {"http://good"}});
  for (const std::string origin : {"http://evil", "null", "http://good"}) {
    net::Metadata headers;
    headers.Add({"origin", origin});
    RecordingSink sink;
    gateway_.Post("/v3beta/kv/put", R"({"key":"YQ=="})", &sink, "", headers);
    ASSERT_TRUE(cluster_.RunUntil([&] { return sink.is_done; }));
    EXPECT_EQ(sink.status, origin == "http://good" ? 200 : 403);
  }
  EXPECT_EQ(cluster_.Put("b").response.header().revision(), 3);
}

TEST_F(GatewayTest, TheLastMessageOfAStreamNeedsNoRoom) {
  Fetch("/v3/kv/put", R"({"key": "Zm9v", "value": "YmFy"})");
  RecordingSink sink;
  sink.is_full = true;
  gateway_.Post("/v3/kv/rangestream", R"({"key": "Zm9v"})", &sink);
  ASSERT_TRUE(cluster_.RunUntil([&] { return sink.is_done; }));
  EXPECT_NE(sink.body.find("YmFy"), std::string::npos) << sink.body;
}

TEST_F(GatewayTest, RenewsALease) {
  Fetch("/v3/lease/grant", R"({"ID": 7, "TTL": 60})");
  RecordingSink renewal;
  gateway_.Post("/v3/lease/keepalive", R"({"ID": 7})", &renewal);
  ASSERT_TRUE(cluster_.RunUntil([&] { return renewal.is_done; }));
  EXPECT_NE(renewal.body.find(R"("TTL":"60")"), std::string::npos) << renewal.body;
}

TEST_F(GatewayTest, TakesTheTokenFromTheAuthorizationHeader) {
  Fetch("/v3/auth/user/add", R"({"name": "root", "password": "pw"})");
  Fetch("/v3/auth/role/add", R"({"name": "root"})");
  Fetch("/v3/auth/user/grant", R"({"user": "root", "role": "root"})");
  ASSERT_EQ(Fetch("/v3/auth/enable", "{}").substr(0, 4), "200 ");
  const std::string login = Fetch("/v3/auth/authenticate", R"({"name": "root", "password": "pw"})");
  const size_t begin = login.find(R"("token":")") + 9;
  const std::string token = login.substr(begin, login.find('"', begin) - begin);
  const std::string range = R"({"key": "Zm9v"})";
  EXPECT_EQ(Fetch("/v3/kv/range", range).substr(0, 4), "400 ");
  EXPECT_EQ(Fetch("/v3/kv/range", range, "x").substr(0, 4), "401 ");
  EXPECT_EQ(Fetch("/v3/kv/range", range, token).substr(0, 4), "200 ");
  EXPECT_EQ(Fetch("/v3/kv/range", range, "Bearer " + token).substr(0, 4), "200 ");
  EXPECT_EQ(Fetch("/v3/kv/range", range + std::string(100'000, ' '), token).substr(0, 4), "200 ");
}

TEST_F(GatewayTest, WithoutALoginParsesOnlyTinyRequestsOfOpenMethods) {
  Fetch("/v3/auth/user/add", R"({"name": "root", "password": "pw"})");
  Fetch("/v3/auth/role/add", R"({"name": "root"})");
  Fetch("/v3/auth/user/grant", R"({"user": "root", "role": "root"})");
  ASSERT_EQ(Fetch("/v3/auth/enable", "{}").substr(0, 4), "200 ");
  EXPECT_EQ(Fetch("/v3/kv/txn", "{", "forged").substr(0, 4), "401 ");
  net::Metadata for_other;
  for_other.Add({"grpc-metadata-keel-cluster-id", "5"});
  RecordingSink other;
  gateway_.Post("/v3/kv/txn", "{", &other, "forged", for_other);
  ASSERT_TRUE(cluster_.RunUntil([&] { return !other.body.empty(); }));
  EXPECT_NE(other.body.find("belongs to another cluster"), std::string::npos) << other.body;
  for (const char* path : {"/v3/auth/authenticate", "/v3/auth/status", "/v3/watch"}) {
    EXPECT_NE(Fetch(path, "{").find("is not a valid"), std::string::npos);
    for (const std::string& body : {std::string(50, ','), std::string(5'000, 'x')}) {
      EXPECT_NE(Fetch(path, body).find("user name is empty"), std::string::npos);
    }
  }
}

TEST_F(GatewayTest, AStreamWithoutRoomCountsItsRequestsAndGetsItsError) {
  std::string body;
  for (int i = 0; i < 500; ++i) body += R"({"create_request": {"key": "Zm9v"}})";
  RecordingSink watch;
  gateway_.Post("/v3/watch", body, &watch);
  ASSERT_TRUE(cluster_.RunUntil([&] { return watch.body.find(R"("499")") != std::string::npos; }));
  EXPECT_GT(watch.handler_bytes, body.size());
  watch.is_full = true;
  Fetch("/v3/kv/put", R"({"key": "Zm9v"})");
  cluster_.RunFor(1'000'000);
  EXPECT_EQ(cluster_.server(0).services().counts().events, 0u);
  cluster_.server(0).services().Stop();
  EXPECT_TRUE(watch.body.ends_with("server stopped\"}}\n"));
}

}  // namespace
}  // namespace keel::api_test
