// The fixture of the tests of single parts of the client API: a context on member 0 of a simulated
// cluster, with a client thread of its own. Everything runs on one thread.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <utility>

#include "server/api/call/context.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {

class ContextTest : public testing::Test {
 protected:
  ~ContextTest() override { context_->client_thread().Close(); }

  // Returns when `task` has run on the client thread.
  void OnClientThread(Task task) {
    bool has_run = false;
    client_thread_.Post([&] {
      std::move(task)();
      has_run = true;
    });
    ASSERT_TRUE(cluster_.RunUntil([&] { return has_run; }));
  }
  // Leaves member 0 without a majority.
  void KillOtherMembers() {
    cluster_.Kill(1);
    cluster_.Kill(2);
  }
  node::Node& node() { return cluster_.sim().at(0).node(); }

  ApiCluster cluster_{{.members = 3}};
  node_test::SimClock clock_{&cluster_.world(), 0};
  node_test::SimExecutor client_thread_{&cluster_.world(), {}};
  const server_api::ContextPtr context_ = std::make_shared<server_api::ApiContext>(
      server_api::ServiceOptions{.election_timeout_ms = 150, .id_seed = 1},
      server_api::ApiContext::Environment{
          .node = &node(), .clock = &clock_, .client_thread = &client_thread_});
};

}  // namespace keel::api_test
