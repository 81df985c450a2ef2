#include "server/backup/restore/restore.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "base/fs/posix_file_system.h"
#include "kv/engine/level_engine.h"
#include "kv/index/settings.h"
#include "kv/snapshot/store_directory.h"
#include "server/backup/restore/initial_cluster.h"
#include "server/backup/restore/parts.h"
#include "server/node/members/membership.h"
#include "server/node/storage/member_files.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::restore {
namespace {

using testing::HasSubstr;

class FixedRestoreClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return 1; }
  [[nodiscard]] uint64_t WallUs() const override { return 1'000'000; }
};

class RestoreTest : public testing::Test {
 protected:
  RestoreTest() {
    std::filesystem::remove_all(root_);
    std::filesystem::create_directories(root_);
    backup::FillStore(&world_);
    Save();
  }
  ~RestoreTest() override { std::filesystem::remove_all(root_); }

  void Save() {
    auto writer = backup::CreateSnapshot(&files_, snapshot_);
    ASSERT_TRUE(writer.ok()) << writer.status();
    for (const std::string& chunk : backup::ChunksOf(world_.store().view())) {
      ASSERT_TRUE((*writer)->AddChunk(chunk).ok());
    }
    ASSERT_TRUE((*writer)->Complete().ok());
  }
  [[nodiscard]] RestoreOptions Options(const std::string& name) {
    return {.files = &files_,
            .clock = &clock_,
            .snapshot = snapshot_,
            .name = name,
            .data_dir = root_ + "/" + name,
            .initial_cluster = "a=http://h:1,b=http://h:2,c=http://h:3",
            .token = "new"};
  }
  [[nodiscard]] size_t FilesInRoot() const {
    size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator(root_)) {
      count += entry.exists() ? 1 : 0;
    }
    return count;
  }

  const std::string root_ = testing::TempDir() + "keel_restore_test_" + std::to_string(::getpid());
  const std::string snapshot_ = root_ + "/saved.keel";
  PosixFileSystem files_;
  FixedRestoreClock clock_;
  kv::StoreWorld world_;
};

TEST_F(RestoreTest, AllRestoredDirectoriesBelongToOneNewCluster) {
  std::optional<Restored> first;
  for (const std::string name : {"a", "b", "c"}) {
    const auto restored = Restore(Options(name));
    ASSERT_TRUE(restored.ok()) << restored.status();
    auto opened = node::MemberFiles::Open(
        &files_, {.directory = root_ + "/" + name, .cluster_token = "new", .random = 1});
    ASSERT_TRUE(opened.ok()) << opened.status();
    const node::MemberRecord& record = (*opened)->record();
    EXPECT_EQ(record.phase, node::MemberPhase::kMember);
    EXPECT_EQ(record.member.value(), restored->member_id);
    EXPECT_EQ(record.cluster_id, restored->cluster_id);
    EXPECT_EQ((*opened)->vote().term, Term(1));
    const auto members = node::DecodeConfigEntry(record.config);
    ASSERT_TRUE(members.membership.has_value());
    EXPECT_EQ(members.membership->Find(record.member)->name, name);
    EXPECT_EQ(members.config->VoterCount(), 3u);
    if (first.has_value()) {
      EXPECT_EQ(restored->cluster_id, first->cluster_id);
      EXPECT_NE(restored->member_id, first->member_id);
    }
    first = *restored;
  }
  EXPECT_EQ(FilesInRoot(), 4u);
}

TEST_F(RestoreTest, TheRestoredStateHasLaterRevisions) {
  const auto restored = Restore(Options("a"));
  ASSERT_TRUE(restored.ok()) << restored.status();
  const auto directory = kv::StoreDirectory::Open(&files_, root_ + "/a/kv");
  ASSERT_TRUE(directory.ok());
  const auto engine = kv::LevelEngine::Open({.files = &files_, .directory = directory->active()});
  ASSERT_TRUE(engine.ok()) << engine.status();
  const auto store = kv::Store::Open({.engine = engine->get()});
  ASSERT_TRUE(store.ok()) << store.status();
  const kv::StoreState& state = (*store)->state();
  const kv::StoreState& old = world_.store().state();
  EXPECT_EQ(state.revision, old.revision + 1'000'000'000);
  EXPECT_EQ(state.revision, restored->revision);
  EXPECT_EQ(state.compacted, state.revision);
  EXPECT_EQ(state.applied, Index(1)) << "a member that joins later must be sent the state";
  EXPECT_EQ(state.live_keys, old.live_keys);
  const auto now = (*store)->view()->Range({.keys = kv::PrefixRange("k")});
  const auto then = world_.store().view()->Range({.keys = kv::PrefixRange("k")});
  EXPECT_EQ(now->kvs, then->kvs);
}

TEST_F(RestoreTest, DropsEncryptionAtRestOnlyOnRequestAndRefusesBeforeItUnpacks) {
  world_.Apply(kv::SettingsOp{{{kv::Setting::kEncryptionAtRest, kv::SettingAction::kSet, "true"}}});
  Save();
  RestoreOptions options = Options("a");
  bool has_unpacked = false;
  options.on_progress = [&](const RestoreOptions::Progress&) {
    has_unpacked = true;
    return Status();
  };
  EXPECT_EQ(Restore(options).status().code(), Code::kFailedPrecondition);
  EXPECT_FALSE(has_unpacked);
  options.drops_encryption = true;
  ASSERT_TRUE(Restore(options).ok());
  const auto engine = OpenState(options, options.data_dir + "/kv").value();
  EXPECT_FALSE(kv::Settings::Load(engine.get())->has_encryption_at_rest());
}

TEST_F(RestoreTest, KeepsToTheMemoryThatTheMemberHasForItsStore) {
  RestoreOptions options = Options("a");
  options.engine = {
      .deterministic = true, .cache_bytes = size_t{1} << 20, .write_buffer_bytes = size_t{1} << 20};
  const auto engine = OpenState(options, root_ + "/kv");
  ASSERT_TRUE(engine.ok()) << engine.status();
  for (int round = 0; round < 24; ++round) {
    kv::WriteBatch batch;
    for (int key = 0; key < 5'000; ++key)
      batch.Put(std::to_string(round * 5'000 + key), std::string(100, 'v'));
    ASSERT_TRUE((*engine)->Write(batch, Index()).ok());
    ASSERT_TRUE((*engine)->Sync().ok());
    ASSERT_LT((*engine)->MemoryBytes(), uint64_t{5} << 20) << "round " << round;
  }
}

TEST_F(RestoreTest, AnotherTokenOrSnapshotMakesAnotherCluster) {
  const auto one = Restore(Options("a"));
  RestoreOptions options = Options("b");
  options.token = "newer";
  const auto two = Restore(options);
  world_.Put("k0", "changed");
  Save();
  const auto three = Restore(Options("c"));
  ASSERT_TRUE(one.ok() && two.ok() && three.ok());
  EXPECT_NE(one->cluster_id, two->cluster_id);
  EXPECT_NE(one->cluster_id, three->cluster_id);
}

TEST_F(RestoreTest, RefusesADirectoryThatIsNotEmpty) {
  std::filesystem::create_directories(root_ + "/a");
  backup::WriteBytes(&files_, root_ + "/a/precious", "data");
  const auto restored = Restore(Options("a"));
  EXPECT_EQ(restored.status().code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(restored.status().message()), HasSubstr("not empty"));
  EXPECT_EQ(backup::ReadBytes(&files_, root_ + "/a/precious"), "data");
  std::filesystem::remove(root_ + "/a/precious");
  EXPECT_TRUE(Restore(Options("a")).ok()) << "an empty directory may be used";
}

// SnapshotFileTest shows that the reader finds a change of any byte.
TEST_F(RestoreTest, RefusesAFlippedBitAndLeavesNoFiles) {
  const std::string whole = backup::ReadBytes(&files_, snapshot_);
  for (size_t at = 0; at < whole.size(); at += 7) {
    std::string changed = whole;
    changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
    backup::WriteBytes(&files_, snapshot_, changed);
    ASSERT_FALSE(Restore(Options("a")).ok()) << at;
    ASSERT_EQ(FilesInRoot(), 1u) << at;
  }
}

TEST_F(RestoreTest, RefusesATruncatedFile) {
  const std::string whole = backup::ReadBytes(&files_, snapshot_);
  for (const size_t size : {size_t{0}, size_t{100}, whole.size() / 2, whole.size() - 1}) {
    backup::WriteBytes(&files_, snapshot_, std::string_view(whole).substr(0, size));
    EXPECT_FALSE(Restore(Options("a")).ok()) << size;
  }
  EXPECT_EQ(FilesInRoot(), 1u);
}

TEST_F(RestoreTest, ACancelledRestoreLeavesNoFiles) {
  RestoreOptions options = Options("a");
  options.on_progress = [](const RestoreOptions::Progress& at) {
    EXPECT_GT(at.total_bytes, 0u);
    return Cancelled("enough");
  };
  EXPECT_EQ(Restore(options).status().code(), Code::kCancelled);
  EXPECT_EQ(FilesInRoot(), 1u);
}

TEST_F(RestoreTest, RefusesAMemberThatIsNotInTheNewCluster) {
  EXPECT_EQ(Restore(Options("d")).status().code(), Code::kInvalidArgument);
  RestoreOptions options = Options("a");
  options.initial_cluster = "a";
  EXPECT_EQ(Restore(options).status().code(), Code::kInvalidArgument);
}

// Such members have different states, so in one cluster they would answer the same read
// differently.
TEST_F(RestoreTest, OtherOptionsForTheHistoryMakeAnotherCluster) {
  const auto one = Restore(Options("a"));
  RestoreOptions options = Options("b");
  options.bump_revision = 5;
  const auto two = Restore(options);
  options = Options("c");
  options.mark_compacted = false;
  const auto three = Restore(options);
  ASSERT_TRUE(one.ok() && two.ok() && three.ok());
  EXPECT_NE(one->cluster_id, two->cluster_id);
  EXPECT_NE(one->cluster_id, three->cluster_id);
  EXPECT_NE(two->cluster_id, three->cluster_id);
}

TEST_F(RestoreTest, AcceptsATrailingSlashAndASymbolicLink) {
  std::filesystem::create_directories(root_ + "/b");
  std::filesystem::create_directories(root_ + "/elsewhere");
  std::filesystem::create_directory_symlink("elsewhere", root_ + "/c");
  for (const std::string name : {"a", "b", "c"}) {
    RestoreOptions options = Options(name);
    options.data_dir += "/";
    const auto restored = Restore(options);
    ASSERT_TRUE(restored.ok()) << restored.status();
    EXPECT_TRUE(std::filesystem::exists(root_ + "/" + name + "/VERSION")) << name;
  }
  EXPECT_TRUE(std::filesystem::is_symlink(root_ + "/c"));
  EXPECT_EQ(FilesInRoot(), 5u);
}

// The directory is one that an administrator has created for the service, or a mount point. Root
// may write everywhere, so the test runs as another user then.
TEST_F(RestoreTest, AnEmptyDirectoryIsFilledAlthoughItsParentIsReadOnly) {
  constexpr uid_t kNobody = 65534;
  const bool is_root = geteuid() == 0;
  std::filesystem::create_directories(root_ + "/a/lost+found");
  for (const std::string& path : {root_ + "/a", snapshot_}) {
    ASSERT_TRUE(!is_root || chown(path.c_str(), kNobody, kNobody) == 0);
  }
  ASSERT_EQ(chmod(root_.c_str(), 0555), 0);
  ASSERT_TRUE(!is_root || seteuid(kNobody) == 0);
  const auto restored = Restore(Options("a"));
  ASSERT_TRUE(!is_root || seteuid(0) == 0);
  ASSERT_EQ(chmod(root_.c_str(), 0755), 0);
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_TRUE(std::filesystem::exists(root_ + "/a/VERSION"));
  EXPECT_FALSE(std::filesystem::exists(root_ + "/a/restoring"));
}

// Repeats the restore, and cuts the power before its first change of the disk, then before its
// second, and so on.
TEST(RestoreCrash, LeavesAWholeMemberOrADirectoryThatKeeldRefuses) {
  kv::StoreWorld world;
  backup::FillStore(&world);
  FixedRestoreClock clock;
  int unfinished = 0;
  int whole = 0;
  for (int crash_at = 0;; ++crash_at) {
    simfs::SimulatedFileSystem files;
    ASSERT_TRUE(backup::SaveChunks(&files, backup::ChunksOf(world.store().view())).ok());
    ASSERT_TRUE(files.SyncDirectory("/").ok());
    int changes = 0;
    files.SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
      if (!simfs::ChangesDisk(operation.kind) || changes++ < crash_at) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = Internal("the power is gone")};
    });
    const auto restored = Restore({.files = &files,
                                   .clock = &clock,
                                   .snapshot = backup::kSnapshotPath,
                                   .name = "a",
                                   .data_dir = "/a",
                                   .initial_cluster = "a=http://h:1",
                                   .token = "new"});
    files.SetHook(nullptr);
    for (const simfs::Loss& loss : files.Losses({})) {
      simfs::SimulatedFileSystem after(files.ImageAfter(loss));
      const auto names = after.List("/a");
      const bool is_empty = !names.ok() || names->empty();
      ASSERT_FALSE(restored.ok() && is_empty) << "crash " << crash_at;
      if (is_empty) continue;
      const auto opened =
          node::MemberFiles::Open(&after, {.directory = "/a", .cluster_token = "new", .random = 1});
      if (!opened.ok()) {
        ++unfinished;
        ASSERT_FALSE(restored.ok()) << opened.status();
        ASSERT_THAT(std::string(opened.status().message()), HasSubstr("unfinished restore"));
        continue;
      }
      ++whole;
      ASSERT_EQ((*opened)->record().phase, node::MemberPhase::kMember) << "crash " << crash_at;
      const auto directory = kv::StoreDirectory::Open(&after, "/a/kv");
      ASSERT_TRUE(directory.ok()) << directory.status();
      const auto engine =
          kv::LevelEngine::Open({.files = &after, .directory = directory->active()});
      ASSERT_TRUE(engine.ok()) << engine.status();
      const auto store = kv::Store::Open({.engine = engine->get()});
      ASSERT_TRUE(store.ok()) << store.status();
      ASSERT_EQ((*store)->state().live_keys, world.store().state().live_keys);
    }
    if (restored.ok()) break;
  }
  EXPECT_GT(unfinished, 0);
  EXPECT_GT(whole, 1);
}

}  // namespace
}  // namespace keel::restore
