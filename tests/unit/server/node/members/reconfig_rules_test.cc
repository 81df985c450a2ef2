#include "server/node/members/reconfig_rules.h"

#include <gtest/gtest.h>

#include <set>

namespace keel::node {
namespace {

using raft::ConfigOpKind;
using raft::ConfigRefusal;

constexpr ConfigOpKind kRemove = ConfigOpKind::kRemove;
constexpr ConfigOpKind kAdd = ConfigOpKind::kAddLearner;

class ReconfigRulesTest : public testing::Test {
 protected:
  // Checks one change of a config with the voters 1 to `voters`, of which `down` do not run, and
  // the learners in learners_.
  ConfigRefusal Check(uint64_t voters, const std::set<uint64_t>& down, ConfigOpKind kind,
                      uint64_t id) {
    std::vector<NodeId> ids;
    for (uint64_t voter = 1; voter <= voters; ++voter) ids.emplace_back(voter);
    raft::Config config = raft::Config::OfVoters(ids);
    for (const uint64_t learner : learners_) {
      const raft::ConfigOp op{.kind = kAdd, .id = NodeId(learner)};
      config = *config.Apply({op}, [](NodeId) { return true; }).config;
    }
    const raft::ConfigOp op{.kind = kind, .id = NodeId(id)};
    return CheckReconfig(rules_, config, Membership(infos_), std::span(&op, 1),
                         [&down](NodeId member) { return !down.contains(member.value()); });
  }

  ReconfigRules rules_;
  std::vector<uint64_t> learners_;
  std::vector<MemberInfo> infos_;
};

TEST_F(ReconfigRulesTest, RefusesToRemoveAVoterThatTheMajorityNeeds) {
  EXPECT_EQ(Check(3, {}, kRemove, 3), ConfigRefusal::kNone);
  EXPECT_EQ(Check(3, {2}, kRemove, 3), ConfigRefusal::kUnhealthy);
  EXPECT_EQ(Check(3, {2}, kRemove, 2), ConfigRefusal::kNone)
      << "a voter that is down may be removed";
  EXPECT_EQ(Check(2, {}, kRemove, 2), ConfigRefusal::kNone);
  EXPECT_EQ(Check(5, {2}, kRemove, 3), ConfigRefusal::kNone);
  EXPECT_EQ(Check(5, {1, 2}, kRemove, 3), ConfigRefusal::kUnhealthy);
}

TEST_F(ReconfigRulesTest, LeavesLearnersAndTheLastVoterToTheCore) {
  learners_ = {9};
  EXPECT_EQ(Check(3, {2}, kRemove, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(1, {}, kRemove, 1), ConfigRefusal::kNone);
  EXPECT_EQ(Check(3, {2}, kRemove, 7), ConfigRefusal::kNone);
}

TEST_F(ReconfigRulesTest, AddsAVoterIfTheRunningVotersRemainAMajority) {
  // A learner that becomes a voter by itself counts as a new voter.
  infos_ = {{.id = NodeId(9), .votes_once_started = true}};
  EXPECT_EQ(Check(1, {}, kAdd, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(3, {}, kAdd, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(3, {2}, kAdd, 9), ConfigRefusal::kUnhealthy);
  EXPECT_EQ(Check(4, {2}, kAdd, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(5, {2}, kAdd, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(5, {2, 3}, kAdd, 9), ConfigRefusal::kUnhealthy);
  EXPECT_EQ(Check(3, {2}, kAdd, 3), ConfigRefusal::kNone)
      << "the core refuses a member that exists";
  rules_.strict = false;
  EXPECT_EQ(Check(3, {2}, kAdd, 9), ConfigRefusal::kNone);
  EXPECT_EQ(Check(3, {2}, kRemove, 3), ConfigRefusal::kNone);
}

TEST_F(ReconfigRulesTest, AddsALearnerWhileVotersAreDown) {
  for (const uint64_t voters : {3, 4, 5}) {
    EXPECT_EQ(Check(voters, {2}, kAdd, 9), ConfigRefusal::kNone) << voters;
  }
  EXPECT_EQ(Check(5, {2, 3}, kAdd, 9), ConfigRefusal::kNone);
}

TEST_F(ReconfigRulesTest, LimitsPermanentLearners) {
  learners_ = {9};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kTooManyLearners);
  rules_.learners_max = 2;
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone);
  rules_.learners_max = 0;
  learners_ = {};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kTooManyLearners);
  rules_.learners_max = 1;
  // Learners that will become voters do not count.
  learners_ = {9};
  infos_ = {{.id = NodeId(9), .votes_once_started = true}};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone);
  learners_ = {8, 9};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kTooManyLearners);
  infos_.push_back({.id = NodeId(4), .votes_once_started = true});
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone);
}

// Two members were added at the same time, and both changes found the address free. The process
// that starts there takes one of the ids, and connections to the other one would reach the wrong
// member.
TEST_F(ReconfigRulesTest, RefusesTheAddressOfAnotherMember) {
  learners_ = {9};
  infos_ = {{.id = NodeId(4), .peer_urls = {"http://h:4"}, .votes_once_started = true},
            {.id = NodeId(9), .peer_urls = {"http://h:9"}, .votes_once_started = true}};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone);
  infos_[0].peer_urls.emplace_back("http://h:9");
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kAddressUsed);
  rules_.strict = false;
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kAddressUsed);
  learners_ = {};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone) << "the other member was removed";
}

// Two hosts have joined at the same time, and both plans found the name free.
TEST_F(ReconfigRulesTest, RefusesAJoinWithTheNameOfAnotherMember) {
  learners_ = {9};
  infos_ = {{.id = NodeId(4), .votes_once_started = true, .reserved_name = "a"},
            {.id = NodeId(9), .votes_once_started = true, .reserved_name = "b"}};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kNone);
  infos_[1].reserved_name = "a";
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kAddressUsed);
  infos_[1] = {.id = NodeId(9), .name = "a"};
  EXPECT_EQ(Check(3, {}, kAdd, 4), ConfigRefusal::kAddressUsed) << "the other host has started";
}

}  // namespace
}  // namespace keel::node
