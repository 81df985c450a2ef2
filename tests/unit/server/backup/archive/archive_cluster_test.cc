// Tests the archive with whole simulated nodes whose clocks differ by seconds. A restore must give
// the state that follows from the nodes' own log.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/fs/posix_file_system.h"
#include "server/backup/archive/verify.h"
#include "server/backup/archiver/archive_source.h"
#include "server/backup/archiver/archiver.h"
#include "server/backup/restore/archive_restore.h"
#include "server/backup/store/directory_store.h"
#include "server/node/messages/envelope.h"
#include "tests/support/backup/restored_state.h"
#include "tests/support/backup/sim_archiver.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::server {
namespace {

using node_test::SimCluster;
using node_test::SimMember;
using node_test::World;

constexpr uint64_t kCluster = 9;

// The archiver that runs beside a node while its process lives.
struct Process {
  Process(World* world, SimMember* member, backup::ObjectStore* store)
      : source(&member->node()),
        sim_archiver({.world = world, .clock = &member->clock(), .store = store, .source = &source},
                     {.cluster_id = kCluster,
                      .member = member->id(),
                      .seed = world->prng().Next(),
                      .address = store->address(),
                      .segment_pieces = 3,
                      .base_interval_ms = 4'000,
                      .check_every_ms = 300,
                      .garbage_kept_ms = 500}) {}

  NodeArchiveSource source;
  node_test::SimArchiver sim_archiver;
};

struct Moment {
  uint64_t time_ms = 0;
  Revision revision;
  std::map<std::string, std::string> keys;
};

class ArchiveClusterTest : public testing::Test {
 protected:
  ArchiveClusterTest() : root_(Scratch()) {
    std::filesystem::remove_all(root_);
    std::filesystem::create_directories(root_);
  }
  ~ArchiveClusterTest() override { std::filesystem::remove_all(root_); }

  // Returns a directory in memory if possible, because the test restores fifty times and deletes
  // the results.
  static std::string Scratch() {
    const std::filesystem::path memory("/dev/shm");
    const std::string parent =
        std::filesystem::is_directory(memory) ? memory.string() + "/" : testing::TempDir();
    return parent + "keel_archive_cluster_test_" + std::to_string(getpid()) +
           testing::UnitTest::GetInstance()->current_test_info()->name();
  }

  void Begin(const node::NodeOptions& options) {
    cluster_ = std::make_unique<SimCluster>(SimCluster::Options{.seed = 11, .node = options});
    for (size_t i = 0; i < cluster_->size(); ++i) {
      cluster_->at(i).clock().SetWallAheadUs(i * 5'000'000);
      processes_.push_back(MakeProcess(i));
    }
    ASSERT_TRUE(cluster_->RunUntilSettled());
  }
  std::unique_ptr<Process> MakeProcess(size_t i) {
    return std::make_unique<Process>(&cluster_->world(), &cluster_->at(i), &store_);
  }
  void Kill(size_t i) {
    cluster_->at(i).Kill();
    processes_[i].reset();
  }
  void Restart(size_t i) {
    ASSERT_TRUE(cluster_->at(i).Start().ok());
    processes_[i] = MakeProcess(i);
  }
  [[nodiscard]] size_t LeaderAt() {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (&cluster_->at(i) == cluster_->Leader()) return i;
    }
    return cluster_->size();
  }

  // Writes once every ten milliseconds, to the current leader.
  void WriteFor(uint64_t duration_ms, size_t value_bytes = 10) {
    for (uint64_t passed = 0; passed < duration_ms; passed += 10) {
      if (SimMember* leader = cluster_->Leader(); leader != nullptr) {
        const std::string key = "k" + std::to_string(prng_.Below(20));
        kv::Operation operation = kv::DeleteRangeOp{.keys = {.begin = key, .end = {}}};
        if (!prng_.OneIn(4)) {
          operation = kv::PutOp{.key = key,
                                .value = std::to_string(++number_) + std::string(value_bytes, 'x')};
        }
        leader->node().Propose({.command = Payload::Of(kv::EncodeCommand({.operation = operation})),
                                .done = [](const node::ProposalOutcome&) {}});
      }
      cluster_->world().RunFor(10'000);
    }
  }
  void Settle() {
    ASSERT_TRUE(cluster_->RunUntilSettled());
    ASSERT_TRUE(cluster_->RunUntilEqual());
    const size_t leader = LeaderAt();
    ASSERT_TRUE(cluster_->world().RunUntil(
        [&] {
          const ArchiveCounts counts = processes_[leader]->sim_archiver.archiver.counts();
          return counts.leader.is_active && counts.exposure_ms == 0;
        },
        20'000'000));
  }

  // Applies the leader's log to a new store, and returns the state after each entry.
  std::vector<Moment> Model() {
    std::vector<raft::Entry> entries;
    bool has_read = false;
    node::Node& node = cluster_->Leader()->node();
    node.ReadLog({.first = Index(1), .size_bytes_max = size_t{64} << 20},
                 [&](std::vector<raft::Entry> read) {
                   entries = std::move(read);
                   has_read = true;
                 });
    KEEL_CHECK(cluster_->world().RunUntil([&] { return has_read; }, 1'000'000));
    KEEL_CHECK(entries.back().index == node.status().applied)
        << "ReadLog did not return the whole log";
    kv::StoreWorld store;
    std::vector<Moment> moments;
    for (const raft::Entry& entry : entries) {
      const auto envelope = node::DecodeEnvelope(entry.payload.view());
      if (entry.kind != raft::EntryKind::kCommand || !envelope.has_value()) continue;
      store.term = entry.term;
      store.now_ms = envelope->stamped_ms;
      store.ApplyBytes(std::string(envelope->command));
      const kv::StoreState& state = store.store().state();
      Moment moment{.time_ms = state.clock.time_ms, .revision = state.revision};
      const auto all = store.store().view()->Range({.keys = kv::PrefixRange("")});
      for (const kv::KeyValue& one : all->kvs) moment.keys[one.key] = one.value;
      moments.push_back(std::move(moment));
    }
    return moments;
  }

  Result<std::map<std::string, std::string>> RestoreTo(const restore::Target& target) {
    KEEL_ASSIGN_OR_RETURN(const backup::Archive archive, backup::OpenArchive(&store_, {}));
    KEEL_ASSIGN_OR_RETURN(
        const restore::RestoredState state,
        restore::RestoreAndRead(
            archive, target,
            {.files = &files_, .clock = &cluster_->at(0).clock(), .data_dir = root_ + "/point"}));
    std::map<std::string, std::string> keys;
    for (const kv::KeyValue& one : state.kvs) keys[one.key] = one.value;
    return keys;
  }
  backup::Catalogue Verified() {
    const backup::Archive archive = backup::OpenArchive(&store_, {}).value();
    EXPECT_THAT(backup::VerifyArchive(archive)->problems, testing::IsEmpty());
    return archive.catalogue();
  }

  const std::string root_;
  PosixFileSystem files_;
  backup::DirectoryStore store_{{.files = &files_, .directory = root_}};
  Prng prng_{3};
  std::unique_ptr<SimCluster> cluster_;
  std::vector<std::unique_ptr<Process>> processes_;
  uint64_t number_ = 0;
};

TEST_F(ArchiveClusterTest, RestoresAnyMomentAlthoughLeadersDieAndClocksDiffer) {
  node::NodeOptions options = SimCluster::SmallOptions();
  options.log_kept_bytes_min = uint64_t{16} << 20;  // the model needs the whole log
  options.log_kept_bytes_max = uint64_t{16} << 20;
  options.archive_hold_bytes_max = uint64_t{16} << 20;
  Begin(options);
  for (int round = 0; round < 8; ++round) {
    WriteFor(1'000);
    const size_t leader = LeaderAt();
    if (leader == cluster_->size()) continue;
    Kill(leader);
    WriteFor(700);
    Restart(leader);
  }
  WriteFor(500);
  Settle();
  const backup::Catalogue catalogue = Verified();
  EXPECT_THAT(catalogue.Gaps(), testing::IsEmpty());
  EXPECT_GE(catalogue.bases.size(), 2u);

  const std::vector<Moment> model = Model();
  ASSERT_GT(model.size(), 500u);
  for (int i = 0; i < 16 && !HasFailure(); ++i) {
    const Moment& wanted = model[60 + prng_.Below(model.size() - 70)];
    restore::Target target{.kind = restore::Target::Kind::kRevision, .revision = wanted.revision};
    if (i % 2 == 0) {
      target = {.kind = restore::Target::Kind::kTime,
                .time_ms = wanted.time_ms + prng_.Below(3) - 1};
      if (target.time_ms > model.back().time_ms) --target.time_ms;
    }
    const Moment* expected = nullptr;
    for (const Moment& moment : model) {
      const bool is_within =
          i % 2 == 0 ? moment.time_ms <= target.time_ms : moment.revision <= target.revision;
      if (is_within) expected = &moment;
    }
    const auto keys = RestoreTo(target);
    ASSERT_TRUE(keys.ok()) << keys.status();
    EXPECT_EQ(*keys, expected->keys) << "revision " << expected->revision.value();
  }
}

TEST_F(ArchiveClusterTest, EveryMemberKeepsItsLogForTheArchiveUpToALimit) {
  node::NodeOptions options = SimCluster::SmallOptions();
  options.archive_hold_bytes_max = 400 << 10;
  Begin(options);
  WriteFor(2'000);
  Settle();
  const Index archived = processes_[LeaderAt()]->sim_archiver.archiver.counts().leader.shipped;
  for (auto& process : processes_) process->sim_archiver.ship.SetStalled(true);
  // This is more than members keep without an archive, but less than the limit.
  WriteFor(1'500, 1'000);
  cluster_->world().RunFor(1'000'000);
  for (size_t i = 0; i < cluster_->size(); ++i) {
    EXPECT_LE(cluster_->at(i).node().status().log_base, archived) << "member " << i;
  }
  WriteFor(8'000, 1'000);
  cluster_->world().RunFor(1'000'000);
  for (size_t i = 0; i < cluster_->size(); ++i) {
    EXPECT_GT(cluster_->at(i).node().status().log_base, archived) << "member " << i;
  }
  for (auto& process : processes_) process->sim_archiver.ship.SetStalled(false);
  WriteFor(2'000);
  Settle();
  EXPECT_EQ(processes_[LeaderAt()]->sim_archiver.archiver.counts().gaps, 1u);
  EXPECT_EQ(Verified().Gaps().size(), 1u);
  EXPECT_TRUE(RestoreTo({}).ok());
}

}  // namespace
}  // namespace keel::server
