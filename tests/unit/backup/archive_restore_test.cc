#include "server/restore/archive_restore.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "backup/archive/retention.h"
#include "base/fs/posix_file_system.h"
#include "base/prng.h"
#include "kv/engine/level_engine.h"
#include "kv/snapshot/store_directory.h"
#include "tests/unit/backup/archive_world.h"
#include "tests/unit/backup/backup_world.h"

namespace keel::restore {
namespace {

using backup::ArchiveWorld;
using testing::HasSubstr;

class FixedClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return 1; }
  [[nodiscard]] uint64_t WallUs() const override { return 1'700'000'000'000'000; }
};

class ArchiveRestoreTest : public testing::Test {
 protected:
  ArchiveRestoreTest() {
    std::filesystem::remove_all(root_);
    std::filesystem::create_directories(root_);
    archive_ = std::make_unique<ArchiveWorld>(&files_, root_ + "/archive");
  }
  ~ArchiveRestoreTest() override { std::filesystem::remove_all(root_); }

  [[nodiscard]] ArchiveRestoreOptions Options(const Target& target) {
    return {.member = {.files = &files_,
                       .clock = &clock_,
                       .key = key_,
                       .name = "a",
                       .data_dir = root_ + "/a",
                       .initial_cluster = "a=http://h:1,b=http://h:2",
                       .token = "new"},
            .archive = &archive_->store(),
            .target = target};
  }
  static Target Time(uint64_t time_ms) { return {.kind = Target::Kind::kTime, .time_ms = time_ms}; }
  static Target At(Revision revision) {
    return {.kind = Target::Kind::kRevision, .revision = revision};
  }

  // Returns the keys in a restored directory, and deletes the directory.
  std::map<std::string, std::string> KeysIn(const std::string& path) {
    std::map<std::string, std::string> keys;
    {
      const auto directory = kv::StoreDirectory::Open(&files_, path + "/kv");
      KEEL_CHECK(directory.ok()) << directory.status();
      const auto engine =
          kv::LevelEngine::Open({.files = &files_, .directory = directory->active()});
      KEEL_CHECK(engine.ok()) << engine.status();
      const auto store = kv::Store::Open({.engine = engine->get()});
      KEEL_CHECK(store.ok()) << store.status();
      const auto all = (*store)->view()->Range({.keys = kv::PrefixRange("")});
      for (const kv::KeyValue& one : all->kvs) keys[one.key] = one.value;
    }
    std::filesystem::remove_all(path);
    return keys;
  }
  void ExpectRestores(const Target& target, const ArchiveWorld::Moment& moment) {
    const auto restored = RestoreArchive(Options(target));
    ASSERT_TRUE(restored.ok()) << restored.status();
    EXPECT_EQ(restored->old_revision, moment.revision);
    EXPECT_EQ(KeysIn(root_ + "/a"), moment.keys);
  }
  void ExpectRefused(const Target& target, Code code, const std::string& words) {
    const auto restored = RestoreArchive(Options(target));
    ASSERT_FALSE(restored.ok());
    EXPECT_EQ(restored.status().code(), code) << restored.status();
    EXPECT_THAT(std::string(restored.status().message()), HasSubstr(words));
    EXPECT_FALSE(std::filesystem::exists(root_ + "/a"));
  }
  void FillSmall() {
    archive_->Put("first", "value", 5'000);
    archive_->WriteBase(/*begins_chain=*/true);
    for (uint64_t i = 1; i <= 6; ++i) {
      archive_->Put("k" + std::to_string(i % 3), "v" + std::to_string(i), 5'000 + 10 * i);
      if (i % 3 == 0) archive_->Seal();
    }
  }

  const std::string root_ = testing::TempDir() + "keel_archive_restore_test_" +
                            std::to_string(getpid()) +
                            testing::UnitTest::GetInstance()->current_test_info()->name();
  PosixFileSystem files_;
  FixedClock clock_;
  std::string key_;
  std::unique_ptr<ArchiveWorld> archive_;
};

// The leader changes often, and the leaders' clocks differ by five seconds.
TEST_F(ArchiveRestoreTest, RefusesOnlyTheTimesThatAJumpHasMadeAmbiguous) {
  uint64_t true_ms = 0;
  for (const int64_t ahead_ms : {0, 100'000, 0}) {
    archive_->world().ahead_ms = ahead_ms;
    for (int i = 0; i < 4; ++i) {
      true_ms += 1'000;
      archive_->Put(std::to_string(true_ms), "order", true_ms);
      if (true_ms > 1'000) archive_->Seal();
      if (i == 0) archive_->WriteBase(/*begins_chain=*/true_ms == 1'000);
    }
  }
  archive_->Put("late", "order", 200'000);
  archive_->Seal();
  for (const bool has_tip : {false, true}) {
    if (has_tip) archive_->PutTip(200'000);
    ExpectRestores(Time(2'500), archive_->moments()[1]);
    ExpectRefused(Time(6'500), Code::kFailedPrecondition, "is ambiguous");
    ExpectRestores(Time(8'500), archive_->moments()[7]);
    ExpectRestores(Time(10'500), archive_->moments()[9]);
    ExpectRefused(Time(106'500), Code::kFailedPrecondition, "is ambiguous");
    ExpectRestores(At(archive_->moments()[5].revision), archive_->moments()[5]);
  }
}

TEST_F(ArchiveRestoreTest, RestoresRandomMomentsCorrectly) {
  Prng prng(20'261'121);
  uint64_t clock_ms = 100'000;
  int64_t skew_ms = 0;
  uint64_t lease = 1;
  archive_->merger.emplace(4);
  archive_->Put("k0", "first", clock_ms);
  archive_->WriteBase(/*begins_chain=*/true);
  for (int i = 0; i < 600; ++i) {
    clock_ms += prng.Below(40);
    if (i % 150 == 149) {
      skew_ms = skew_ms == 0 ? -1'500 : 0;  // more would be a jump, whose times are refused
      archive_->world().term = archive_->world().term.Next();
    }
    const uint64_t stamp_ms = clock_ms + static_cast<uint64_t>(skew_ms);
    const std::string key = "k" + std::to_string(prng.Below(30));
    switch (prng.Below(8)) {
      case 0:
        archive_->Apply(kv::DeleteRangeOp{.keys = {.begin = key, .end = {}}}, stamp_ms);
        break;
      case 1:
        archive_->Apply(kv::LeaseGrantOp{.id = kv::LeaseId(++lease), .ttl_s = 60}, stamp_ms);
        archive_->Apply(kv::PutOp{.key = key, .value = "leased", .lease = kv::LeaseId(lease)},
                        stamp_ms);
        break;
      case 2:
        archive_->Apply(kv::LeaseRevokeOp{.ids = {kv::LeaseId(lease), kv::LeaseId(lease - 1)},
                                          .leader_term = archive_->world().term},
                        stamp_ms);
        break;
      case 3:
        archive_->Apply(kv::CompactOp{archive_->world().store().state().revision}, stamp_ms);
        break;
      default:
        archive_->Put(key, "v" + std::to_string(i), stamp_ms);
    }
    if (prng.Below(7) == 0) archive_->Seal();
    if (i % 200 == 100) archive_->WriteBase(/*begins_chain=*/false);
  }
  archive_->Seal();
  const auto report = archive_->Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  ASSERT_THAT(report->problems, testing::IsEmpty());
  const backup::PrunePlan plan = archive_->PlanToPrune({.merged_before_ms = clock_ms});
  ASSERT_GT(plan.names.size(), 40u);
  ASSERT_TRUE(backup::Prune(&archive_->store(), plan, {}).ok());

  const auto& moments = archive_->moments();
  for (int i = 0; i < 16 && !HasFailure(); ++i) {
    const ArchiveWorld::Moment& moment = moments[1 + prng.Below(moments.size() - 2)];
    switch (i % 4) {
      case 0:  // a millisecond before a commit; the first entry is the base
        if (archive_->At(moment.time_ms - 1) == nullptr) continue;
        ExpectRestores(Time(moment.time_ms - 1), *archive_->At(moment.time_ms - 1));
        break;
      case 1:
        ExpectRestores(Time(moment.time_ms), *archive_->At(moment.time_ms));
        break;
      case 2:  // a millisecond after a commit
        ExpectRestores(Time(moment.time_ms + 1), *archive_->At(moment.time_ms + 1));
        break;
      default:
        ExpectRestores(At(moment.revision), *archive_->At(moment.revision));
    }
  }
  ExpectRestores({}, moments.back());
}

TEST_F(ArchiveRestoreTest, MembersAreInOneClusterWhateverBaseTheyStartFrom) {
  FillSmall();
  const auto one = RestoreArchive(Options(At(Revision(8))));
  ASSERT_TRUE(one.ok()) << one.status();
  archive_->WriteBase(/*begins_chain=*/false);
  auto options = Options(At(Revision(8)));
  options.member.name = "b";
  options.member.data_dir = root_ + "/b";
  const auto two = RestoreArchive(options);
  ASSERT_TRUE(two.ok()) << two.status();
  EXPECT_EQ(one->entries, 6u);
  EXPECT_EQ(two->entries, 0u) << "this restore starts from the newer base";
  EXPECT_EQ(one->cluster_id, two->cluster_id);
  EXPECT_NE(one->cluster_id, ArchiveWorld::kCluster);
  EXPECT_EQ(one->revision, Revision(1'000'000'008));
}

TEST_F(ArchiveRestoreTest, AnotherBumpOfTheRevisionMakesAnotherCluster) {
  FillSmall();
  const auto one = RestoreArchive(Options({}));
  auto options = Options({});
  options.member.name = "b";
  options.member.data_dir = root_ + "/b";
  options.member.bump_revision = 5;
  const auto two = RestoreArchive(options);
  ASSERT_TRUE(one.ok() && two.ok());
  EXPECT_NE(one->cluster_id, two->cluster_id);
}

TEST_F(ArchiveRestoreTest, RefusesATargetOutsideTheArchive) {
  FillSmall();
  ExpectRefused(Time(4'999), Code::kOutOfRange, "begins later");
  ExpectRefused(Time(5'061), Code::kOutOfRange, "ends before the target");
  ExpectRefused(At(Revision(1)), Code::kOutOfRange, "begins later");
  ExpectRefused(At(Revision(9)), Code::kOutOfRange, "--latest");
  // After the tip says that nothing was written until 9,000, times up to then can be restored.
  archive_->PutTip(9'000);
  ExpectRestores(Time(9'000), archive_->moments().back());
  ExpectRefused(Time(9'001), Code::kOutOfRange, "ends before the target");
}

TEST_F(ArchiveRestoreTest, RefusesATimeBeforeTheFirstWrite) {
  // The first base of a new archive contains no write, so it has no time.
  archive_->Apply(kv::CompactOp{Revision(1)}, 0);
  archive_->WriteBase(/*begins_chain=*/true);
  archive_->Apply(kv::CompactOp{Revision(1)}, 0);
  archive_->Put("first", "value", 5'000);
  archive_->Seal();
  ExpectRefused(Time(4'999), Code::kOutOfRange, "1970-01-01T00:00:05.000Z");
  ExpectRestores(Time(5'000), archive_->moments().back());
}

// The log begins with entries of the members themselves, before the first key.
TEST_F(ArchiveRestoreTest, RefusesATimeBeforeTheFirstKey) {
  archive_->Apply(kv::CompactOp{Revision(1)}, 0);
  archive_->WriteBase(/*begins_chain=*/true);
  archive_->Apply(kv::CompactOp{Revision(1)}, 3'000);
  archive_->Put("first", "value", 5'000);
  archive_->Seal();
  ExpectRefused(Time(4'000), Code::kOutOfRange, "no key had been written");
}

TEST_F(ArchiveRestoreTest, RefusesTargetsInsideAGap) {
  FillSmall();
  for (int i = 0; i < 3; ++i) archive_->Put("never", "archived", 5'500);
  archive_->WriteBase(/*begins_chain=*/true);
  archive_->Put("later", "x", 5'600);
  archive_->Seal();
  ExpectRestores(Time(5'059), *archive_->At(5'059));
  ExpectRestores(At(Revision(8)), *archive_->At(5'060));
  // Missing entries may have the same time stamp as the last archived one.
  ExpectRefused(Time(5'060), Code::kOutOfRange, "gap");
  ExpectRefused(Time(5'400), Code::kOutOfRange, "gap");
  ExpectRefused(At(Revision(9)), Code::kOutOfRange, "gap");
  ExpectRestores(Time(5'500), *archive_->At(5'500));
  ExpectRestores(Target(), archive_->moments().back());
  // A segment that is missing without a record is a gap as well.
  archive_->Remove(archive_->Listed().segments[0].name);
  ExpectRefused(Time(5'059), Code::kOutOfRange, "gap");
}

TEST_F(ArchiveRestoreTest, RefusesTargetsAfterTheStartOfAnOpenGap) {
  FillSmall();
  archive_->NoteGap();
  ExpectRestores(Time(5'059), *archive_->At(5'059));
  ExpectRestores(At(Revision(8)), *archive_->At(5'060));
  ExpectRefused(Time(5'060), Code::kOutOfRange, "gap");
  ExpectRefused(At(Revision(9)), Code::kOutOfRange, "gap");
  ExpectRestores(Target(), archive_->moments().back());
  EXPECT_THAT(RestoreArchive(Options({}))->warning, HasSubstr("only 1970-01-01T00:00:05.060Z"));
}

// Flips every byte of a small segment, but only some of the base, which has tests of its own.
TEST_F(ArchiveRestoreTest, RefusesAnArchiveWithAFlippedBit) {
  archive_->Put("first", "value", 5'000);
  archive_->WriteBase(/*begins_chain=*/true);
  archive_->Put("k", "v", 5'010);
  archive_->Seal();
  const std::vector<backup::ObjectInfo> objects = archive_->store().List().value();
  for (const backup::ObjectInfo& object : objects) {
    const std::string path = root_ + "/archive/" + object.name;
    const std::string whole = backup::ReadBytes(&files_, path);
    const size_t step = object.name.starts_with("base") ? 13 : 1;
    for (size_t at = 0; at < whole.size(); at += step) {
      std::string changed = whole;
      changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
      backup::WriteBytes(&files_, path, changed);
      ASSERT_FALSE(RestoreArchive(Options({})).ok()) << "byte " << at << " of " << object.name;
    }
    backup::WriteBytes(&files_, path, whole);
  }
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(root_), {}), 1)
      << "a failed restore must leave no files";
  ExpectRestores(Target(), archive_->moments().back());
}

TEST_F(ArchiveRestoreTest, WarnsIfTheNewestSegmentsWereLost) {
  FillSmall();
  archive_->PutTip(9'000);
  EXPECT_EQ(RebuildState(Options({}), root_ + "/whole")->warning, "");
  archive_->Remove(archive_->Listed().segments.back().name);
  const auto restored = RestoreArchive(Options({}));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_THAT(restored->warning, HasSubstr("from index 5 to 7 are missing"));
  EXPECT_THAT(restored->warning, HasSubstr("reaches only 1970-01-01T00:00:05.030Z"));
  EXPECT_EQ(KeysIn(root_ + "/a"), archive_->At(5'030)->keys);
  ExpectRefused(Time(8'000), Code::kOutOfRange, "newest segments were lost");
}

TEST_F(ArchiveRestoreTest, BeforeTheRetentionOnlyDailyBasesCanBeRestored) {
  constexpr uint64_t kDayMs = 86'400'000;
  for (uint64_t day = 1; day <= 4; ++day) {
    archive_->Put("k", "morning " + std::to_string(day), day * kDayMs);
    archive_->WriteBase(/*begins_chain=*/day == 1);
    archive_->Put("k", "evening " + std::to_string(day), day * kDayMs + 1'000);
    archive_->Seal();
  }
  const auto plan = archive_->PlanToPrune({.from_ms = 4 * kDayMs, .daily_bases = 2});
  ASSERT_TRUE(backup::Prune(&archive_->store(), plan, {}).ok());
  for (const uint64_t day : {2, 3, 4}) {
    const ArchiveWorld::Moment& moment = *archive_->At(day * kDayMs);
    ExpectRestores(Time(moment.time_ms), moment);
    ExpectRestores(At(moment.revision), moment);
  }
  ExpectRefused(Time(kDayMs), Code::kOutOfRange, "such as revision 4, 1970-01-03T00:00:00.000Z");
  ExpectRefused(Time(3 * kDayMs + 1), Code::kOutOfRange, "such as revision 6, 1970-01-04");
  ExpectRefused(At(Revision(5)), Code::kOutOfRange, "only daily bases can be restored");
  ExpectRestores(Target(), archive_->moments().back());
}

TEST_F(ArchiveRestoreTest, UsesAnOlderBaseInsteadOfADamagedOne) {
  for (const std::string& key : {std::string(), std::string(backup::kKeyBytes, 'K')}) {
    key_ = key;
    std::filesystem::remove_all(root_ + "/archive");
    archive_ = std::make_unique<ArchiveWorld>(&files_, root_ + "/archive", key);
    FillSmall();
    const Revision revision = archive_->moments().back().revision;
    archive_->WriteBase(/*begins_chain=*/false);
    const std::string name = archive_->Listed().bases.back().name;
    archive_->Put("k1", "behind the base", 6'000);
    archive_->Seal();
    const std::string whole = backup::ReadBytes(&files_, root_ + "/archive/" + name);
    for (const size_t at : {size_t{0}, size_t{50}, whole.size() / 2, whole.size() - 1}) {
      std::string changed = whole;
      changed[at] = static_cast<char>(changed[at] ^ 1);
      backup::WriteBytes(&files_, root_ + "/archive/" + name, changed);
      ExpectRestores(Target(), archive_->moments().back());
      ExpectRestores(Time(6'000), archive_->moments().back());
      ExpectRestores(At(revision), *archive_->At(revision));
    }
  }
}

TEST_F(ArchiveRestoreTest, NamesADamagedBaseAfterAGap) {
  FillSmall();
  archive_->Put("never", "archived", 5'500);
  archive_->WriteBase(/*begins_chain=*/true);
  const std::string name = archive_->Listed().bases.back().name;
  archive_->Put("later", "x", 5'600);
  archive_->Seal();
  const std::string whole = backup::ReadBytes(&files_, root_ + "/archive/" + name);
  backup::WriteBytes(&files_, root_ + "/archive/" + name, whole.substr(0, whole.size() / 2));
  ExpectRefused(Target(), Code::kDataLoss, name);
}

}  // namespace
}  // namespace keel::restore
