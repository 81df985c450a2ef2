#include <gtest/gtest.h>

#include "server/peer/handshake.h"

namespace keel::peers {
namespace {

constexpr NodeId kSelf(1);
constexpr NodeId kOther(2);
constexpr NodeId kGone(3);
constexpr NodeId kStranger(9);

class HandshakeTest : public testing::Test {
 protected:
  void SetUp() override {
    checker_.SetSelf({.member = kSelf, .cluster_id = 5, .boot = raft::BootId(1)});
    const raft::Config all = raft::Config::OfVoters({kSelf, kOther, kGone});
    const auto without = all.Apply({{.kind = raft::ConfigOpKind::kRemove, .id = kGone}},
                                   [](NodeId) { return true; });
    ASSERT_EQ(without.refusal, raft::ConfigRefusal::kNone);
    const auto config = without.config->IsJoint() ? without.config->LeaveJoint() : without.config;
    checker_.SetMembers(std::make_shared<const node::Membership>(
                            std::vector<node::MemberInfo>{{.id = kSelf}, {.id = kOther}}),
                        config);
  }
  Refusal CheckHello(Hello hello) { return checker_.CheckHello(hello, Index(100)).refusal; }

  const Hello good_{.cluster_id = 5, .from = kOther, .to = kSelf, .boot = raft::BootId(4)};
  HandshakeChecker checker_;
};

TEST_F(HandshakeTest, AcceptsAMember) { EXPECT_EQ(CheckHello(good_), Refusal::kNone); }

TEST_F(HandshakeTest, IsNotReadyBeforeThisMemberHasJoined) {
  HandshakeChecker fresh;
  EXPECT_EQ(fresh.CheckHello(good_, Index()).refusal, Refusal::kNotReady);
}

TEST_F(HandshakeTest, RefusesAnotherVersionClusterOrMember) {
  Hello hello = good_;
  hello.version_max = node::kClusterVersionMax + 1;
  EXPECT_EQ(CheckHello(hello), Refusal::kNone) << "the next keeld supports this version too";
  hello.version_min = hello.version_max;
  EXPECT_EQ(CheckHello(hello), Refusal::kVersion);
  hello = good_;
  hello.cluster_id = 6;
  EXPECT_EQ(CheckHello(hello), Refusal::kCluster);
  hello = good_;
  hello.to = kStranger;
  EXPECT_EQ(CheckHello(hello), Refusal::kOtherMember);
}

TEST_F(HandshakeTest, TellsOnlyAReplacedClusterThatItIs) {
  node::Membership members({{.id = kSelf}});
  members.set_replaced({3, 4});
  members.set_ancestors({3});
  checker_.SetMembers(
      std::make_shared<node::Membership>(node::Membership::Decode(members.Encode()).value()),
      nullptr);
  for (const uint64_t cluster_id : {3U, 4U, 6U}) {
    const HelloReply reply =
        checker_.CheckHello({.cluster_id = cluster_id, .from = kOther}, Index());
    EXPECT_EQ(reply.refusal, Refusal::kCluster);
    EXPECT_EQ(DecodeHelloReply(EncodeHelloReply(reply))->replaced_by, cluster_id == 6 ? 0U : 5U);
    EXPECT_EQ(DecodeHelloReply(EncodeHelloReply(reply))->ancestors.contains(3), cluster_id != 6);
  }
}

TEST_F(HandshakeTest, RefusesARemovedMemberAndAStranger) {
  Hello hello = good_;
  hello.from = kGone;
  EXPECT_EQ(CheckHello(hello), Refusal::kRemovedMember);
  hello.from = kStranger;
  hello.commit = Index(100);
  EXPECT_EQ(CheckHello(hello), Refusal::kUnknownMember);
}

TEST_F(HandshakeTest, AcceptsAMemberThatJoinedWhileThisOneWasDown) {
  Hello hello = good_;
  hello.from = kStranger;
  hello.commit = Index(101);
  EXPECT_EQ(CheckHello(hello), Refusal::kNone);
  hello.from = kGone;
  EXPECT_EQ(CheckHello(hello), Refusal::kRemovedMember);
}

TEST_F(HandshakeTest, RefusesAnEarlierProcessOfARestartedMember) {
  EXPECT_EQ(CheckHello(good_), Refusal::kNone);
  EXPECT_EQ(CheckHello(good_), Refusal::kNone);
  Hello stale = good_;
  stale.boot = raft::BootId(3);
  EXPECT_EQ(CheckHello(stale), Refusal::kStale);
}

TEST(Greeting, DecodesWhatItEncodes) {
  const Hello hello{.cluster_id = 77,
                    .from = kSelf,
                    .to = kOther,
                    .traffic = node::Traffic::kBulk,
                    .boot = raft::BootId(12),
                    .commit = Index(9),
                    .peer_urls = {"http://127.0.0.1:2380", "http://[::1]:2380"}};
  EXPECT_EQ(DecodeHello(EncodeHello(hello)), hello);
  const HelloReply hello_reply{.refusal = Refusal::kStale, .reason = "no"};
  EXPECT_EQ(DecodeHelloReply(EncodeHelloReply(hello_reply)), hello_reply);
  EXPECT_FALSE(DecodeHello("\xff\xff").has_value());
  EXPECT_FALSE(DecodeHello("").has_value());
}

}  // namespace
}  // namespace keel::peers
