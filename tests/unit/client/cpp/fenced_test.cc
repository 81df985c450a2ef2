// Tests how a client leaves a fenced cluster, with members that the test simulates.
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <string>
#include <thread>

#include "keel/kv.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

// The first `fenced_` of three members are fenced, and the last one leads.
class Fenced : public testing::TestWithParam<Balance> {
 protected:
  using Answer = FakeMembers::Answer;
  static constexpr const char* kPutPath = "/etcdserverpb.KV/Put";
  static constexpr const char* kRangePath = "/etcdserverpb.KV/Range";

  Fenced() {
    members_.Serve("/etcdserverpb.Maintenance/Status", [this](const ReceivedRequest& received) {
      etcdserverpb::StatusResponse response;
      response.mutable_header()->set_member_id(received.member + 1);
      response.set_leader(3);
      return received.avoids_fenced ? Reply(received, response.SerializeAsString()) : Answer();
    });
    members_.Serve(kPutPath, [this](const ReceivedRequest& received) { return Reply(received); });
    // This stands for a read that a fenced cluster still serves.
    members_.Serve(kRangePath, [this](const ReceivedRequest& received) {
      return received.avoids_fenced ? Reply(received) : Answer();
    });
  }

  [[nodiscard]] Answer Reply(const ReceivedRequest& received, std::string message = "") const {
    if (received.member < fenced_) return {.status = StatusOf(ApiError::kFenced)};
    return {.message = std::move(message)};
  }

  [[nodiscard]] Options ClientOptions() {
    Options options = members_.ClientOptions();
    options.endpoints = {FakeMembers::NameOf(0), FakeMembers::NameOf(1), FakeMembers::NameOf(2)};
    options.balance = GetParam();
    return options;
  }

  FakeMembers members_{3};
  std::atomic<size_t> fenced_ = 2;
};

TEST_P(Fenced, MembersAreLeftForTheLivingCluster) {
  const Client client(ClientOptions());
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(client.Put("k", "v").status(), Status());
    EXPECT_EQ(client.Get("k").status(), Status());
  }
  for (const ReceivedRequest& read : members_.RequestsTo(kRangePath))
    EXPECT_TRUE(read.avoids_fenced);
}

TEST_P(Fenced, EndpointsAloneFailAWriteUntilTheFenceIsLifted) {
  fenced_ = 3;
  const Client client(ClientOptions());
  EXPECT_EQ(ErrorKindOf(client.Put("k", "v").status()), ErrorKind::kFenced);
  EXPECT_EQ(client.Get("k").status(), Status());
  fenced_ = 0;
  EXPECT_EQ(client.Put("k", "v").status(), Status());
}

TEST_P(Fenced, EndpointsDoNotEndAWriteWhileAnotherOneIsDown) {
  members_.SetDown(2, true);
  const Client client(ClientOptions());
  std::future<Status> put = std::async([&] { return client.Put("k", "v").status(); });
  while (members_.RequestsTo(kPutPath).size() < 5) std::this_thread::sleep_for(Milliseconds(1));
  members_.SetDown(2, false);
  EXPECT_EQ(put.get(), Status());
}

TEST_P(Fenced, EndpointsServeNoReadWhileAnotherOneIsDownUnlessTheClientWantsThat) {
  members_.SetDown(2, true);
  Options options = ClientOptions();
  const Client client(options);
  std::future<Status> get = std::async([&] { return client.Get("k").status(); });
  while (members_.RequestsTo(kRangePath).size() < 5) {
    ASSERT_EQ(get.wait_for(Milliseconds(1)), std::future_status::timeout) << get.get();
  }

  options.avoid_fenced = false;
  const Client tool(options);
  EXPECT_EQ(tool.Get("k").status(), Status());
  EXPECT_EQ(ErrorKindOf(tool.Put("k", "v").status()), ErrorKind::kFenced);

  members_.SetDown(2, false);
  EXPECT_EQ(get.get(), Status());
}

INSTANTIATE_TEST_SUITE_P(Balances, Fenced,
                         testing::Values(Balance::kRoundRobin, Balance::kPickFirst));

}  // namespace
}  // namespace keel
