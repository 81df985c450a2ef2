// Calls every method of the client API as each kind of user, over gRPC and JSON.
#include <gmock/gmock.h>
#include <google/protobuf/util/json_util.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "api/errors/errors.h"
#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/keel/http.pb.h"
#include "api/keel/releases.pb.h"
#include "api/keel/tables.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

// Says who may call a method. Methods on keys are called with the key "a1", which only ann may use.
enum class Who : uint8_t { kAnyone, kEveryUser, kAnn, kRoot };

template <class Request>
Payload Encode(const Request& request) {
  return net::SerializeMessage(request);
}

struct MethodRow {
  Who who = Who::kRoot;
  Payload request;
};

std::map<std::string, MethodRow> KeyMethods() {
  pb::RangeRequest range;
  range.set_key("a1");
  pb::PutRequest put;
  put.set_key("a1");
  pb::DeleteRangeRequest remove;
  remove.set_key("a1");
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = put;
  v3lockpb::LockRequest lock;
  lock.set_name("a1");
  v3lockpb::UnlockRequest unlock;
  unlock.set_key("a1/1");
  v3electionpb::CampaignRequest campaign;
  campaign.set_name("a2");
  v3electionpb::LeaderRequest leader;
  leader.set_name("a1");
  v3electionpb::ProclaimRequest proclaim;
  proclaim.mutable_leader()->set_key("a1/1");
  v3electionpb::ResignRequest resign;
  resign.mutable_leader()->set_key("a1/1");
  return {{"/etcdserverpb.KV/Range", {Who::kAnn, Encode(range)}},
          {"/etcdserverpb.KV/RangeStream", {Who::kAnn, Encode(range)}},
          {"/keel.api.History/Changes", {Who::kAnn, Encode(range)}},  // the same field has the key
          {"/etcdserverpb.KV/Put", {Who::kAnn, Encode(put)}},
          {"/etcdserverpb.KV/DeleteRange", {Who::kAnn, Encode(remove)}},
          {"/etcdserverpb.KV/Txn", {Who::kAnn, Encode(txn)}},
          {"/keel.api.KV/Txn", {Who::kAnn, Encode(txn)}},
          {"/v3lockpb.Lock/Lock", {Who::kAnn, Encode(lock)}},
          {"/v3lockpb.Lock/Unlock", {Who::kAnn, Encode(unlock)}},
          {"/v3electionpb.Election/Campaign", {Who::kAnn, Encode(campaign)}},
          {"/v3electionpb.Election/Leader", {Who::kAnn, Encode(leader)}},
          {"/v3electionpb.Election/Observe", {Who::kAnn, Encode(leader)}},
          {"/v3electionpb.Election/Proclaim", {Who::kAnn, Encode(proclaim)}},
          {"/v3electionpb.Election/Resign", {Who::kAnn, Encode(resign)}}};
}

// Methods that are not in the table are only for root.
std::map<std::string, MethodRow> AllMethods() {
  std::map<std::string, MethodRow> methods = KeyMethods();
  api::VerifyTableRequest table;
  table.set_name("a3");  // the same field has the name in all these requests
  for (const std::string name : {"Create", "Verify", "AwaitTask"})
    methods["/keel.api.Tables/" + name] = {Who::kAnn, Encode(table)};
  methods["/keel.api.Tables/Drop"] = {Who::kRoot, Encode(table)};
  api::ReleaseStepRequest step;  // Describe has the prefix in the same field
  step.set_prefix("a/");
  methods["/keel.api.Releases/Describe"] = {Who::kRoot, Encode(step)};
  step.set_step(api::ReleaseStepRequest::ABORT);
  methods["/keel.api.Releases/TakeStep"] = {Who::kRoot, Encode(step)};
  pb::AlarmRequest alarm;
  alarm.set_action(pb::AlarmRequest::DEACTIVATE);
  alarm.set_alarm(pb::NOSPACE);
  methods["/etcdserverpb.Maintenance/Alarm"] = {Who::kRoot, Encode(alarm)};
  pb::AuthUserAddRequest user;
  user.set_name("eve");
  methods["/etcdserverpb.Auth/UserAdd"] = {Who::kRoot, Encode(user)};
  for (const char* path :
       {"/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke",
        "/etcdserverpb.Lease/LeaseTimeToLive", "/etcdserverpb.Lease/LeaseLeases",
        "/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Cluster/MemberList",
        "/etcdserverpb.Maintenance/Status", "/keel.api.Session/Open", "/keel.api.Session/Close",
        "/keel.api.History/RevisionAt", "/keel.api.History/ListKept", "/keel.api.Tables/List"}) {
    methods[path] = {Who::kEveryUser, {}};
  }
  for (const char* path :
       {"/etcdserverpb.Auth/Authenticate", "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Watch/Watch",  // see WatchesNeedPermission
        "/keel.api.Batch/Calls",      // each call in it needs its own login
        "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/List",
        "/grpc.health.v1.Health/Watch", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"}) {
    methods[path] = {Who::kAnyone, {}};
  }
  // A new host has only its token, which Join checks itself.
  methods["/keel.api.Setup/GetCa"] = methods["/keel.api.Setup/Join"] = {Who::kAnyone, {}};
  // These would change what the other rows rely on.
  for (const char* path : {"/etcdserverpb.Auth/AuthDisable", "/etcdserverpb.Auth/AuthEnable"}) {
    methods[path] = {Who::kRoot, {}};
  }
  return methods;
}

// Returns the error about the caller's identity that `text` contains, if there is one. It looks for
// the message, because the services of locks and elections lose the code, as in etcd.
std::string_view RefusalIn(std::string_view text) {
  for (const Status* refusal : {&kNoUser, &kBadToken, &kDenied}) {
    if (text.find(refusal->message()) != std::string_view::npos) return refusal->message();
  }
  return {};
}

// Calls any method, and returns how it ended; OK if the stream stays open.
Status CallAny(ApiCluster* cluster, const std::string& path, const MethodRow& row,
               const net::Metadata& metadata) {
  const net::MethodTable::Method* const method = cluster->server(0).methods().Find(path);
  if (std::holds_alternative<net::UnaryMethod>(*method)) {
    return cluster->CallBytes(path, row.request, 0, metadata).status;
  }
  Stream stream(cluster, path, 0, metadata);
  stream.SendBytes(row.request);
  (void)cluster->RunUntil([&] { return stream.log().done || !stream.log().messages.empty(); },
                          2'000'000);
  const Status status = stream.log().done ? stream.log().status : Status();
  stream.Cancel();
  return status;
}

// Returns the methods of all services that the member has, from their descriptors.
std::map<std::string, const google::protobuf::MethodDescriptor*> DescribeAll(ApiCluster* cluster) {
  std::map<std::string, const google::protobuf::MethodDescriptor*> methods;
  for (const std::string& name : cluster->server(0).methods().Services()) {
    const auto* service =
        google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(name);
    for (int i = 0; i < service->method_count(); ++i) {
      methods["/" + name + "/" + service->method(i)->name()] = service->method(i);
    }
  }
  return methods;
}

class EveryMethod : public AuthTest {
 protected:
  struct Client {
    std::string name;
    Who may = Who::kAnyone;
    Status refusal;
    std::string token;
    std::string certificate;
  };

  EveryMethod()
      : AuthTest({.token_ttl_ms = 100'000,
                  .audit_rules = {*server_api::AuditRule::Parse("denied")},
                  .audit = [this](const std::string& line) { denial_ = line; }}) {
    const auto token = [&](const std::string& user) {
      return std::string(*As(user).Find("token"));
    };
    const std::string expired = token("root");
    cluster_.RunFor(101'000'000);
    clients_ = {{"no token", Who::kAnyone, kNoUser},
                {"a forged token", Who::kAnyone, kBadToken, "1.1.99.AA.AA"},
                {"an expired token", Who::kAnyone, kBadToken, expired},
                {"bob", Who::kEveryUser, kDenied, token("bob")},
                {"ann", Who::kAnn, kDenied, token("ann")},
                {"bob's certificate", Who::kEveryUser, kDenied, "", "bob"},
                {"ann's certificate", Who::kAnn, kDenied, "", "ann"},
                {"root's certificate", Who::kRoot, {}, "", "root"},
                {"root", Who::kRoot, {}, token("root")}};
  }

  // `call` returns the text of the error. A refusal must be in the audit log too.
  void Expect(const std::string& path, const Client& client,
              const std::function<std::string()>& call) {
    const bool may = rows_[path].who <= client.may;
    if (may && path.ends_with("/AuthDisable")) return;   // the other rows need auth
    if (may && path.ends_with("/RevokeTokens")) return;  // and their tokens
    SCOPED_TRACE(path + " with " + client.name);
    denial_.clear();
    EXPECT_EQ(RefusalIn(call()), may ? "" : client.refusal.message());
    EXPECT_TRUE(may || denial_.find(path) != std::string::npos) << denial_;
  }

  std::map<std::string, MethodRow> rows_ = AllMethods();
  std::vector<Client> clients_;
  std::string denial_;
};

TEST_F(EveryMethod, IsOpenOnlyToThoseWhoMayCallIt) {
  for (const auto& method : DescribeAll(&cluster_)) {
    const std::string& path = method.first;
    ASSERT_NE(cluster_.server(0).methods().Find(path), nullptr) << path;
    for (const Client& client : clients_) {
      cluster_.RunFor(100'000);  // lets the last call end before its channel goes
      cluster_.server(0).Reconnect(client.certificate);
      Expect(path, client, [&] {
        return CallAny(&cluster_, path, rows_[path], WithToken(client.token)).ToString();
      });
    }
  }
}

TEST_F(EveryMethod, NamesTheUserAndTheKeyOfADenialOnlyOnRequest) {
  const net::Metadata plain = As("bob");
  net::Metadata detailed = plain;
  detailed.Add({"keel-details", "true"});
  for (const auto& [path, method] : DescribeAll(&cluster_)) {
    const MethodRow& row = rows_[path];
    if (row.who <= Who::kEveryUser) continue;
    EXPECT_EQ(CallAny(&cluster_, path, row, plain).message(), kDenied.message()) << path;
    const Status denial = CallAny(&cluster_, path, row, detailed);
    EXPECT_EQ(denial.message(), kDenied.message()) << path;
    const std::string text = DetailsOf(denial).explanation;
    const bool has_keys =
        row.who == Who::kAnn || path.starts_with("/keel.api.Releases/") || path.ends_with("/Drop");
    EXPECT_THAT(text, testing::MatchesRegex("user \"bob\" " +
                                            std::string(has_keys ? "may not .*a[1-3/].*"
                                                                 : "needs the role root for .*")))
        << path;
  }
  // The size of a request makes no difference.
  for (const size_t size : {1, 100'000}) {
    const ErrorDetails details =
        DetailsOf(cluster_.Put("a key", std::string(size, 'v'), {.metadata = detailed}).status);
    EXPECT_EQ(details.explanation, R"(user "bob" may not write the key "a key")");
    EXPECT_EQ(details.key, "a key");
  }
}

TEST_F(EveryMethod, HasTheSameRulesInTheGateway) {
  Gateway gateway = cluster_.server(0).MakeGateway();
  for (const auto& [path, method] : DescribeAll(&cluster_)) {
    const auto& urls = method->options().GetRepeatedExtension(api::http_path);
    EXPECT_TRUE(!urls.empty() || path.starts_with("/grpc.") || path.starts_with("/keel.") ||
                path.ends_with("/RangeStream"))
        << path << " is missing in the gateway";
    const std::unique_ptr<google::protobuf::Message> request(
        google::protobuf::MessageFactory::generated_factory()
            ->GetPrototype(method->input_type())
            ->New());
    ASSERT_TRUE(net::ParseInto(rows_[path].request.view(), request.get()).ok());
    std::string json;
    ASSERT_TRUE(google::protobuf::util::MessageToJsonString(*request, &json).ok());
    for (const std::string& url : urls) {
      for (const Client& client : clients_) {
        if (!client.certificate.empty()) continue;
        Expect(path, client, [&] {
          RecordingSink sink;
          gateway.Post(url, json, &sink, client.token);
          if (!cluster_.RunUntil([&] { return sink.is_done; }, 2'000'000)) sink.events.on_gone();
          cluster_.RunFor(1'000);
          return sink.body;
        });
      }
    }
  }
}

}  // namespace
}  // namespace keel::api_test
