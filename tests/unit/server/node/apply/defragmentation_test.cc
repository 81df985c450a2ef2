#include "server/node/apply/defragmentation.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/node/world.h"

namespace keel::node {
namespace {

class DefragmentationTest : public testing::Test {
 protected:
  // Rewrites one of three pieces, "a", "b" and "c".
  Status Rewrite(std::string* from) {
    pieces_ += from->empty() ? "a" : *from;
    *from = from->empty() ? "b" : *from == "b" ? "c" : "";
    return status_;
  }
  void Request(const std::string& name) {
    defragmentation_.Request(&executor_, [this, name](const Status& status) {
      pieces_ += " " + name + (status.ok() ? "" : " failed") + " ";
    });
  }

  node_test::World world_{1};
  node_test::SimExecutor executor_{&world_, {}};
  Status status_;
  std::string pieces_;
  Defragmentation defragmentation_{[this](std::string* from) { return Rewrite(from); }};
};

TEST_F(DefragmentationTest, OtherTasksRunBetweenThePieces) {
  Request("first");
  executor_.Post([this] { pieces_ += "!"; });
  world_.RunFor(1'000'000);
  EXPECT_EQ(pieces_, "ab!c first ");
}

TEST_F(DefragmentationTest, RequestsDuringARunShareTheNextRun) {
  Request("first");
  Request("second");
  Request("third");
  world_.RunFor(1'000'000);
  EXPECT_EQ(pieces_, "abc first abc second  third ");
}

TEST_F(DefragmentationTest, AFailureEndsTheRun) {
  status_ = Unavailable("the disk has failed");
  Request("first");
  EXPECT_EQ(pieces_, "a first failed ");
  status_ = {};
  Request("second");
  world_.RunFor(1'000'000);
  EXPECT_EQ(pieces_, "a first failed abc second ");
}

}  // namespace
}  // namespace keel::node
