#include "server/api/call/write_queue.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "server/api/translate/errors.h"
#include "tests/unit/server/api/context_fixture.h"

namespace keel::api_test {
namespace {

class WriteQueueTest : public ContextTest {
 protected:
  // Adds the puts in one round of the client thread.
  void Add(const std::vector<kv::PutOp>& puts) {
    OnClientThread([&] {
      for (const kv::PutOp& put : puts) {
        server_api::Proposal proposal{.command = {.operation = put}};
        proposal.Encode();
        writes_->Add(proposal, [this, token = token_](const Result<node::Applied>& applied) {
          EXPECT_TRUE(client_thread_.IsCurrent());
          results_.push_back(applied);
        });
      }
    });
  }
  bool AwaitResults(size_t count) {
    return cluster_.RunUntil([&] { return results_.size() == count; });
  }

  std::unique_ptr<server_api::WriteQueue> writes_ =
      std::make_unique<server_api::WriteQueue>(context_, nullptr);
  std::vector<Result<node::Applied>> results_;
  const std::shared_ptr<int> token_ = std::make_shared<int>();  // each callback has a copy
};

TEST_F(WriteQueueTest, EachWriteGetsItsOwnResultInOrder) {
  Add({{.key = "a"}, {.key = "b", .lease = kv::LeaseId(7)}, {.key = "c"}});
  ASSERT_TRUE(AwaitResults(3));
  EXPECT_EQ(results_[0].value().outcome.revision, Revision(2));
  EXPECT_EQ(results_[1].status(), server_api::StatusOf(kv::KvError::kLeaseNotFound));
  EXPECT_EQ(results_[2].value().outcome.revision, Revision(3));
  EXPECT_EQ(context_->view()->revision(), Revision(3));
  EXPECT_EQ(token_.use_count(), 1);
}

TEST_F(WriteQueueTest, AWriteFailsWithoutAMajority) {
  KillOtherMembers();
  Add({{.key = "a"}});
  ASSERT_TRUE(AwaitResults(1));
  EXPECT_EQ(results_[0].status().code(), Code::kUnavailable);
}

TEST_F(WriteQueueTest, TheNodeMayAnswerAfterTheQueueIsGone) {
  cluster_.sim().at(0).SetApplyStalled(true);
  Add({{.key = "a"}});
  cluster_.RunFor(1'000);
  context_->client_thread().Close();
  writes_->Close();
  Add({{.key = "b"}});
  EXPECT_EQ(token_.use_count(), 1);
  writes_.reset();
  cluster_.sim().at(0).SetApplyStalled(false);
  cluster_.RunFor(1'000'000);
  EXPECT_EQ(context_->view()->revision(), Revision(2));
  EXPECT_TRUE(results_.empty());
}

}  // namespace
}  // namespace keel::api_test
