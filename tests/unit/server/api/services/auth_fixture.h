// The fixture of the tests that need users and permissions.
#pragma once

#include <gtest/gtest.h>

#include <string>

#include "api/etcdserverpb/auth.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {

inline const std::string kAuth = "/etcdserverpb.Auth/";
inline const Status kNoUser = InvalidArgument("etcdserver: user name is empty");
inline const Status kBadToken = Unauthenticated("etcdserver: invalid auth token");
inline const Status kDenied = PermissionDenied("etcdserver: permission denied");

// A cluster with the users root, ann (who may read and write the keys that begin with "a") and bob
// (who may do nothing).
class AuthTest : public testing::Test {
 protected:
  // The default hash of a password is slow on purpose.
  static server_api::ServiceOptions WithFastHashes(server_api::ServiceOptions services) {
    services.bcrypt_cost = 4;
    return services;
  }
  explicit AuthTest(const server_api::ServiceOptions& services = {})
      : cluster_({.members = 3, .services = WithFastHashes(services)}) {
    for (const char* user : {"root", "ann", "bob"}) {
      etcdserverpb::AuthUserAddRequest add;
      add.set_name(user);
      add.set_password(std::string(user) + "'s password");
      Do<etcdserverpb::AuthUserAddResponse>("UserAdd", add);
    }
    for (const char* role : {"root", "a"}) {
      etcdserverpb::AuthRoleAddRequest add;
      add.set_name(role);
      Do<etcdserverpb::AuthRoleAddResponse>("RoleAdd", add);
    }
    Grant("root", "root");
    Grant("ann", "a");
    etcdserverpb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("a");
    permission.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
    permission.mutable_perm()->set_key("a");
    permission.mutable_perm()->set_range_end("b");
    Do<etcdserverpb::AuthRoleGrantPermissionResponse>("RoleGrantPermission", permission);
    Do<etcdserverpb::AuthEnableResponse>("AuthEnable", etcdserverpb::AuthEnableRequest());
  }

  template <class Response, class Request>
  void Do(const std::string& method, const Request& request, const std::string& user = "") {
    const auto done = cluster_.Call<Response>(kAuth + method, request, 0, As(user));
    ASSERT_TRUE(done.status.ok()) << method << ": " << done.status;
  }
  void Grant(const std::string& user, const std::string& role, const std::string& by = "") {
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user(user);
    grant.set_role(role);
    Do<etcdserverpb::AuthUserGrantRoleResponse>("UserGrantRole", grant, by);
  }

  Answered<etcdserverpb::AuthenticateResponse> LogIn(const std::string& user,
                                                     const std::string& password, size_t at = 0) {
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user);
    request.set_password(password);
    return cluster_.Call<etcdserverpb::AuthenticateResponse>(kAuth + "Authenticate", request, at);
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

  ApiCluster cluster_;
};

}  // namespace keel::api_test
