// Tests of the audit log's lines and of rate limits, through the client API.
#include <gmock/gmock.h>

#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/tables.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "tests/unit/server/api/keel_txn.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;
using testing::HasSubstr;

template <class Rule>
std::vector<Rule> ParseAll(std::initializer_list<std::string> texts) {
  std::vector<Rule> rules;
  for (const std::string& text : texts) rules.push_back(*Rule::Parse(text));
  return rules;
}

// A base class, so that the lines exist before the cluster writes the first one.
struct AuditLines {
  std::string lines;
};

class AuditTest : public AuditLines, public AuthTest {
 protected:
  AuditTest()
      : AuthTest({.audit_rules = ParseAll<server_api::AuditRule>(
                      {"admin", "denied", "writes:a/w", "reads:a/secret/"}),
                  .audit = [all = &lines](const std::string& line) { *all += line; }}) {}

  // Calls any method as ann, and returns the lines that the call has caused.
  std::string LinesOf(const std::string& path, const google::protobuf::Message& request) {
    Stream call(&cluster_, path, 0, As("ann"));
    lines.clear();
    call.Send(request);
    call.CloseWrites();
    (void)call.WaitDone(1'000'000);
    return lines;
  }
};

TEST_F(AuditTest, SaysWhoDidWhatFromWhere) {
  pb::PutRequest put;
  put.set_key("a/w\"\n\xff");
  put.set_value("private");
  EXPECT_THAT(
      LinesOf("/etcdserverpb.KV/Put", put),
      testing::EndsWith(R"(Z","user":"ann","address":"local","method":"/etcdserverpb.KV/Put",)"
                        R"("kind":"write","result":"allowed",)"
                        R"("keys":[{"key":"a/w\"\\n\\xff","access":"write"}]})"
                        "\n"));
  put.set_lease(5);
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Put", put), HasSubstr(R"("result":"failed")"));
  put.set_key("a/other");
  EXPECT_EQ(LinesOf("/etcdserverpb.KV/Put", put), "");
  put.set_key("b");
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Put", put), HasSubstr(R"("result":"denied")"));
}

TEST_F(AuditTest, NamesUsersAndRolesButNoSecrets) {
  const std::string token = LogIn("ann", "ann's password").response.token();
  (void)LogIn("bob", "eve's password");
  EXPECT_THAT(lines, HasSubstr(R"("arguments":{"user":"ann","role":"a"})"));
  EXPECT_THAT(lines, HasSubstr(R"("permType":"READWRITE"},"keys":[{"key":"a","range_end":"b"}])"));
  EXPECT_THAT(lines, testing::ContainsRegex("\"denied\"[^\n]*\"name\":\"bob\""));
  EXPECT_THAT(lines, testing::Not(testing::AnyOf(HasSubstr("'s password"), HasSubstr(token))));
}

TEST_F(AuditTest, FindsEveryWayToReadAPrefix) {
  pb::RangeRequest range;
  range.set_key("a/");
  range.set_range_end("a/secret/");
  EXPECT_EQ(LinesOf("/etcdserverpb.KV/Range", range), "");
  range.set_range_end("a0");
  const auto is_logged = HasSubstr(R"({"key":"a/","range_end":"a0","access":"read"})");
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Range", range), is_logged);
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/RangeStream", range), is_logged);
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("a/other");
  *txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_range() = range;
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Txn", txn), is_logged);
  pb::WatchRequest watch;
  watch.mutable_create_request()->set_key("a/");
  watch.mutable_create_request()->set_range_end("a0");
  EXPECT_THAT(LinesOf("/etcdserverpb.Watch/Watch", watch), is_logged);
  pb::PutRequest put;
  put.set_key("a/secret/1");
  EXPECT_EQ(LinesOf("/etcdserverpb.KV/Put", put), "");
  put.set_prev_kv(true);
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Put", put), HasSubstr("readwrite"));
}

TEST_F(AuditTest, AnAddReadsAndWritesItsKey) {
  const std::string order = AddText("a/n", "delta: 7") + PutText("a/w/7");
  EXPECT_THAT(LinesOf(kKeelTxn, ParseTxn(order)),
              HasSubstr(R"([{"key":"a/n","access":"readwrite"},{"key":"a/w/7","access":"write"})"));
  EXPECT_THAT(LinesOf(kKeelTxn, ParseTxn(AddText("a/secret/n", ""))), HasSubstr("readwrite"));
}

TEST_F(AuditTest, ShowsTheKeysAndTheAccessThatNeedPermission) {
  const std::string finish = "success { request_settle { queue: 'a/secret' number: 7 } }";
  EXPECT_THAT(LinesOf(kKeelTxn, ParseTxn(finish)),
              HasSubstr(R"([{"key":"a/secret/00000000000000000007","access":"readwrite"}])"));
  api::CreateTableRequest create;
  create.set_name("a/secret");
  EXPECT_THAT(LinesOf("/keel.api.Tables/Create", create),
              HasSubstr(R"([{"key":"a/secret/","range_end":"a/secret0","access":"readwrite"}])"));
}

TEST_F(AuditTest, ACrossedBoundDoesNotShowTheCounter) {
  const api::TxnRequest add = ParseTxn(AddText("a/w", "delta: 987654321 max: 987654321"));
  EXPECT_THAT(LinesOf(kKeelTxn, add), HasSubstr(R"("result":"allowed")"));
  EXPECT_THAT(LinesOf(kKeelTxn, add), HasSubstr("outside its bounds"));
  EXPECT_THAT(lines, testing::Not(HasSubstr("987654321")));
}

TEST_F(AuditTest, ALockWritesBelowItsName) {
  v3lockpb::LockRequest lock;
  lock.set_name("a/w");
  EXPECT_THAT(LinesOf("/v3lockpb.Lock/Lock", lock),
              HasSubstr(R"("allowed","keys":[{"key":"a/w/")"));
}

TEST_F(AuditTest, AHugeDeniedRequestGivesAShortLine) {
  pb::TxnRequest txn;
  for (int i = 0; i < 100; ++i) txn.add_compare()->set_key(std::string(10'000, 'x'));
  EXPECT_THAT(LinesOf("/etcdserverpb.KV/Txn", txn), HasSubstr("omitted_keys"));
  EXPECT_LT(lines.size(), 5'000U);
}

TEST_F(AuditTest, AWriteCannotHideBehindManyOtherKeys) {
  pb::TxnRequest txn;
  for (int i = 0; i < 8; ++i) {
    pb::TxnRequest* const nested = txn.add_success()->mutable_request_txn();
    for (int j = 0; j < 100; ++j) nested->add_compare()->set_key("a" + std::string(500, '\xff'));
  }
  txn.add_success()->mutable_request_put()->set_key("a/w/hidden");
  EXPECT_NE(LinesOf("/etcdserverpb.KV/Txn", txn).find("a/w/hidden"), std::string::npos);
}

class RateLimitTest : public AuthTest {
 protected:
  RateLimitTest()
      : AuthTest({.rate_limits = ParseAll<server_api::RateLimit>(
                      {"user:*=20/s", "user:ann=50/s", "prefix:a/slow/=5/s", "prefix:b7/=1/s",
                       "prefix:a/large/=10KB/s"})}) {}

  // Reads a key `count` times at one moment, and returns how many reads no limit has refused.
  int Passing(const std::string& key, int count, const net::Metadata& user) {
    pb::RangeRequest get;
    get.set_key(key);
    get.set_serializable(true);
    int passed = 0;
    for (int i = 0; i < count; ++i) {
      last_ = cluster_.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", get, 0, user).status;
      passed += last_.code() == Code::kResourceExhausted ? 0 : 1;
    }
    return passed;
  }

  const net::Metadata root_ = As("root");
  const net::Metadata ann_ = As("ann");
  const net::Metadata bob_ = As("bob");
  Status last_;
};

TEST_F(RateLimitTest, EachUserHasItsOwnLimit) {
  EXPECT_EQ(Passing("a", 100, root_), 100);
  EXPECT_EQ(Passing("a", 100, bob_), 20);
  EXPECT_EQ(Passing("a", 100, ann_), 50);
  EXPECT_THAT(last_.ToString(), HasSubstr("too many requests: the rate limit user:ann=50/s"));
  cluster_.RunFor(200'000);
  EXPECT_EQ(Passing("a", 100, ann_), 10);
  EXPECT_EQ(cluster_.CallBytes("/etcdserverpb.Cluster/MemberList", {}, 0, ann_).status, Status());
  cluster_.RunFor(10'000'000);
  EXPECT_EQ(Passing("a", 100, ann_), 50) << "a pause must not save up more than one second";
}

TEST_F(RateLimitTest, OnlyUsersWithPermissionShareTheLimitOfAPrefix) {
  EXPECT_EQ(Passing("a/slow/1", 10, bob_), 10);
  EXPECT_EQ(Passing("a/slow/1", 2, root_), 2);
  EXPECT_EQ(Passing("a/slow/2", 10, ann_), 3);
  EXPECT_EQ(Put("a/slow/3", ann_).code(), Code::kResourceExhausted);
  EXPECT_EQ(Put("a/fast", ann_), Status());
}

TEST_F(RateLimitTest, LargeRequestsAndRepliesLeaveADebt) {
  ASSERT_TRUE(cluster_.Put("a/large/1", std::string(30'000, 'v'), {.metadata = ann_}).status.ok());
  cluster_.RunFor(1'500'000);
  EXPECT_EQ(Passing("a/large/1", 5, ann_), 0);
  cluster_.RunFor(1'000'000);
  EXPECT_EQ(Passing("a/large/1", 5, ann_), 1);
}

TEST_F(RateLimitTest, OneRequestLocksAPrefixForAtMostTenSeconds) {
  ASSERT_TRUE(cluster_.Put("a/large/1", std::string(900'000, 'v'), {.metadata = ann_}).status.ok());
  v3lockpb::UnlockRequest unlock;  // this deletes any key
  unlock.set_key("a/large/1");
  EXPECT_EQ(cluster_.Call<v3lockpb::UnlockResponse>("/v3lockpb.Lock/Unlock", unlock, 0, ann_)
                .status.code(),
            Code::kResourceExhausted);
  cluster_.RunFor(10'000'000);
  EXPECT_EQ(Put("a/large/2", root_), Status());
}

TEST(RateLimit, InvalidLimitsAreRefused) {
  for (const char* text : {"", "ann=5/s", "user:=5/s", "user:ann", "user:ann=0/s", "user:ann=/s",
                           "user:ann=5/m", "user:ann=-1/s", "user:ann=99999999999999MB/s"}) {
    EXPECT_FALSE(server_api::RateLimit::Parse(text).ok()) << text;
  }
}

}  // namespace
}  // namespace keel::api_test
