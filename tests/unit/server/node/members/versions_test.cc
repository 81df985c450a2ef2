// Tests of the cluster version, with members of two Keel versions.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

using ::testing::HasSubstr;

class Versions : public ::testing::Test {
 protected:
  static constexpr uint8_t kNext = node::kClusterVersionMax + 1;
  const node::ProgramVersion old_program_{.name = "1.0.0"};
  const node::ProgramVersion new_program_{.name = "1.1.0", .version_max = kNext};

  void SetUp() override { ASSERT_TRUE(cluster_.RunUntilEqual()); }

  Status Restart(SimMember& member, const node::ProgramVersion& program_version) {
    if (member.IsUp()) KEEL_RETURN_IF_ERROR(member.StopCleanly());
    member.SetProgramVersion(program_version);
    return member.Start();
  }
  void InstallEverywhere(const node::ProgramVersion& program_version) {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      ASSERT_TRUE(Restart(cluster_.at(i), program_version).ok());
      ASSERT_TRUE(cluster_.RunUntilEqual());
    }
    cluster_.world().RunFor(100'000);  // the leader hears from all members
  }
  SimMember& Follower() { return cluster_.at(cluster_.Leader() == &cluster_.at(0) ? 1 : 0); }

  // These return "applied", or the reason for the refusal.
  std::string Upgrade(SimMember& at, uint32_t version = kNext) {
    at.node().ChangeMembers({.version = version}, Done());
    return Await();
  }
  std::string Propose(SimMember& at, std::string command) {
    at.node().Propose({.command = Payload::Of(std::move(command)), .done = Done()});
    return Await();
  }
  static std::string Put(uint8_t version, size_t size_bytes = 1) {
    return kv::EncodeCommand(
        {.operation = kv::PutOp{.key = "k", .value = std::string(size_bytes, 'v')},
         .version = version});
  }
  static uint32_t VersionAt(SimMember& member) {
    return member.node().status().membership->version().number;
  }
  void ExpectStop(SimMember& member) {
    ASSERT_TRUE(cluster_.world().RunUntil([&] { return !member.failure().ok(); }, 20'000'000));
    EXPECT_THAT(std::string(member.failure().message()), HasSubstr("install Keel 1.1.0 or later"));
    member.KillProcess();
  }

  SimCluster cluster_{{.seed = 5}};

 private:
  node::ProposalDone Done() {
    outcome_.clear();
    return [this](const node::ProposalOutcome& outcome) {
      outcome_ = std::holds_alternative<node::Applied>(outcome) ? "applied" : "unknown";
      const auto* dropped = std::get_if<node::Dropped>(&outcome);
      if (dropped == nullptr) return;
      outcome_ = dropped->config == raft::ConfigRefusal::kNone ? node::ToString(dropped->reason)
                                                               : raft::ToString(dropped->config);
    };
  }
  std::string Await() {
    (void)cluster_.world().RunUntil([&] { return !outcome_.empty(); }, 20'000'000);
    return outcome_;
  }

  std::string outcome_;
};

constexpr char kTooEarly[] = "needs a later cluster version";
constexpr char kUnsupported[] = "not all members support the cluster version";

TEST_F(Versions, AnOldLeaderRefusesANewCommandThatIsForwarded) {
  SimMember& upgraded = Follower();
  ASSERT_TRUE(Restart(upgraded, new_program_).ok());
  ASSERT_TRUE(cluster_.RunUntilEqual());
  EXPECT_EQ(Propose(upgraded, Put(kNext)), kTooEarly);
  EXPECT_EQ(Upgrade(upgraded), kUnsupported);
  EXPECT_EQ(Propose(upgraded, Put(1)), "applied");
}

TEST_F(Versions, MembersCanGoBackUntilTheOperatorUpgrades) {
  InstallEverywhere(new_program_);
  EXPECT_EQ(Propose(*cluster_.Leader(), Put(kNext)), kTooEarly);
  EXPECT_EQ(Propose(Follower(), Put(kNext)), kTooEarly);
  EXPECT_EQ(Propose(Follower(), Put(1)), "applied");
  InstallEverywhere(old_program_);
  EXPECT_EQ(Propose(Follower(), Put(1)), "applied");
  EXPECT_EQ(VersionAt(Follower()), node::kClusterVersionMax);
}

TEST_F(Versions, AnUpgradeNeedsEveryMemberRunningTheNewProgram) {
  InstallEverywhere(new_program_);
  SimMember& member = Follower();
  EXPECT_EQ(Upgrade(member, kNext + 1), kUnsupported);
  member.KillProcess();
  cluster_.world().RunFor(20'000);
  EXPECT_EQ(Upgrade(*cluster_.Leader()), kUnsupported);
  ASSERT_TRUE(Restart(member, old_program_).ok());
  cluster_.world().RunFor(1'000'000);
  EXPECT_EQ(Upgrade(*cluster_.Leader()), kUnsupported);
  InstallEverywhere(new_program_);
  EXPECT_EQ(Upgrade(Follower()), "applied");
  EXPECT_EQ(Propose(Follower(), Put(kNext)), "applied");
  EXPECT_EQ(Upgrade(Follower(), 1), "applied");
  EXPECT_EQ(VersionAt(*cluster_.Leader()), kNext) << "the version never falls";
}

TEST_F(Versions, AnOldProgramDoesNotStartAfterTheUpgrade) {
  InstallEverywhere(new_program_);
  ASSERT_EQ(Upgrade(Follower()), "applied");
  ASSERT_TRUE(cluster_.RunUntilEqual());
  SimMember& member = Follower();
  EXPECT_THAT(Restart(member, old_program_).ToString(), HasSubstr("install Keel 1.1.0 or later"));
  ASSERT_TRUE(Restart(member, new_program_).ok());
  EXPECT_TRUE(cluster_.RunUntilEqual());
}

TEST_F(Versions, AnOldProgramStopsAtTheUpgradeInTheLogOrInASnapshot) {
  InstallEverywhere(new_program_);
  SimMember& member = Follower();
  ASSERT_EQ(Upgrade(member), "applied");
  for (const int puts : {0, 200}) {
    if (member.IsUp()) member.KillProcess();
    ASSERT_TRUE(member.LoseState().ok());
    for (int i = 0; i < puts; ++i) ASSERT_EQ(Propose(*cluster_.Leader(), Put(1, 1'000)), "applied");
    cluster_.world().RunFor(1'000'000);
    ASSERT_TRUE(Restart(member, old_program_).ok());
    ExpectStop(member);
  }
  ASSERT_TRUE(Restart(member, new_program_).ok());
  EXPECT_TRUE(cluster_.RunUntilEqual());
}

TEST_F(Versions, ANewClusterFromOneSurvivorKeepsTheVersion) {
  InstallEverywhere(new_program_);
  ASSERT_EQ(Upgrade(Follower()), "applied");
  ASSERT_TRUE(cluster_.RunUntilEqual());
  for (size_t i = 0; i < cluster_.size(); ++i) cluster_.at(i).KillProcess();
  SimMember& survivor = cluster_.at(0);
  survivor.SetForcesNewCluster(true);
  ASSERT_TRUE(survivor.Start().ok());
  EXPECT_EQ(Propose(survivor, Put(kNext)), "applied");
  cluster_.world().RunFor(100'000);
  EXPECT_EQ(VersionAt(survivor), kNext);
}

// Every member would stop at such an entry, and again at each start.
TEST_F(Versions, ACommandThatCannotBeDecodedNeverReachesTheLog) {
  const Index last = cluster_.Leader()->node().status().last;
  EXPECT_EQ(Propose(*cluster_.Leader(), Put(1) + "x"), "malformed");
  EXPECT_EQ(Propose(Follower(), "\x01\x01"), "malformed");
  EXPECT_EQ(Propose(Follower(), ""), "malformed");
  EXPECT_EQ(cluster_.Leader()->node().status().last, last);
}

}  // namespace
}  // namespace keel::node_test
