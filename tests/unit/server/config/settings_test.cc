// The settings of the cluster: their rules in the store, and members that do not know them yet.
#include "kv/index/settings.h"

#include <gflags/gflags.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>

#include "kv/snapshot/snapshot_installer.h"
#include "server/backup/archiver/archive_source.h"
#include "server/storage/auto_compaction.h"
#include "server/storage/quota.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::server {
namespace {

using kv::Setting;

kv::SettingsOp SetTo(Setting id, const std::string& text) {
  return {{{id, kv::SettingAction::kSet, text}}};
}

TEST(Settings, HaveTheNamesAndDefaultsOfTheFlags) {
  for (const kv::SettingInfo& info : kv::kSettings) {
    if (info.id == Setting::kEncryptionAtRest) {
      EXPECT_EQ(info.default_text, "false");
      continue;
    }
    if (info.rule == kv::FlagRule::kNone) {
      const std::map<Setting, uint64_t> defaults = {
          {Setting::kMaxKeptHistoryBytes, kv::kKeptHistoryBytesDefault},
          {Setting::kMaxSessionBytes, kv::SessionLimits().table_bytes_max},
          {Setting::kMaxLeases, kv::kLeasesMaxDefault}};
      EXPECT_EQ(info.default_text, std::to_string(defaults.at(info.id)));
      continue;
    }
    std::string name(info.name);
    std::ranges::replace(name, '-', '_');
    EXPECT_EQ(gflags::GetCommandLineFlagInfoOrDie(name.c_str()).default_value,
              info.id == Setting::kArchiveInterval ? "" : info.default_text);
  }
}

TEST(Settings, LimitTheSessionsAlsoAfterARestart) {
  kv::StoreWorld world;
  world.Apply(SetTo(Setting::kMaxSessionBytes, "256"));
  EXPECT_EQ(world.Apply(kv::SessionOpenOp{kv::SessionId(1)}).error, kv::KvError::kNone);
  EXPECT_EQ(world.Apply(kv::SessionOpenOp{kv::SessionId(2)}).error, kv::KvError::kTooManySessions);
  world.Restart();
  EXPECT_EQ(world.Apply(kv::SessionOpenOp{kv::SessionId(2)}).error, kv::KvError::kTooManySessions);
  world.Apply(SetTo(Setting::kMaxSessionBytes, "1MiB"));
  EXPECT_EQ(world.Apply(kv::SessionOpenOp{kv::SessionId(2)}).error, kv::KvError::kNone);
}

TEST(Settings, ANewArchiveFixesItsRetention) {
  kv::StoreWorld world;
  world.Apply(SetTo(Setting::kArchive, "/a"));
  world.Restart();
  world.Apply(kv::SettingsOp{{{Setting::kArchiveRetention, kv::SettingAction::kSetFirst, "1s"}}});
  EXPECT_EQ(world.Apply(SetTo(Setting::kArchiveRetention, "soon")).error, kv::KvError::kBadCommand);
  EXPECT_EQ(world.store().view()->settings().TextOr(Setting::kArchiveRetention, ""), "168h");
}

TEST(Settings, ChangeOnAStandbyAndUnderAlarmsAndFences) {
  for (const kv::Operation& obstacle :
       {kv::Operation(
            kv::EncodeUpdate(
                {.source_id = 1, .after = Revision(1), .through = Revision(1), .is_loading = true},
                1'000)
                .front()),
        kv::Operation(kv::AlarmOp{.raise = true, .kind = kv::AlarmKind::kNoSpace}),
        kv::Operation(kv::AlarmOp{.raise = true, .kind = kv::AlarmKind::kCorrupt}),
        kv::Operation(kv::FenceOp{.fence = kv::Fence::kWrites, .target_id = 2})}) {
    kv::StoreWorld world;
    world.Apply(obstacle);
    ASSERT_NE(world.Put("a", "1").error, kv::KvError::kNone);
    EXPECT_EQ(world.Apply(SetTo(Setting::kQuotaBytes, "2MiB")).revision, Revision(1));
    EXPECT_EQ(world.store().view()->settings().NumberOr(Setting::kQuotaBytes, 0), 2u << 20);
  }
}

TEST(Settings, ARestoreKeepsNoAddress) {
  kv::StoreWorld world;
  world.Apply(SetTo(Setting::kArchive, "/a"));
  world.Apply(SetTo(Setting::kArchiveProbe, "1 /b"));
  ASSERT_TRUE(kv::MakeRestored(&world.engine(), {.applied = world.store().state().applied}).ok());
  world.Restart();
  EXPECT_EQ(world.store().view()->settings().Find(Setting::kArchive), nullptr);
  EXPECT_EQ(world.store().view()->settings().Find(Setting::kArchiveProbe), nullptr);
}

// One follower has stopped applying its log.
class StaleSettingsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    for (int i = 0; i < 5; ++i) Commit(kv::PutOp{.key = "k", .value = "v"});
    ASSERT_TRUE(cluster_.RunUntilEqual());
    stale_ = &cluster_.at(cluster_.Leader() == &cluster_.at(0) ? 1 : 0);
  }
  void Commit(kv::Operation operation) {
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
         .done = [](const node::ProposalOutcome&) {}});
    cluster_.world().RunFor(200'000);
  }
  void LeadWithout(const kv::SettingsOp& op) {
    stale_->SetApplyStalled(true);
    Commit(op);
    cluster_.Leader()->node().TransferLeadership(stale_->id(), [](raft::TransferOutcome) {});
    ASSERT_TRUE(cluster_.world().RunUntil([&] { return cluster_.Leader() == stale_; }, 5'000'000));
  }
  void CatchUp() {
    stale_->SetApplyStalled(false);
    cluster_.world().RunFor(2'000'000);
  }

  node_test::SimCluster cluster_{node_test::SimCluster::Options()};
  node_test::SimMember* stale_ = nullptr;
};

TEST_F(StaleSettingsTest, ANewLeaderDoesNotArchiveWithThem) {
  NodeArchiveSource source(&stale_->node());
  LeadWithout(SetTo(Setting::kArchiveRetention, "1000h"));
  EXPECT_FALSE(source.IsOutdated());
  EXPECT_FALSE(source.Poll().is_ready);
  CatchUp();
  EXPECT_TRUE(source.IsOutdated());
  EXPECT_FALSE(source.Poll().is_ready);
  NodeArchiveSource next(&stale_->node());
  EXPECT_TRUE(next.Poll().is_ready);
  EXPECT_EQ(next.WithSettings({}).retention.retention_ms, 3'600'000'000u);
}

TEST_F(StaleSettingsTest, ANewLeaderDoesNotCompactWithThem) {
  node_test::SimExecutor thread(&cluster_.world(), {});
  AutoCompaction compaction(
      {.age_ms = 50}, {.node = &stale_->node(), .clock = &stale_->clock(), .executor = &thread});
  compaction.Start();
  LeadWithout(SetTo(Setting::kCompactionRetention, "0"));
  cluster_.world().RunFor(200'000);
  CatchUp();
  EXPECT_EQ(stale_->node().view()->compacted(), Revision());
  Commit(SetTo(Setting::kCompactionRetention, "2rev"));
  ASSERT_TRUE(cluster_.world().RunUntil(
      [&] { return stale_->node().view()->compacted() == Revision(4); }, 310'000'000));
}

TEST_F(StaleSettingsTest, AnIdleHistoryAgesEvenIfEachTermIsShorterThanAPeriod) {
  node_test::SimExecutor thread(&cluster_.world(), {});
  AutoCompaction compaction(
      {.age_ms = 30'000},
      {.node = &stale_->node(), .clock = &stale_->clock(), .executor = &thread});
  compaction.Start();
  node_test::SimMember* const other = cluster_.Leader();
  const auto hand_over = [&](node_test::SimMember* to) {
    cluster_.Leader()->node().TransferLeadership(to->id(), [](raft::TransferOutcome) {});
    return cluster_.world().RunUntil([&] { return cluster_.Leader() == to; }, 5'000'000);
  };
  int terms = 0;
  for (; stale_->node().view()->compacted() != stale_->node().view()->revision(); ++terms) {
    ASSERT_LT(terms, 40);
    ASSERT_TRUE(hand_over(stale_));
    cluster_.world().RunFor(2'000'000);
    ASSERT_TRUE(hand_over(other));
  }
  EXPECT_GE(terms, 14);
}

TEST_F(StaleSettingsTest, AFollowerDoesNotEnforceAnOldQuota) {
  simfs::SimulatedFileSystem files;
  node_test::SimExecutor thread(&cluster_.world(), {});
  node_test::SimExecutor idle(&cluster_.world(), {});
  idle.SetStalled(true);
  ASSERT_TRUE(files.CreateDirectory("/data").ok());
  files.SetCapacity(uint64_t{1} << 40);
  Quota quota({.node = &stale_->node(),
               .executor = &thread,
               .bulk = &idle,
               .pool = &thread,
               .bytes = 1,
               .files = &files,
               .directories = {"/data"}});
  // The quota gets a measurement, and acts on it only after the change.
  stale_->SetApplyStalled(true);
  quota.Start();
  cluster_.world().RunFor(100'000);
  thread.SetStalled(true);
  CatchUp();
  stale_->SetApplyStalled(true);
  Commit(SetTo(Setting::kQuotaBytes, "1GiB"));
  const Index last = cluster_.Leader()->node().status().last;
  thread.SetStalled(false);
  cluster_.world().RunFor(200'000);
  CatchUp();
  EXPECT_EQ(cluster_.Leader()->node().status().last, last);
}

}  // namespace
}  // namespace keel::server
