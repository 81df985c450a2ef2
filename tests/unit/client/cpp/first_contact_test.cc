// Tests that wrong settings fail early, and that a client which has reached a member is patient.
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <future>

#include "api/etcdserverpb/auth.pb.h"
#include "keel/kv.h"
#include "keel/watch.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

constexpr const char* kRangeMethod = "/etcdserverpb.KV/Range";

TEST(FirstContact, OnlyAClientThatHasNeverReachedAMemberGivesUpEarly) {
  FakeMembers members(1);
  members.Serve(kRangeMethod, [](const ReceivedRequest&) { return FakeMembers::Answer{}; });
  members.SetDown(0, true);
  Options options = members.ClientOptions();
  options.first_contact_timeout = Milliseconds(1);
  const Client client(options);
  const Status status = client.Put("k", "v").status();
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_NE(status.message().find("check the endpoints"), std::string_view::npos) << status;
  EXPECT_EQ(Watcher(client, {.range = KeyRange::All()}).Next().status().code(), Code::kUnavailable);

  members.SetDown(0, false);
  ASSERT_TRUE(client.Get("k").ok());
  members.SetDown(0, true);
  EXPECT_EQ(client.WithTimeout(Milliseconds(50)).Get("k").status().code(), Code::kDeadlineExceeded);
}

TEST(FirstContact, ACertificateThatIsRefusedLaterIsTriedAgain) {
  FakeMembers members(1);
  std::atomic<int> requests = 0;
  members.Serve(kRangeMethod, [&](const ReceivedRequest&) {
    if (++requests != 2) return FakeMembers::Answer{};
    return FakeMembers::Answer{.status = Unavailable("the server refused the certificate")};
  });
  const Client client(members.ClientOptions());
  EXPECT_TRUE(client.Get("k").ok());
  EXPECT_TRUE(client.Get("k").ok());
  EXPECT_EQ(requests, 3);
}

TEST(FirstContact, ACallReturnsToAMemberThatHungIfTheOthersAreDown) {
  FakeMembers members(2);
  std::atomic<int> requests = 0;
  members.Serve(kRangeMethod, [&](const ReceivedRequest&) {
    return FakeMembers::Answer{.silent = ++requests == 1};
  });
  members.SetDown(1, true);
  Options options = members.ClientOptions();
  options.endpoints.push_back(FakeMembers::NameOf(1));
  options.timeout = Milliseconds(20'000);
  options.attempt_timeout = Milliseconds(50);
  const Client client(options);
  const Status status = client.Get("k").status();
  EXPECT_TRUE(status.ok()) << status;
}

TEST(FirstContact, AWatchOutlastsALoginThatTimesOut) {
  FakeMembers members(1);
  members.Serve("/etcdserverpb.Auth/Authenticate", [](const ReceivedRequest&) {
    return FakeMembers::Answer{.status = StatusOf(ApiError::kNoLeader)};
  });
  Options options = members.ClientOptions();
  options.user = "ann";
  options.timeout = Milliseconds(20);
  const Client client(options);
  const Watcher watcher(client, {.range = KeyRange::All()});
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(client.Get("k").status().code(), Code::kDeadlineExceeded);
  }
  EXPECT_TRUE(watcher.status().ok()) << watcher.status();
}

TEST(FirstContact, AnAdvertisedAddressThatLeadsToAnotherClusterGetsNoCalls) {
  constexpr const char* kStatusMethod = "/etcdserverpb.Maintenance/Status";
  constexpr size_t kStranger = 1;
  FakeMembers members(3);
  members.Serve(kRangeMethod, [](const ReceivedRequest&) { return FakeMembers::Answer{}; });
  members.Serve(kStatusMethod, [](const ReceivedRequest& received) {
    etcdserverpb::StatusResponse response;
    if (received.member == kStranger) response.mutable_header()->set_cluster_id(7);
    return FakeMembers::Answer{.message = response.SerializeAsString()};
  });
  const Client client(members.ClientOptions());
  std::array<int, 3> reads{};
  while (reads[2] < 3) {
    ASSERT_TRUE(client.Get("k").ok());
    ++reads.at(members.RequestsTo(kRangeMethod).back().member);
  }
  EXPECT_EQ(reads[kStranger], 0);
}

// The second member's address leads to another cluster once `has_passed_` is set.
class PassingAddress : public testing::TestWithParam<bool> {
 protected:
  static constexpr const char* kStatusMethod = "/etcdserverpb.Maintenance/Status";
  static constexpr const char* kIdentityMethod = "/etcdserverpb.Auth/AuthStatus";

  PassingAddress() {
    members_.Serve(kRangeMethod, [](const ReceivedRequest&) { return FakeMembers::Answer{}; });
    members_.Serve("/etcdserverpb.Auth/Authenticate", [](const ReceivedRequest&) {
      etcdserverpb::AuthenticateResponse response;
      response.set_token("valid");
      return FakeMembers::Answer{.message = response.SerializeAsString()};
    });
    for (const char* path : {kStatusMethod, kIdentityMethod}) {
      members_.Serve(path, [this](const ReceivedRequest& received) { return Describe(received); });
    }
    options_.user = "ann";
    options_.refresh_interval = Milliseconds(1);
  }

  FakeMembers::Answer Describe(const ReceivedRequest& received) {
    if (received.member == 0 || !has_passed_) return {};
    ++questions_;
    const bool needs_login = GetParam();
    if (needs_login && received.path == kStatusMethod) {
      return {.status = StatusOf(ApiError::kInvalidAuthToken)};
    }
    etcdserverpb::StatusResponse response;
    response.mutable_header()->set_cluster_id(7);
    return {.message = response.SerializeAsString()};
  }

  // Returns the member that has got the read.
  size_t Read(const Client& client) {
    EXPECT_TRUE(client.Get("k").ok());
    return members_.RequestsTo(kRangeMethod).back().member;
  }

  FakeMembers members_{2};
  Options options_ = members_.ClientOptions();
  std::atomic<bool> has_passed_ = false;
  std::atomic<int> questions_ = 0;  // since the address has passed
};

TEST_P(PassingAddress, AnAddressThatPassesToAnotherClusterGetsNoMoreCalls) {
  const Client client(options_);
  while (Read(client) == 0) {
  }
  has_passed_ = true;
  while (questions_ < 3) Read(client);
  for (int i = 0; i < 4; ++i) EXPECT_EQ(Read(client), 0U);
}

TEST_P(PassingAddress, AnAddressOfAnotherClusterGetsNoToken) {
  has_passed_ = true;
  const Client client(options_);
  Read(client);
  for (const int before = questions_; questions_ < before + 3;) Read(client);
  for (const char* path : {kStatusMethod, kIdentityMethod}) {
    for (const ReceivedRequest& received : members_.RequestsTo(path)) {
      EXPECT_TRUE(received.member == 0 || received.token.empty()) << path;
    }
  }
}

INSTANTIATE_TEST_SUITE_P(WithAndWithoutLogins, PassingAddress, testing::Bool());

TEST(FirstContact, ACallEndsAlthoughAWatchKeepsLookingForAMember) {
  FakeMembers members(2);
  members.SetDown(0, true);
  members.SetFault(1, FakeMembers::Fault::kFrozen);
  Options options = members.ClientOptions();
  options.endpoints.push_back(FakeMembers::NameOf(1));
  options.balance = Balance::kPickFirst;
  const Client client(options);
  const Watcher watcher(client, {.range = KeyRange::All()});
  std::future<Status> read = BeginWithTimeout(client, Milliseconds(50), /*puts=*/false);
  ASSERT_EQ(read.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  EXPECT_EQ(read.get().code(), Code::kDeadlineExceeded);
}

}  // namespace
}  // namespace keel
