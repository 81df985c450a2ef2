// Tests that a user's costly writes take turns, and that waiting calls count for the user's memory.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/keel/session.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

class UserTurns : public AuthTest {
 protected:
  UserTurns() : AuthTest({.memory = {.clients_bytes_max = 4'800'000}}) {
    for (const char* key : {"a1", "a2", "a3"}) {
      EXPECT_TRUE(cluster_.Put(key, std::string(10'000, 'v'), {.metadata = ann_}).status.ok());
    }
  }

  // Starts a transaction that writes once, and compares 30,000 bytes so many times.
  std::unique_ptr<Stream> StartTxn(int compares) {
    pb::TxnRequest txn;
    for (int i = 0; i < compares; ++i) {
      pb::Compare& compare = *txn.add_compare();
      compare.set_key("a1");
      compare.set_range_end("a4");
      compare.set_target(pb::Compare::VALUE);
      compare.set_result(pb::Compare::NOT_EQUAL);
    }
    txn.add_success()->mutable_request_put()->set_key("a9");
    auto call = std::make_unique<Stream>(&cluster_, "/etcdserverpb.KV/Txn", 0, ann_);
    call->Send(txn);
    call->CloseWrites();
    return call;
  }
  int64_t PutAsRoot() {
    return cluster_.Put("r", "", {.metadata = root_}).response.header().revision();
  }

  const net::Metadata ann_ = As("ann");
  const net::Metadata root_ = As("root");
};

TEST_F(UserTurns, AWriteTakesEffectOnceWhicheverBudgetItNeeds) {
  for (const int compares : {1, 10, 100}) {
    const int64_t before = PutAsRoot();
    pb::TxnResponse response;
    ASSERT_TRUE(StartTxn(compares)->Next(&response)) << compares;
    EXPECT_TRUE(response.succeeded());
    EXPECT_EQ(PutAsRoot(), before + 2);
  }
}

TEST_F(UserTurns, OtherUsersOvertakeCostlyWritesWhoseClientsMayLeave) {
  const int64_t before = PutAsRoot();
  std::vector<std::unique_ptr<Stream>> calls;
  for (int i = 0; i < 30; ++i) calls.push_back(StartTxn(100));
  ASSERT_TRUE(cluster_.RunUntil([&] {
    return std::ranges::any_of(calls, [](const auto& call) { return call->log().done; });
  }));
  EXPECT_LT(PutAsRoot(), before + 10);
  for (const auto& call : calls) call->Cancel();
  pb::TxnResponse response;
  ASSERT_TRUE(StartTxn(100)->Next(&response));
  EXPECT_LT(response.header().revision(), before + 15);
}

TEST_F(UserTurns, ALargeWriteThatIsDeniedDoesNotEnterTheLog) {
  const auto last_index = [&] {
    PutAsRoot();
    return cluster_
        .Call<pb::StatusResponse>("/etcdserverpb.Maintenance/Status", pb::StatusRequest(), 0, root_)
        .response.raftappliedindex();
  };
  const uint64_t before = last_index();
  EXPECT_EQ(cluster_.Put("z", std::string(10'000, 'v'), {.metadata = ann_}).status, kDenied);
  EXPECT_EQ(last_index(), before + 1);
}

TEST_F(UserTurns, ARetryOfALargeWriteGetsItsFirstReplyDespiteALostPermission) {
  const auto open =
      cluster_.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest(), 0, ann_);
  ASSERT_EQ(open.status, Status());
  const auto put = [&](const char* sequence) {
    net::Metadata metadata = As("ann");
    metadata.Add({"keel-session", std::to_string(open.response.session())});
    metadata.Add({"keel-sequence", sequence});
    metadata.Add({"keel-nonce", "7"});
    return cluster_.Put("a", std::string(10'000, 'v'), {.metadata = metadata});
  };
  const auto first = put("1");
  ASSERT_EQ(first.status, Status());
  pb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("ann");
  revoke.set_role("a");
  Do<pb::AuthUserRevokeRoleResponse>("UserRevokeRole", revoke, "root");
  EXPECT_EQ(put("1").response.header().revision(), first.response.header().revision());
  EXPECT_EQ(put("2").status, kDenied);
  EXPECT_EQ(put("2").status, kDenied);
}

TEST_F(UserTurns, TheNamesOfElectionsCountForTheUsersMemory) {
  v3electionpb::CampaignRequest request;  // also a valid LeaderRequest
  request.set_name(std::string(100'000, 'a'));
  const auto start = [&](const std::string& method, const net::Metadata& user) {
    auto call = std::make_unique<Stream>(&cluster_, "/v3electionpb.Election/" + method, 0, user);
    call->Send(request);
    (void)call->WaitDone(1'000'000);
    return call;
  };
  const auto observer = start("Observe", ann_);
  EXPECT_FALSE(observer->log().done);
  EXPECT_EQ(start("Observe", ann_)->log().status.code(), Code::kResourceExhausted);
  EXPECT_EQ(start("Campaign", ann_)->log().status.code(), Code::kResourceExhausted);
  EXPECT_FALSE(start("Observe", root_)->log().done);
  observer->Cancel();
  cluster_.RunFor(1'000);
  EXPECT_FALSE(start("Observe", ann_)->log().done);
}

}  // namespace
}  // namespace keel::api_test
