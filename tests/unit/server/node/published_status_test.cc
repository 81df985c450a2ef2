#include "server/node/published_status.h"

#include <gtest/gtest.h>

namespace keel::node_test {
namespace {

TEST(PublishedStatus, ShowsTheLastStatusAndItsTerm) {
  node::PublishedStatus published;
  published.Set({.term = Term(2), .commit = Index(5)});
  published.Set({.term = Term(3), .commit = Index(9)});
  EXPECT_EQ(published.term(), Term(3));
  EXPECT_EQ(published.Get().commit, Index(9));
}

}  // namespace
}  // namespace keel::node_test
