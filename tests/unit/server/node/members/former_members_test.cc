// Hosts that are no longer members: those of a replaced cluster, and removed ones that keep their
// keys. Whole nodes run the real peer transport over a simulated TCP.
#include <gtest/gtest.h>

#include "net/tls/issue.h"
#include "server/peer/handshake.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/node/sim_tcp.h"

namespace keel::node_test {
namespace {

class OldMembers : public testing::TestWithParam<uint64_t> {
 protected:
  // All machines lose power, and the first member goes on alone.
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilEqual());
    for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).Kill();
    survivor().SetForcesNewCluster(true);
  }
  SimMember& survivor() { return cluster_.at(0); }
  void RunAWhile() { cluster_.world().RunFor(cluster_.world().prng().Below(1'000'000)); }
  void StartOldMembers() {
    for (size_t i = 1; i < cluster_.size(); ++i) {
      ASSERT_TRUE(cluster_.at(i).Start().ok());
      RunAWhile();
    }
  }
  [[nodiscard]] bool AllOldOnesHave(kv::Fence fence) {
    for (size_t i = 1; i < cluster_.size(); ++i) {
      if (cluster_.at(i).node().view()->fence() != fence) return false;
    }
    return true;
  }
  [[nodiscard]] bool GetFenced() {
    return cluster_.world().RunUntil([this] { return AllOldOnesHave(kv::Fence::kReadsAndWrites); },
                                     30'000'000);
  }
  [[nodiscard]] bool Undo() {
    for (int attempt = 0; attempt < 30 && !AllOldOnesHave(kv::Fence::kNone); ++attempt) {
      cluster_.at(1).node().Propose(
          {.command = Payload::Of(kv::EncodeCommand({.operation = kv::FenceOp()})),
           .done = [](const node::ProposalOutcome&) {}});
      cluster_.world().RunFor(1'000'000);
    }
    return AllOldOnesHave(kv::Fence::kNone);
  }

  SimCluster cluster_{{.seed = GetParam(),
                       .members = 3 + GetParam() % 2 * 2,
                       .latency = {100, 5'000},
                       .uses_tcp = true,
                       .has_keys = true}};
};

INSTANTIATE_TEST_SUITE_P(Seeds, OldMembers, testing::Range<uint64_t>(1, 13));

TEST_P(OldMembers, AreFencedDespiteCrashesAndStaySoWithoutTheNewCluster) {
  ASSERT_TRUE(survivor().Start().ok());
  ASSERT_NO_FATAL_FAILURE(StartOldMembers());
  for (int crash = 0; crash < 3; ++crash) {
    SimMember& old = cluster_.at(1 + cluster_.world().prng().Below(cluster_.size() - 1));
    old.Kill();
    ASSERT_TRUE(old.Start().ok());
    RunAWhile();
  }
  ASSERT_TRUE(GetFenced());
  EXPECT_EQ(survivor().node().view()->fence(), kv::Fence::kNone);
  EXPECT_EQ(survivor().node().core().role(), raft::Role::kLeader);

  for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).Kill();
  ASSERT_NO_FATAL_FAILURE(StartOldMembers());
  EXPECT_TRUE(GetFenced());
}

TEST_P(OldMembers, StayUnfencedAfterAnUndoWhoeverRestarts) {
  ASSERT_TRUE(survivor().Start().ok());
  ASSERT_NO_FATAL_FAILURE(StartOldMembers());
  ASSERT_TRUE(GetFenced());
  ASSERT_TRUE(Undo());
  for (int crash = 0; crash < 6; ++crash) {
    SimMember& member = cluster_.at(cluster_.world().prng().Below(cluster_.size()));
    member.Kill();
    ASSERT_TRUE(member.Start().ok());
    RunAWhile();
  }
  cluster_.world().RunFor(5'000'000);
  EXPECT_TRUE(AllOldOnesHave(kv::Fence::kNone));
}

TEST_P(OldMembers, AreFencedIfOnlyOneOfThemReachesTheNewCluster) {
  cluster_.tcp()->SetDark(survivor().id(), true);
  ASSERT_TRUE(survivor().Start().ok());
  ASSERT_NO_FATAL_FAILURE(StartOldMembers());
  cluster_.world().RunFor(5'000'000);
  ASSERT_TRUE(AllOldOnesHave(kv::Fence::kNone));
  for (size_t i = 2; i < cluster_.size(); ++i)
    cluster_.network().Cut(cluster_.at(i).id(), survivor().id());
  cluster_.tcp()->SetDark(survivor().id(), false);
  EXPECT_TRUE(GetFenced());
}

TEST_P(OldMembers, DoNotBelieveAStrangerWhoSaysThatTheyAreReplaced) {
  cluster_.tcp()->SetCertificate(survivor().id(), net::tls::IssueCertificate({})->certificate);
  ASSERT_TRUE(survivor().Start().ok());
  ASSERT_NO_FATAL_FAILURE(StartOldMembers());
  cluster_.world().RunFor(30'000'000);
  EXPECT_TRUE(AllOldOnesHave(kv::Fence::kNone));
  EXPECT_FALSE(cluster_.at(1).node().core().leader().IsNone());
}

// Member 1 has founded the cluster, and member 2 judges the others.
class Vouchers : public testing::Test {
 protected:
  using Host = net::tls::KeyPair;

  static Host Admit(const Host& sponsor, uint64_t id) {
    const Host host = *net::tls::IssueCertificate({});
    return {*net::tls::Vouch(sponsor, std::to_string(id), host.key), host.key};
  }
  void List(uint64_t id, const Host& host) {
    members_.Set(
        {.id = NodeId(id), .key_hash = net::tls::ReadVouchers(host.certificate)[0].key_hash});
  }
  // Returns whether a host with the key of `shown` is accepted.
  bool Accepts(uint64_t id, const Host& shown, const std::string& vouchers) {
    cluster_.tcp()->SetCertificate(NodeId(id), shown.certificate);
    return peers::IsMemberKey({NodeId(id), cluster_.tcp()->CertificateOf(NodeId(id)), vouchers},
                              members_, config_);
  }
  bool Accepts(uint64_t id, const Host& host) { return Accepts(id, host, host.certificate); }
  void SetUp() override {
    List(1, founder_);
    List(2, judge_);
  }

  SimCluster cluster_{{.starts = false, .uses_tcp = true}};
  const Host founder_ = *net::tls::IssueCertificate({.common_name = "founder"});
  const Host judge_ = Admit(founder_, 2);
  node::Membership members_;
  raft::Config config_ = raft::Config::OfVoters(std::vector{NodeId(1), NodeId(2)});
};

TEST_F(Vouchers, AListedMemberMustShowItsOwnKey) {
  EXPECT_TRUE(Accepts(1, founder_));
  EXPECT_FALSE(Accepts(1, judge_));
  EXPECT_FALSE(Accepts(1, Admit(founder_, 1)));
}

TEST_F(Vouchers, SevenGenerationsOfMissedJoinsAreAccepted) {
  Host host = founder_;
  for (uint64_t generation = 1; generation <= 9; ++generation) {
    host = Admit(host, 10 + generation);
    EXPECT_EQ(Accepts(10 + generation, host), generation < net::tls::kVouchersMax);
    EXPECT_LE(net::tls::ReadVouchers(host.certificate).size(), net::tls::kVouchersMax);
  }
}

TEST_F(Vouchers, ARemovedHostCanNeitherReturnNorVouch) {
  const Host stolen = Admit(judge_, 3);
  ASSERT_TRUE(Accepts(3, stolen));
  config_ =
      raft::Config::OfVoters(std::vector{NodeId(1), NodeId(2), NodeId(3)}).WithOnlyVoter(NodeId(2));
  for (const Host& host : {stolen, founder_}) {
    EXPECT_FALSE(Accepts(9, host));
    EXPECT_FALSE(Accepts(9, Admit(host, 9)));
    EXPECT_FALSE(Accepts(9, host, Admit(judge_, 9).certificate)) << "with the vouchers of another";
    const Host renamed = *net::tls::IssueCertificate({.common_name = "9", .key = host.key});
    EXPECT_FALSE(Accepts(9, host, renamed.certificate + judge_.certificate));
  }
  EXPECT_TRUE(Accepts(9, Admit(judge_, 9)));
}

}  // namespace
}  // namespace keel::node_test
