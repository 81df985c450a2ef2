// Tests of members with a flipped bit in a record of their log.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <variant>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

class DamagedLog : public ::testing::Test {
 protected:
  // The state is durable up to the key "applied". A power failure then leaves "recent" and "last"
  // only in the logs.
  void WriteAndLosePower(size_t members) {
    cluster_ = std::make_unique<SimCluster>(
        SimCluster::Options{.seed = 5, .members = members, .level_engine = true});
    ASSERT_TRUE(cluster_->RunUntilSettled());
    bool has_changed = false;
    cluster_->Leader()->node().ChangeMembers(
        {.members = {{.id = cluster_->at(0).id(), .name = "renamed"}}},
        [&](const node::ProposalOutcome&) { has_changed = true; });
    ASSERT_TRUE(cluster_->world().RunUntil([&] { return has_changed; }, 5'000'000));
    ASSERT_TRUE(Put("old") && Put("applied"));
    cluster_->world().RunFor(5'000'000);
    for (size_t i = 0; i < members; ++i) cluster_->at(i).SetApplyStalled(true);
    for (const char* key : {"recent", "last"}) {
      cluster_->Leader()->node().Propose(
          {.command = Payload::Of(CommandOf(key)), .done = [](const node::ProposalOutcome&) {}});
      cluster_->world().RunFor(50'000);
    }
    KillAll();
  }
  void KillAll() {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      cluster_->at(i).KillWith({.mode = simfs::LossMode::kEverything});
    }
  }
  static std::string CommandOf(const std::string& key) {
    return kv::EncodeCommand({.operation = kv::PutOp{.key = key, .value = "<" + key + ">"}});
  }
  bool Put(const std::string& key) {
    bool is_applied = false;
    cluster_->Leader()->node().Propose(
        {.command = Payload::Of(CommandOf(key)), .done = [&](const node::ProposalOutcome& outcome) {
           is_applied = std::holds_alternative<node::Applied>(outcome);
         }});
    return cluster_->world().RunUntil([&] { return is_applied; }, 5'000'000);
  }
  void Flip(size_t member, const std::string& key) {
    simfs::SimulatedFileSystem& files = cluster_->at(member).files();
    for (const auto& [path, bytes] : files.ImageNow().files) {
      const size_t at = bytes->find("<" + key + ">");
      if (!path.ends_with(".wal") || at == std::string::npos) continue;
      ASSERT_TRUE(files.FlipBit(path, 8 * at).ok());
      return;
    }
    FAIL() << "the log does not have " << key;
  }
  void ExpectAllKeys() {
    ASSERT_TRUE(cluster_->RunUntilEqual());
    for (size_t i = 0; i < cluster_->size(); ++i) {
      node::Node& node = cluster_->at(i).node();
      EXPECT_EQ(node.view()->revision(), Revision(5)) << "member " << i;
      EXPECT_EQ(node.status().membership->Find(cluster_->at(0).id())->name, "renamed");
    }
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(DamagedLog, AnAppliedRecordStopsNoMemberAndCostsNoLaterWrite) {
  for (const size_t members : {1, 3}) {
    for (const char* key : {"old", "applied"}) {
      ASSERT_NO_FATAL_FAILURE(WriteAndLosePower(members));
      for (size_t i = 0; i < members; ++i) Flip(i, key);
      cluster_->StartAll();
      KillAll();
      cluster_->StartAll();
      ExpectAllKeys();
    }
  }
}

TEST_F(DamagedLog, ACrashDuringTheStartLosesNothing) {
  for (int crash_at = 0;; ++crash_at) {
    ASSERT_NO_FATAL_FAILURE(WriteAndLosePower(1));
    Flip(0, "old");
    SimMember& member = cluster_->at(0);
    int changes = 0;
    member.files().SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
      if (!simfs::ChangesDisk(operation.kind) || changes++ < crash_at) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = Internal("the power has failed")};
    });
    const bool has_started = member.Start().ok();
    member.files().SetHook(nullptr);
    member.KillWith(member.AnyLossNow());
    ASSERT_TRUE(member.Start().ok()) << "crash " << crash_at;
    ASSERT_NO_FATAL_FAILURE(ExpectAllKeys()) << "crash " << crash_at;
    if (has_started) break;
  }
}

TEST_F(DamagedLog, MembersThatHaveLostAnEntryElectNoLeader) {
  ASSERT_NO_FATAL_FAILURE(WriteAndLosePower(3));
  Flip(0, "recent");
  Flip(1, "recent");
  cluster_->StartAll();
  EXPECT_FALSE(cluster_->RunUntilSettled());
  EXPECT_EQ(cluster_->at(0).node().core().health(), raft::Health::kDamaged);
}

TEST_F(DamagedLog, TheOnlyMemberRefusesToForceANewClusterAfterALoss) {
  ASSERT_NO_FATAL_FAILURE(WriteAndLosePower(1));
  Flip(0, "recent");
  cluster_->at(0).SetForcesNewCluster(true);
  EXPECT_THAT(cluster_->at(0).Start().message(), ::testing::HasSubstr("--accept-damage"));
}

}  // namespace
}  // namespace keel::node_test
