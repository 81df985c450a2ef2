#include "server/node/published_status.h"

#include <gtest/gtest.h>

#include <memory>

namespace keel::node_test {
namespace {

TEST(PublishedStatus, CountsOnlyChangesOfTheLeaderAndTheMembers) {
  node::PublishedStatus published;
  node::NodeStatus status{.term = Term(3), .commit = Index(9)};
  published.Set(status);
  EXPECT_EQ(published.changes(), 0u);
  EXPECT_EQ(published.term(), Term(3));
  EXPECT_EQ(published.Get().commit, Index(9));
  status.leader = NodeId(2);
  published.Set(status);
  status.config = std::make_shared<const raft::Config>();
  published.Set(status);
  status.membership = std::make_shared<const node::Membership>();
  published.Set(status);
  published.Set(status);
  EXPECT_EQ(published.changes(), 3u);
}

}  // namespace
}  // namespace keel::node_test
