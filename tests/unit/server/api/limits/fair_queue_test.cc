// Tests that users share workers by the time that they use, not by the number of their requests.
#include "server/api/limits/fair_queue.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

using server_api::FairQueue;

class FairQueueTest : public testing::Test {
 protected:
  void Push(const std::string& user, int count) {
    while (count-- > 0) queue_.Push(user, [] {});
  }
  // Returns the users of the next tasks. Those of "H" take 35 ms, and all others 10 ms.
  std::string Serve(int count) {
    std::string order;
    while (count-- > 0) {
      const std::string user = queue_.Pop().user;
      queue_.Charge(user, user == "H" ? 35'000 : 10'000);
      order += user;
    }
    return order;
  }

  FairQueue queue_;
};

TEST_F(FairQueueTest, TheUserWhoHasUsedTheLeastTimeIsNext) {
  Push("H", 100);
  Push("a", 100);
  EXPECT_EQ(Serve(10), "HaaaaHaaaH");
}

TEST_F(FairQueueTest, AnIdleUserSavesUpNoTime) {
  Push("a", 1);
  Push("b", 100);
  Serve(50);
  Push("a", 100);
  EXPECT_EQ(Serve(6), "ababab");
}

TEST_F(FairQueueTest, AUserWithOneTaskAtATimePaysToo) {
  Push("H", 1);
  Push("a", 100);
  EXPECT_EQ(Serve(1), "H");
  Push("H", 1);
  EXPECT_EQ(Serve(5), "aaaaH");
}

TEST_F(FairQueueTest, AStreamOfNewUsersStarvesNobodyAndIsForgotten) {
  Push("H", 10);
  std::string order;
  for (size_t i = 0; i < 3 * FairQueue::kIdleUsersMax; ++i) {
    Push(std::to_string(i), 1);
    order += Serve(1);
    ASSERT_LE(queue_.known_users(), FairQueue::kIdleUsersMax + 11);
  }
  EXPECT_EQ(std::ranges::count(order, 'H'), 10);
}

class Fairness : public AuthTest {
 protected:
  void StartAsAnn(const std::string& method, const google::protobuf::Message& request, int count) {
    while (count-- > 0) {
      calls_.push_back(std::make_unique<Stream>(&cluster_, "/etcdserverpb.KV/" + method, 0, ann_));
      calls_.back()->Send(request);
      calls_.back()->CloseWrites();
    }
    cluster_.RunFor(100'000);
  }
  // Returns how many of ann's calls have ended so far, and then waits for the others.
  int64_t CountEndedCalls() {
    const int64_t count =
        std::ranges::count_if(calls_, [](const auto& call) { return call->log().done; });
    for (const auto& call : calls_) EXPECT_TRUE(call->WaitDone() && call->log().status.ok());
    return count;
  }

  static constexpr node_test::SimExecutor::Pace kSlow{50'000, 50'000};
  const net::Metadata ann_ = As("ann");
  const net::Metadata root_ = As("root");
  std::vector<std::unique_ptr<Stream>> calls_;
};

TEST_F(Fairness, ManyLongScansOfOneUserShareOneTurn) {
  for (int i = 0; i < 40; ++i) {
    ASSERT_EQ(
        cluster_.Put("a" + std::to_string(i), std::string(100'000, 'v'), {.metadata = ann_}).status,
        Status());
  }
  etcdserverpb::RangeRequest range;
  range.set_key("a");
  range.set_range_end("b");
  cluster_.server(0).scans().SetPace(kSlow);
  StartAsAnn("Range", range, 8);
  EXPECT_EQ(
      cluster_.Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", range, 0, root_).status,
      Status());
  EXPECT_EQ(CountEndedCalls(), 0);
}

}  // namespace
}  // namespace keel::api_test
