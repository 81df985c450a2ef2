#include "server/api/call/authoriser.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "api/keel/admin.pb.h"
#include "server/api/translate/errors.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

using server_api::Access;

class AuthoriserTest : public AuthTest {
 protected:
  node::Node& node() { return cluster_.sim().at(0).node(); }
  Status Authorise(Access access, server_api::Caller caller) {
    return authoriser_.Authorise(*node().view(), access, &caller);
  }
  std::string TokenOf(const std::string& user) {
    return LogIn(user, user + "'s password").response.token();
  }

  node_test::SimClock clock_{&cluster_.world(), 0};
  auth::Tokens tokens_{{.clock = &clock_, .cluster_id = node().cluster_id()}};
  const server_api::Authoriser authoriser_{&node(), &tokens_};
};

TEST_F(AuthoriserTest, ATokenNamesTheUserBeforeACertificate) {
  server_api::Caller caller{.token = TokenOf("ann"), .certificate_name = "root"};
  EXPECT_EQ(authoriser_.Authorise(*node().view(), Access::kUser, &caller), Status());
  EXPECT_EQ(caller.origin.user, "ann");
  EXPECT_EQ(Authorise(Access::kRoot, caller), kDenied);
  EXPECT_EQ(Authorise(Access::kRoot, {.certificate_name = "root"}), Status());
  EXPECT_EQ(Authorise(Access::kUser, {.token = "forged", .certificate_name = "root"}), kBadToken);
}

TEST_F(AuthoriserTest, AnUnknownCallerMayUseOnlyTheMethodsForAnyone) {
  EXPECT_EQ(Authorise(Access::kAnyone, {}), Status());
  EXPECT_EQ(Authorise(Access::kAnyone, {.token = "forged"}), Status());
  EXPECT_EQ(Authorise(Access::kUser, {}), kNoUser);
  EXPECT_EQ(Authorise(Access::kUser, {.certificate_name = kv::Origin::OfCluster().user}), kNoUser);
}

TEST_F(AuthoriserTest, AViewFromBeforeTheLoginIsBehind) {
  const std::shared_ptr<const kv::ReadView> before = node().view();
  Grant("bob", "a", "root");
  const server_api::Caller caller{.token = TokenOf("bob")};
  EXPECT_TRUE(authoriser_.IsBehind(*before, caller));
  EXPECT_FALSE(authoriser_.IsBehind(*node().view(), caller));
  EXPECT_FALSE(authoriser_.IsBehind(*before, {.certificate_name = "bob"}));
}

TEST_F(AuthoriserTest, ARevocationStopsAdmittedRequestsOfTokensButNotOfCertificates) {
  server_api::Caller by_token{.token = TokenOf("ann")};
  server_api::Caller by_certificate{.certificate_name = "ann"};
  for (server_api::Caller* caller : {&by_token, &by_certificate}) {
    ASSERT_EQ(authoriser_.Authorise(*node().view(), Access::kUser, caller), Status());
  }
  const auto revoked = cluster_.Call<api::RevokeTokensResponse>(
      "/keel.api.Admin/RevokeTokens", api::RevokeTokensRequest(), 0, As("root"));
  ASSERT_EQ(revoked.status, Status());
  EXPECT_EQ(node().view()->auth().CheckUser(by_token.origin), kv::KvError::kAuthOldRevision);
  EXPECT_EQ(node().view()->auth().CheckUser(by_certificate.origin), kv::KvError::kNone);
}

TEST_F(AuthoriserTest, OnlyRootInOneOfItsMethodsMustBeConfirmed) {
  const auto must_confirm = [&](Access access, const std::string& user) {
    return authoriser_.MustConfirmRoot(*node().view(), {.access = access, .is_local = true},
                                       {.certificate_name = user});
  };
  EXPECT_TRUE(must_confirm(Access::kRoot, "root"));
  EXPECT_FALSE(must_confirm(Access::kUser, "root"));
  EXPECT_FALSE(must_confirm(Access::kRoot, "ann"));
}

TEST_F(AuthoriserTest, ACallerThatRequiresALeaderIsRefusedWithoutOne) {
  const server_api::Caller strict{.requires_leader = true};
  EXPECT_EQ(authoriser_.CheckCaller(strict, server_api::Learners::kRefused), Status());
  cluster_.Kill(1);
  cluster_.Kill(2);
  ASSERT_TRUE(cluster_.RunUntil([&] { return node().status().leader.IsNone(); }));
  EXPECT_EQ(authoriser_.CheckCaller(strict, server_api::Learners::kServed),
            server_api::StatusOf(ApiError::kNoLeader));
  EXPECT_EQ(authoriser_.CheckCaller({}, server_api::Learners::kRefused), Status());
}

}  // namespace
}  // namespace keel::api_test
