// Tests that a client with a user name logs in, and logs in again when its token has expired.
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <string>
#include <utility>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "keel/keel.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

// Members that accept only the newest token.
class LoginTest : public testing::Test {
 protected:
  using Answer = FakeMembers::Answer;

  LoginTest() {
    members_.Serve("/etcdserverpb.Auth/Authenticate", [this](const ReceivedRequest& received) {
      etcdserverpb::AuthenticateRequest request;
      request.ParseFromString(received.message);
      if (request.name() != "ann" || request.password() != "secret") {
        return Answer{.status = InvalidArgument(
                          "etcdserver: authentication failed, invalid user ID or password")};
      }
      etcdserverpb::AuthenticateResponse response;
      response.set_token("token " + std::to_string(++logins_));
      return Answer{.message = response.SerializeAsString()};
    });
    members_.Serve("/etcdserverpb.KV/Range", [this](const ReceivedRequest& received) {
      if (received.token != "token " + std::to_string(logins_)) {
        return Answer{.status = Unauthenticated("etcdserver: invalid auth token")};
      }
      return Answer{.message = etcdserverpb::RangeResponse().SerializeAsString()};
    });
  }
  Options As(const std::string& user, const std::string& password) {
    Options options = members_.ClientOptions();
    options.user = user;
    options.password = password;
    return options;
  }

  std::atomic<int> logins_ = 0;
  FakeMembers members_{2};
};

TEST_F(LoginTest, OneLoginServesAllCallsUntilItExpires) {
  const Client client(As("ann", "secret"));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(client.Get("k").ok());
  EXPECT_EQ(logins_, 1);
  ++logins_;  // the member forgets the token
  EXPECT_TRUE(client.Get("k").ok());
  EXPECT_EQ(logins_, 3);
}

// A program that only watches makes no further call that would start a discovery.
TEST_F(LoginTest, TheOtherMembersAreDiscoveredAfterTheLogin) {
  std::promise<void> found;
  bool is_found = false;
  members_.Serve("/etcdserverpb.Maintenance/Status", [&](const ReceivedRequest& received) {
    if (received.token.empty()) return Answer{.status = InvalidArgument("user name is empty")};
    if (received.member == 1 && !std::exchange(is_found, true)) found.set_value();
    return Answer{};
  });
  const Client client(As("ann", "secret"));
  ASSERT_TRUE(client.Get("k").ok());
  EXPECT_EQ(found.get_future().wait_for(Seconds(60)), std::future_status::ready);
}

// Otherwise the destructor of a lease could wait for the client's whole timeout.
TEST_F(LoginTest, ACallEndsAtItsOwnTimeoutWhileTheLoginHangs) {
  members_.Serve("/etcdserverpb.Auth/Authenticate",
                 [](const ReceivedRequest& /*received*/) { return Answer{.silent = true}; });
  Options options = As("ann", "secret");
  options.timeout = Milliseconds(0);
  const Client client(options);
  EXPECT_EQ(client.WithTimeout(Milliseconds(200)).Get("k").status().code(),
            Code::kDeadlineExceeded);
}

TEST_F(LoginTest, AWrongPasswordIsReportedAtOnce) {
  const Client client(As("ann", "wrong"));
  EXPECT_EQ(client.Get("k").status().code(), Code::kInvalidArgument);
  EXPECT_EQ(logins_, 0);
}

}  // namespace
}  // namespace keel
