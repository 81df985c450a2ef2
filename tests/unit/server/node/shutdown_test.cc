#include "server/node/shutdown.h"

#include <gtest/gtest.h>

#include <optional>

namespace keel::node {
namespace {

class ShutdownTest : public testing::Test {
 protected:
  void Begin(bool is_leader) {
    shutdown_.Begin({.is_leader = is_leader, .now_ms = 1'000},
                    [this](const Status& status) { result_ = status; });
  }

  const raft::Config config_ = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  Shutdown shutdown_{{.timeout_ms = 500, .linger_ms = 100}};
  std::optional<Status> result_;
};

TEST_F(ShutdownTest, AFollowerWaitsOnlyForItsRequests) {
  Begin(/*is_leader=*/false);
  EXPECT_TRUE(shutdown_.MustWait(config_, {.has_requests = true, .now_ms = 1'499}));
  EXPECT_FALSE(shutdown_.MustWait(config_, {.has_requests = true, .now_ms = 1'500}))
      << "the timeout has passed";
  EXPECT_FALSE(shutdown_.MustWait(config_, {.now_ms = 1'000}));
}

TEST_F(ShutdownTest, ALeaderWaitsUntilAllMembersKnowTheNextOne) {
  Begin(/*is_leader=*/true);
  EXPECT_TRUE(shutdown_.MustWait(config_, {.is_leader = true, .now_ms = 1'010}));
  shutdown_.OnLeadershipLost(1'020);
  EXPECT_TRUE(shutdown_.MustWait(config_, {.now_ms = 1'119}));
  EXPECT_FALSE(shutdown_.MustWait(config_, {.now_ms = 1'120}));
}

TEST_F(ShutdownTest, ALeaderDoesNotWaitIfNobodyCanTakeOver) {
  Begin(/*is_leader=*/true);
  shutdown_.OnTransferFailed();
  EXPECT_FALSE(shutdown_.MustWait(config_, {.is_leader = true, .now_ms = 1'010}));
}

TEST_F(ShutdownTest, AMemberDoesNotWaitWithoutAMajority) {
  Begin(/*is_leader=*/true);
  shutdown_.OnConnectionRefused(NodeId(2));
  EXPECT_TRUE(shutdown_.MustWait(config_, {.is_leader = true, .now_ms = 1'010}));
  shutdown_.OnConnectionRefused(NodeId(3));
  EXPECT_FALSE(shutdown_.MustWait(config_, {.is_leader = true, .now_ms = 1'010}));
  shutdown_.OnMessage(NodeId(3));
  EXPECT_TRUE(shutdown_.MustWait(config_, {.is_leader = true, .now_ms = 1'010}));
}

TEST_F(ShutdownTest, ReportsTheResultOnceEverythingIsClosed) {
  Begin(/*is_leader=*/false);
  shutdown_.Close();
  EXPECT_TRUE(shutdown_.is_closed());
  EXPECT_FALSE(result_.has_value());
  shutdown_.Finish(Status());
  ASSERT_TRUE(result_.has_value());
  EXPECT_TRUE(result_->ok());
}

TEST_F(ShutdownTest, AFailedMemberReportsItsResultAtOnce) {
  shutdown_.Close();
  shutdown_.Finish(DataLoss("the log is damaged"));
  Begin(/*is_leader=*/false);
  ASSERT_TRUE(result_.has_value());
  EXPECT_EQ(result_->code(), Code::kDataLoss);
}

}  // namespace
}  // namespace keel::node
