// Logins and permissions at the client API: who may call each method, and what becomes of open
// streams when permissions change.
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "tests/api/support/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

const std::string kAuth = "/etcdserverpb.Auth/";
const Status kNoUser = InvalidArgument("etcdserver: user name is empty");
const Status kBadToken = Unauthenticated("etcdserver: invalid auth token");
const Status kDenied = PermissionDenied("etcdserver: permission denied");

// A cluster with the users root, ann (who may read and write the keys that begin with "a") and bob
// (who may do nothing).
class AuthTest : public testing::Test {
 protected:
  AuthTest() {
    for (const char* user : {"root", "ann", "bob"}) {
      pb::AuthUserAddRequest add;
      add.set_name(user);
      add.set_password(std::string(user) + "'s password");
      Do<pb::AuthUserAddResponse>("UserAdd", add);
    }
    for (const char* role : {"root", "a"}) {
      pb::AuthRoleAddRequest add;
      add.set_name(role);
      Do<pb::AuthRoleAddResponse>("RoleAdd", add);
    }
    Grant("root", "root");
    Grant("ann", "a");
    pb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("a");
    permission.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
    permission.mutable_perm()->set_key("a");
    permission.mutable_perm()->set_range_end("b");
    Do<pb::AuthRoleGrantPermissionResponse>("RoleGrantPermission", permission);
    Do<pb::AuthEnableResponse>("AuthEnable", pb::AuthEnableRequest());
  }

  template <class Response, class Request>
  void Do(const std::string& method, const Request& request, const std::string& user = "") {
    const auto done = cluster_.Call<Response>(kAuth + method, request, 0, As(user));
    ASSERT_TRUE(done.status.ok()) << method << ": " << done.status;
  }
  void Grant(const std::string& user, const std::string& role) {
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user(user);
    grant.set_role(role);
    Do<pb::AuthUserGrantRoleResponse>("UserGrantRole", grant);
  }

  Answered<pb::AuthenticateResponse> LogIn(const std::string& user, const std::string& password,
                                           size_t at = 0) {
    pb::AuthenticateRequest request;
    request.set_name(user);
    request.set_password(password);
    return cluster_.Call<pb::AuthenticateResponse>(kAuth + "Authenticate", request, at);
  }
  net::Metadata As(const std::string& user) {
    if (user.empty()) return {};
    const auto login = LogIn(user, user + "'s password");
    EXPECT_TRUE(login.status.ok()) << user << ": " << login.status;
    return WithToken(login.response.token());
  }
  static net::Metadata WithToken(const std::string& token) {
    net::Metadata metadata;
    metadata.Add({"token", token});
    return metadata;
  }
  Status Put(const std::string& key, const net::Metadata& metadata, size_t at = 0) {
    return cluster_.Put(key, "", {.at = at, .metadata = metadata}).status;
  }

  ApiCluster cluster_{{.members = 3}};
};

// ---- every method ----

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
          {"/etcdserverpb.KV/Put", {Who::kAnn, Encode(put)}},
          {"/etcdserverpb.KV/DeleteRange", {Who::kAnn, Encode(remove)}},
          {"/etcdserverpb.KV/Txn", {Who::kAnn, Encode(txn)}},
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
        "/etcdserverpb.Maintenance/Status", "/keel.api.Session/Open", "/keel.api.Session/Close"}) {
    methods[path] = {Who::kEveryUser, {}};
  }
  for (const char* path :
       {"/etcdserverpb.Auth/Authenticate", "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Watch/Watch",  // see WatchesNeedPermission
        "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/List",
        "/grpc.health.v1.Health/Watch", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"}) {
    methods[path] = {Who::kAnyone, {}};
  }
  // These would change what the other rows rely on.
  for (const char* path : {"/etcdserverpb.Auth/AuthDisable", "/etcdserverpb.Auth/AuthEnable"}) {
    methods[path] = {Who::kRoot, {}};
  }
  return methods;
}

bool IsRefusedForIdentity(const Status& status) {
  const std::string_view words = status.message();
  return words.ends_with("user name is empty") || words.ends_with("invalid auth token") ||
         words.ends_with("permission denied");
}

// Calls any method, and returns how it ended; OK if it goes on.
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

TEST_F(AuthTest, EveryMethodIsOpenOnlyToThoseWhoMayCallIt) {
  std::map<std::string, MethodRow> rows = AllMethods();
  const net::Metadata ann = As("ann");
  const net::Metadata bob = As("bob");
  const net::Metadata root = As("root");
  for (const std::string_view found : cluster_.server(0).methods().Paths()) {
    const std::string path(found);
    const MethodRow& row = rows[path];
    const auto refusal = [&](const net::Metadata& metadata) {
      const Status status = CallAny(&cluster_, path, row, metadata);
      // The services of locks and elections lose the code, as in etcd.
      return IsRefusedForIdentity(status) ? std::string(status.message()) : std::string();
    };
    const bool open = row.who == Who::kAnyone;
    EXPECT_EQ(refusal({}), open ? "" : kNoUser.message()) << path << " without a login";
    EXPECT_EQ(refusal(WithToken("1.1.99.AA.AA")), open ? "" : kBadToken.message())
        << path << " with a forged token";
    const bool for_users = open || row.who == Who::kEveryUser;
    EXPECT_EQ(refusal(bob), for_users ? "" : kDenied.message()) << path << " as bob";
    EXPECT_EQ(refusal(ann), for_users || row.who == Who::kAnn ? "" : kDenied.message())
        << path << " as ann";
    if (path.ends_with("/AuthDisable")) continue;  // it would end the test
    EXPECT_EQ(refusal(root), "") << path << " as root";
  }
}

// ---- logins ----

TEST_F(AuthTest, ALoginIsGoodAtEveryMember) {
  for (size_t at = 0; at < cluster_.size(); ++at) {
    const auto login = LogIn("ann", "ann's password", at);
    ASSERT_TRUE(login.status.ok()) << login.status;
    for (size_t to = 0; to < cluster_.size(); ++to) {
      EXPECT_EQ(Put("a1", WithToken(login.response.token()), to), Status());
      EXPECT_EQ(Put("b1", WithToken(login.response.token()), to), kDenied);
    }
  }
  EXPECT_EQ(LogIn("ann", "wrong").status.message(),
            "etcdserver: authentication failed, invalid user ID or password");
  EXPECT_EQ(LogIn("nobody", "wrong").status.message(),
            "etcdserver: authentication failed, invalid user ID or password");
}

TEST_F(AuthTest, ANewPasswordEndsTheLogin) {
  const net::Metadata before = As("ann");
  ASSERT_EQ(Put("a1", before), Status());
  pb::AuthUserChangePasswordRequest change;
  change.set_name("ann");
  change.set_password("new");
  Do<pb::AuthUserChangePasswordResponse>("UserChangePassword", change, "root");
  EXPECT_EQ(Put("a1", before), kBadToken);
  EXPECT_FALSE(LogIn("ann", "ann's password").status.ok());
  EXPECT_EQ(Put("a1", WithToken(LogIn("ann", "new").response.token())), Status());
}

TEST_F(AuthTest, GuessingIsSlowedDown) {
  int checked = 0;
  for (int i = 0; i < 20; ++i) {
    checked += LogIn("ann", "guess").status.code() == Code::kResourceExhausted ? 0 : 1;
  }
  EXPECT_LT(checked, 20);
  EXPECT_TRUE(LogIn("bob", "bob's password").status.ok());
}

TEST(AuthOff, ClientsWithAUserNameLearnThatTheyNeedNone) {
  ApiCluster cluster;
  pb::AuthenticateRequest request;
  request.set_name("ann");
  EXPECT_EQ(cluster.Call<pb::AuthenticateResponse>(kAuth + "Authenticate", request).status,
            FailedPrecondition("etcdserver: authentication is not enabled"));
}

// ---- watches ----

pb::WatchRequest Watch(const std::string& key) {
  pb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  return request;
}

TEST_F(AuthTest, WatchesNeedPermission) {
  const std::string denied =
      "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
  Stream stream(&cluster_, "/etcdserverpb.Watch/Watch", 0, As("ann"));
  pb::WatchResponse response;
  stream.Send(Watch("b1"));
  ASSERT_TRUE(stream.Next(&response));
  EXPECT_TRUE(response.canceled());
  EXPECT_EQ(response.cancel_reason(), denied);
  stream.Send(Watch("a1"));
  ASSERT_TRUE(stream.Next(&response));
  EXPECT_FALSE(response.canceled());
  ASSERT_EQ(Put("a1", As("ann")), Status());
  ASSERT_TRUE(stream.Next(&response));
  EXPECT_EQ(response.events_size(), 1);
  pb::AuthRoleRevokePermissionRequest revoke;
  revoke.set_role("a");
  revoke.set_key("a");
  revoke.set_range_end("b");
  Do<pb::AuthRoleRevokePermissionResponse>("RoleRevokePermission", revoke, "root");
  ASSERT_EQ(Put("a1", As("root")), Status());
  ASSERT_TRUE(stream.Next(&response));
  EXPECT_EQ(response.events_size(), 0) << "the event came after the permission was withdrawn";
  EXPECT_TRUE(response.canceled());
  EXPECT_EQ(response.cancel_reason(), denied);
}

TEST_F(AuthTest, WatchesWithAForgedTokenSaySo) {
  Stream stream(&cluster_, "/etcdserverpb.Watch/Watch", 0, WithToken("x"));
  pb::WatchResponse response;
  stream.Send(Watch("a1"));
  ASSERT_TRUE(stream.Next(&response));
  EXPECT_EQ(response.cancel_reason(),
            "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token");
}

// ---- leases ----

TEST_F(AuthTest, LeasesFollowThePermissionsOfTheirKeys) {
  const net::Metadata root = As("root");
  const net::Metadata ann = As("ann");
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(600);
  ASSERT_TRUE(cluster_.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant, 0, ann)
                  .status.ok());
  const auto time_to_live = [&](const net::Metadata& metadata) {
    pb::LeaseTimeToLiveRequest request;
    request.set_id(7);
    return cluster_
        .Call<pb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", request, 0,
                                           metadata)
        .status;
  };
  const auto keep_alive = [&](const net::Metadata& metadata) {
    pb::LeaseKeepAliveRequest request;
    request.set_id(7);
    return CallAny(&cluster_, "/etcdserverpb.Lease/LeaseKeepAlive", {.request = Encode(request)},
                   metadata);
  };
  EXPECT_EQ(time_to_live(ann), Status());
  EXPECT_EQ(keep_alive(ann), Status());
  pb::PutRequest put;
  put.set_key("b1");
  put.set_lease(7);
  ASSERT_TRUE(cluster_.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, 0, root).status.ok());
  EXPECT_EQ(time_to_live(ann), kDenied);
  EXPECT_EQ(keep_alive(ann), kDenied);
  EXPECT_EQ(keep_alive(root), Status());
}

}  // namespace
}  // namespace keel::api_test
