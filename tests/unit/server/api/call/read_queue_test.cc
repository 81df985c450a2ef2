#include "server/api/call/read_queue.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "server/api/translate/errors.h"
#include "tests/unit/server/api/context_fixture.h"

namespace keel::api_test {
namespace {

class ReadQueueTest : public ContextTest {
 protected:
  // Adds reads in one round of the client thread.
  void Add(size_t count) {
    OnClientThread([&] {
      for (size_t i = 0; i < count; ++i) {
        reads_->Add([this, token = token_](const Result<server_api::ViewPtr>& view) {
          EXPECT_TRUE(client_thread_.IsCurrent());
          views_.push_back(view);
        });
      }
    });
  }
  bool AwaitViews(size_t count) {
    return cluster_.RunUntil([&] { return views_.size() == count; });
  }

  std::unique_ptr<server_api::ReadQueue> reads_ = std::make_unique<server_api::ReadQueue>(context_);
  std::vector<Result<server_api::ViewPtr>> views_;
  const std::shared_ptr<int> token_ = std::make_shared<int>();  // each callback has a copy
};

TEST_F(ReadQueueTest, TheReadsOfOneRoundShareAView) {
  Add(3);
  ASSERT_TRUE(AwaitViews(3));
  // Each read of the node returns a new owner of the view.
  for (const auto& view : views_) EXPECT_EQ(view.value().use_count(), 3);
}

TEST_F(ReadQueueTest, AViewHasTheWritesThatOtherMembersHaveAcknowledged) {
  cluster_.sim().at(0).SetApplyStalled(true);
  const auto put = cluster_.Put("k", "v", {.at = 1});
  ASSERT_EQ(put.status, Status());
  Add(1);
  cluster_.RunFor(50'000);
  EXPECT_TRUE(views_.empty());
  cluster_.sim().at(0).SetApplyStalled(false);
  ASSERT_TRUE(AwaitViews(1));
  EXPECT_EQ(views_[0].value()->revision(), Revision(put.response.header().revision()));
}

TEST_F(ReadQueueTest, ReadsFailWithoutAMajority) {
  KillOtherMembers();
  Add(1);
  ASSERT_TRUE(AwaitViews(1));
  EXPECT_EQ(views_[0].status().code(), Code::kUnavailable);
}

TEST_F(ReadQueueTest, ReadsBeyondTheLimitAreRefusedUntilThereIsRoom) {
  Add(server_api::ReadQueue::kWaitingMax + 1);
  ASSERT_TRUE(AwaitViews(server_api::ReadQueue::kWaitingMax + 1));
  EXPECT_EQ(views_[0].status(), server_api::StatusOf(ApiError::kTooManyRequests));
  EXPECT_TRUE(views_[1].ok());
  views_.clear();
  Add(1);
  ASSERT_TRUE(AwaitViews(1));
  EXPECT_TRUE(views_[0].ok());
}

TEST_F(ReadQueueTest, TheNodeMayAnswerAfterTheQueueIsGone) {
  cluster_.sim().at(0).SetPaused(true);
  Add(1);
  cluster_.RunFor(1'000);
  Add(1);
  context_->client_thread().Close();
  reads_->Close();
  EXPECT_EQ(token_.use_count(), 2) << "the node has only the first read";
  reads_.reset();
  cluster_.sim().at(0).SetPaused(false);
  EXPECT_TRUE(cluster_.RunUntil([&] { return token_.use_count() == 1; }));
  EXPECT_TRUE(views_.empty());
}

}  // namespace
}  // namespace keel::api_test
