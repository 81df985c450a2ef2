// Tests of two transports of one member, at moments that real threads rarely hit.
#include "server/api/shared_state.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <vector>

#include "server/api/core.h"
#include "tests/api/support/api_cluster.h"

namespace keel::api_test {
namespace {

class TwoTransportsTest : public testing::Test {
 protected:
  TwoTransportsTest() {
    for (node_test::SimExecutor& client_thread : client_threads_) {
      const api::Services::Environment environment{.node = &cluster_.sim().at(0).node(),
                                                   .clock = &clock_,
                                                   .client_thread = &client_thread,
                                                   .pool = &client_thread};
      if (shared_ == nullptr) shared_ = std::make_shared<api::SharedState>(options_, environment);
      cores_.push_back(std::make_shared<api::Core>(options_, environment, shared_));
    }
  }
  ~TwoTransportsTest() override {
    for (const api::CorePtr& core : cores_) core->Close();
  }

  ApiCluster cluster_;
  const api::ServiceOptions options_;
  node_test::SimClock clock_{&cluster_.world(), 0};
  node_test::SimExecutor client_threads_[2] = {{&cluster_.world(), {}}, {&cluster_.world(), {}}};
  std::shared_ptr<api::SharedState> shared_;
  std::vector<api::CorePtr> cores_;
};

TEST_F(TwoTransportsTest, ACachedViewHasTheWritesThatAnotherTransportHasAcknowledged) {
  // The second client_thread stops in the middle of a batch.
  client_threads_[1].Post([&] {
    (void)cores_[1]->BatchView();
    client_threads_[1].SetStalled(true);
  });
  cluster_.RunFor(1'000);
  const api::ViewPtr before = cores_[1]->CachedView();
  ASSERT_EQ(cores_[1]->CachedView(), before) << "the view is cached";
  std::optional<Revision> acknowledged;
  client_threads_[0].Post([&] {
    cores_[0]->Propose(
        {}, {.operation = kv::PutOp{.key = "a", .value = "v"}},
        [&](const Result<node::Applied>& put) { acknowledged = put->outcome.revision; });
  });
  ASSERT_TRUE(cluster_.RunUntil([&] { return acknowledged.has_value(); }));
  EXPECT_LT(before->revision(), *acknowledged);
  EXPECT_EQ(cores_[1]->CachedView()->revision(), *acknowledged);
}

TEST_F(TwoTransportsTest, SerialTasksRunInOrderOnTheirOwnTransport) {
  api::SerialTasks tasks;
  std::vector<size_t> ran;
  ASSERT_TRUE(tasks.Enter("key", cores_[0].get(), [] {}));
  for (const size_t on : {1, 0, 1}) {
    tasks.Run("key", cores_[on].get(), [&, on] {
      EXPECT_TRUE(client_threads_[on].IsCurrent());
      ran.push_back(on);
      tasks.Leave("key");
    });
  }
  EXPECT_TRUE(tasks.Enter("other", cores_[1].get(), [] {}));
  cluster_.RunFor(1'000);
  EXPECT_TRUE(ran.empty());
  tasks.Leave("key");
  cluster_.RunFor(1'000);
  EXPECT_EQ(ran, (std::vector<size_t>{1, 0, 1}));
  EXPECT_TRUE(tasks.Enter("key", cores_[0].get(), [] {}));
}

}  // namespace
}  // namespace keel::api_test
