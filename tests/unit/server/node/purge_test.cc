// Tests of whole nodes that purge their files while they take writes, and while they crash.
#include "server/node/purge.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/kv/hash_keys.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

// A cluster whose members have deleted keys and values with the word kSecret in all their files.
class PurgeWorld {
 public:
  using Stage = node::PurgeProgress::Stage;
  static constexpr uint64_t kTimeoutUs = 60'000'000;
  static constexpr char kSecret[] = "SECRET";

  explicit PurgeWorld(SimCluster::Options options) : cluster(WithLevelDb(std::move(options))) {
    for (size_t i = 0; i < cluster.size(); ++i) {
      cluster.at(i).SetTune(
          [](node::NodeOptions*, kv::LevelOptions* level) { level->compress = false; });
    }
    cluster.StartAll();
    EXPECT_TRUE(cluster.RunUntilSettled());
    // Segments with small values become spares, and those with large ones value files.
    for (const size_t size_bytes : {1'000, 50}) {
      for (size_t first = 0; first < 300; first += 10) {
        kv::TxnOp txn;
        for (size_t i = first; i < first + 10; ++i) {
          const std::string number = std::to_string(i);
          txn.success.emplace_back(kv::PutOp{.key = "a/" + number + kSecret,
                                             .value = kSecret + std::string(size_bytes, 's')});
          txn.success.emplace_back(
              kv::PutOp{.key = "b/" + number, .value = std::string(size_bytes, 'b')});
        }
        Apply(std::move(txn));
      }
    }
    Apply(kv::SessionOpenOp{kv::SessionId(7)});
    Apply(kv::DeleteRangeOp{.keys = {"a/", "a0"}, .prev_kv = true},
          {.session = kv::SessionId(7), .sequence = 1, .note = kSecret});
    index = Apply(kv::PurgeOp{Apply(kv::NewRevisionOp()).outcome.revision}).index;
    EXPECT_TRUE(cluster.RunUntilEqual());
  }

  node::Applied Apply(kv::Operation operation, kv::Origin origin = {}) {
    std::optional<node::ProposalOutcome> outcome;
    cluster.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({std::move(origin), std::move(operation)})),
         .done = [&](node::ProposalOutcome ended) { outcome = std::move(ended); }});
    EXPECT_TRUE(cluster.world().RunUntil([&] { return outcome.has_value(); }, kTimeoutUs));
    return std::get<node::Applied>(outcome.value());
  }

  // Sends a write and a request for the purge, and lets a few milliseconds pass.
  void Step(SimMember& member) {
    if (SimMember* const leader = cluster.Leader()) {
      const std::string key = "c/" + std::to_string(++writes_);
      const kv::PutOp put{.key = key, .value = std::string(writes_ % 2 * 300, 'c')};
      leader->node().Propose({.command = Payload::Of(kv::EncodeCommand({.operation = put})),
                              .done = [this, key](const node::ProposalOutcome& outcome) {
                                if (std::holds_alternative<node::Applied>(outcome))
                                  acknowledged_.push_back(key);
                              }});
    }
    member.node().RequestPurge(index,
                               [this](node::PurgeProgress now) { progress = std::move(now); });
    cluster.world().RunFor(3'000);
  }
  [[nodiscard]] bool PurgeUntil(SimMember& member, Stage stage, int steps_max = 5'000) {
    progress = {};
    for (int i = 0; i < steps_max && progress.stage < stage; ++i) Step(member);
    return progress.stage == stage;
  }

  // Returns the endings of the names of the files that have the secret.
  static std::set<std::string> FindSecret(SimMember& member) {
    std::set<std::string> kinds;
    for (const auto& [path, bytes] : member.files().ImageNow().files) {
      if (bytes->find(kSecret) == std::string::npos) continue;
      kinds.insert(path.find("spare") != std::string::npos ? "spare"
                                                           : path.substr(path.rfind('.') + 1));
    }
    return kinds;
  }

  void ExpectAllWrites() {
    ASSERT_TRUE(cluster.RunUntilEqual());
    for (size_t i = 0; i < cluster.size(); ++i) {
      EXPECT_EQ(cluster.at(i).failure(), Status());
      const auto view = cluster.at(i).node().view();
      const auto first = cluster.at(0).node().view();
      EXPECT_EQ(view->chain_hash(), first->chain_hash());
      EXPECT_EQ(kv::HashKeys(*view, {}).value().hash, kv::HashKeys(*first, {}).value().hash);
      EXPECT_EQ(view->Get("b/299", view->revision()).value().value().value, std::string(50, 'b'));
      for (const std::string& key : acknowledged_)
        ASSERT_TRUE(view->Get(key, view->revision()).value().has_value()) << key;
    }
  }
  SimMember& Follower() { return cluster.at(cluster.Leader() == &cluster.at(0) ? 1 : 0); }

  Index index;
  node::PurgeProgress progress;

 private:
  static SimCluster::Options WithLevelDb(SimCluster::Options options) {
    options.starts = false;
    options.level_engine = true;
    return options;
  }

  size_t writes_ = 0;
  std::vector<std::string> acknowledged_;

 public:
  SimCluster cluster;  // its callbacks use the fields above
};

using PurgeStage = PurgeWorld::Stage;

TEST(Purge, NoFileKeepsDeletedDataAndNoWriteIsLost) {
  PurgeWorld world({});
  const Term term = world.cluster.Leader()->node().term();
  for (size_t i = 0; i < world.cluster.size(); ++i) {
    SimMember& member = world.cluster.at(i);
    EXPECT_GE(PurgeWorld::FindSecret(member).size(), 3u);
    ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone)) << world.progress.failure;
    EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
  }
  world.ExpectAllWrites();
  EXPECT_EQ(world.cluster.Leader()->node().term(), term);
}

// The only member has no peer that could hide a loss.
TEST(Purge, APowerFailureAtAnyMomentLosesNothingAndThePurgeBeginsAgain) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    PurgeWorld world({.seed = seed, .members = 1});
    SimMember& member = world.cluster.at(0);
    // Half of the seeds aim at the change of the stores, which follows the last chunk.
    if (seed % 2 == 0) {
      while (world.progress.copied_bytes < 20'000) world.Step(member);
    }
    for (uint64_t i = 0; i < (seed % 2 == 0 ? seed / 2 : 2 * seed); ++i) world.Step(member);
    seed % 5 == 0 ? void(member.StopCleanly()) : member.Kill();
    ASSERT_EQ(member.Start(), Status());
    ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone)) << world.progress.failure;
    member.Kill();
    ASSERT_EQ(member.Start(), Status());
    EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
    world.ExpectAllWrites();
  }
}

TEST(Purge, WaitsForAReaderOfTheOldStore) {
  PurgeWorld world({.members = 1});
  SimMember& member = world.cluster.at(0);
  auto view = member.node().view();
  EXPECT_FALSE(world.PurgeUntil(member, PurgeStage::kDone, 500));
  EXPECT_EQ(world.progress.stage, PurgeStage::kAwaitingReaders);
  EXPECT_TRUE(view->Get("b/1", view->revision()).value().has_value());
  view.reset();
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone));
  EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
}

TEST(Purge, KeepsTheLogUntilTheArchiveHasIt) {
  SimCluster::Options options{.members = 1};
  options.node.archive_hold_bytes_max = uint64_t{1} << 30;
  PurgeWorld world(options);
  SimMember& member = world.cluster.at(0);
  EXPECT_FALSE(world.PurgeUntil(member, PurgeStage::kDone, 500));
  EXPECT_EQ(world.progress.stage, PurgeStage::kAwaitingArchive);
  EXPECT_EQ(member.node().status().log_base, Index());
  EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>{"wal"});
  world.Apply(kv::ArchiveRecord{.serial = 1, .through = member.node().status().applied});
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone));
  EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
}

TEST(Purge, GivesWayToAFullDiskAndCanBeRepeated) {
  PurgeWorld world({.members = 1});
  SimMember& member = world.cluster.at(0);
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kCopying));
  member.node().ReportDisk({.available_bytes = 1 << 30, .reserve_bytes = 1 << 30});
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kFailed));
  EXPECT_EQ(world.progress.failure.code(), Code::kResourceExhausted);
  member.node().ReportDisk({});
  world.index = world.Apply(kv::PurgeOp()).index;
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone));
  EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
  world.ExpectAllWrites();
}

TEST(Purge, ASnapshotThatArrivesDuringTheCopyIsInstalledAfterIt) {
  SimCluster::Options options;
  options.node.snapshot_bytes_per_s = 10'000;
  options.node.snapshot_give_up_ms = 60'000;
  PurgeWorld world(options);
  SimMember& member = world.Follower();
  node::Node& leader = world.cluster.Leader()->node();
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kCopying));
  for (size_t i = 0; i < world.cluster.size(); ++i)
    world.cluster.network().Cut(member.id(), world.cluster.at(i).id());
  const Index last = member.node().status().last;
  while (leader.status().log_base <= last + 200)
    world.Apply(kv::PutOp{.key = "d", .value = std::string(200, 'd')});
  world.Apply(kv::CompactOp{leader.view()->revision()});
  world.cluster.network().ReconnectAll();
  ASSERT_TRUE(world.cluster.world().RunUntil(
      [&] { return leader.sender().counts().contains(member.id()); }, PurgeWorld::kTimeoutUs));
  world.Step(member);
  ASSERT_EQ(world.progress.stage, PurgeStage::kCopying);
  world.ExpectAllWrites();
  ASSERT_TRUE(world.PurgeUntil(member, PurgeStage::kDone)) << world.progress.failure;
  EXPECT_EQ(PurgeWorld::FindSecret(member), std::set<std::string>());
}

}  // namespace
}  // namespace keel::node_test
