// Tests that wrong settings fail early, and that a client which has reached a member is patient.
#include <gtest/gtest.h>

#include <atomic>

#include "keel/kv.h"
#include "keel/watch.h"
#include "tests/client/fake_members.h"

namespace keel::client {
namespace {

constexpr const char* kRangeMethod = "/etcdserverpb.KV/Range";

TEST(FirstContact, OnlyAClientThatHasNeverReachedAMemberGivesUpEarly) {
  FakeMembers members(1);
  members.Serve(kRangeMethod, [](const ReceivedRequest&) { return FakeMembers::Answer{}; });
  members.SetDown(0, true);
  Options options = members.ClientOptions();
  options.first_contact_timeout = Milliseconds(1);
  const Client client(options);
  const Status status = Kv(&client).Put("k", "v").status();
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_NE(status.message().find("check the endpoints"), std::string_view::npos) << status;
  EXPECT_EQ(Watcher(&client, {.range = KeyRange::All()}).Next().status().code(),
            Code::kUnavailable);

  members.SetDown(0, false);
  ASSERT_TRUE(Kv(&client).Get("k").ok());
  members.SetDown(0, true);
  EXPECT_EQ(Kv(&client, {.timeout = Milliseconds(50)}).Get("k").status().code(),
            Code::kDeadlineExceeded);
}

TEST(FirstContact, ACertificateThatIsRefusedLaterIsTriedAgain) {
  FakeMembers members(1);
  std::atomic<int> requests = 0;
  members.Serve(kRangeMethod, [&](const ReceivedRequest&) {
    if (++requests != 2) return FakeMembers::Answer{};
    return FakeMembers::Answer{.status = Unavailable("the server refused the certificate")};
  });
  const Client client(members.ClientOptions());
  EXPECT_TRUE(Kv(&client).Get("k").ok());
  EXPECT_TRUE(Kv(&client).Get("k").ok());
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
  const Status status = Kv(&client).Get("k").status();
  EXPECT_TRUE(status.ok()) << status;
}

TEST(FirstContact, AWatchOutlastsALoginThatTimesOut) {
  FakeMembers members(1);
  members.Serve("/etcdserverpb.Auth/Authenticate", [](const ReceivedRequest&) {
    return FakeMembers::Answer{.status = Unavailable("etcdserver: no leader")};
  });
  Options options = members.ClientOptions();
  options.user = "ann";
  options.timeout = Milliseconds(20);
  const Client client(options);
  const Watcher watcher(&client, {.range = KeyRange::All()});
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(Kv(&client).Get("k").status().code(), Code::kDeadlineExceeded);
  }
  EXPECT_TRUE(watcher.status().ok()) << watcher.status();
}

}  // namespace
}  // namespace keel::client
