#include "server/backup/restore/archive_restore.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "base/fs/posix_file_system.h"
#include "base/prng.h"
#include "server/backup/archive/retention.h"
#include "server/storage/encryption/data_directory.h"
#include "tests/support/backup/restored_state.h"
#include "tests/unit/server/backup/archive_world.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::restore {
namespace {

using backup::ArchiveWorld;
using testing::HasSubstr;

class FixedClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return 1; }
  [[nodiscard]] uint64_t WallUs() const override { return wall_us; }

  uint64_t wall_us = 1'700'000'000'000'000;
};

class ArchiveRestoreTest : public testing::Test {
 protected:
  ArchiveRestoreTest() {
    std::filesystem::remove_all(root_);
    std::filesystem::create_directories(root_);
    archive_ = std::make_unique<ArchiveWorld>(&files_, root_ + "/archive");
  }
  ~ArchiveRestoreTest() override { std::filesystem::remove_all(root_); }

  [[nodiscard]] RestoreOptions Options() {
    return {.files = &files_,
            .clock = &clock_,
            .name = "a",
            .data_dir = root_ + "/a",
            .initial_cluster = "a=http://h:1,b=http://h:2",
            .token = "new",
            .is_alone = true};
  }
  Result<RestoredState> Read(const Target& target) {
    KEEL_ASSIGN_OR_RETURN(const backup::Archive archive, archive_->Open());
    return RestoreAndRead(archive, target, Options());
  }
  Result<Restored> Create(const RestoreOptions& options, const Target& target = {}) {
    KEEL_ASSIGN_OR_RETURN(const backup::Archive archive, archive_->Open());
    KEEL_ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(archive, target, clock_));
    RestoredPoint point;
    return CreateMember(options, BuilderOfArchive(plan, &point));
  }
  static Target Time(uint64_t time_ms) { return {.kind = Target::Kind::kTime, .time_ms = time_ms}; }
  static Target At(Revision revision) {
    return {.kind = Target::Kind::kRevision, .revision = revision};
  }

  void ExpectRestores(const Target& target, const ArchiveWorld::Moment& moment) {
    const auto restored = Read(target);
    ASSERT_TRUE(restored.ok()) << restored.status();
    EXPECT_EQ(restored->point.at.revision, moment.revision);
    std::map<std::string, std::string> keys;
    for (const kv::KeyValue& one : restored->kvs) keys[one.key] = one.value;
    EXPECT_EQ(keys, moment.keys);
  }
  void ExpectRefused(const Target& target, Code code, const std::string& words) {
    const auto restored = Create(Options(), target);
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
  for (const bool has_manifest : {false, true}) {
    if (has_manifest) archive_->WriteManifest(200'000);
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
  archive_->whole_pieces = 4;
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
  ASSERT_THAT(archive_->Problems(), testing::IsEmpty());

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

TEST_F(ArchiveRestoreTest, OnlyTheFirstMemberRestoresAndTheOthersJoinIt) {
  FillSmall();
  RestoreOptions options = Options();
  options.name = "b";
  EXPECT_THAT(Create(options).status().ToString(), HasSubstr("only one member restores"));
  const Restored restored = Create(Options()).value();
  const auto record = node::DecodeMemberRecord(backup::ReadBytes(&files_, root_ + "/a/member"));
  const node::ConfigAndMembers first = node::DecodeConfigEntry(record->config);
  EXPECT_EQ(first.config->VoterCount(), 1u);
  ASSERT_EQ(first.membership->members().size(), 2u);
  for (const node::MemberInfo& member : first.membership->members()) {
    EXPECT_EQ(member.votes_once_started, member.id != NodeId(restored.member_id));
    EXPECT_EQ(member.name, member.votes_once_started ? "" : "a");
  }
}

// This host's clock is years behind, so only the archive knows of the first restore.
TEST_F(ArchiveRestoreTest, ASecondRestoreGetsAnotherIdAndLaterRevisions) {
  FillSmall();
  const Restored one = Create(Options()).value();
  EXPECT_EQ(one.revision, Revision(10'000'000'000'000));
  ArchiveWorld successor(&files_, root_ + "/archive", "", one.cluster_id);
  backup::Manifest manifest = successor.WriteManifest();
  manifest.times.revision = one.revision + 60;
  ASSERT_TRUE(
      successor.folder().Put(successor.NewestManifest(), EncodeManifest(manifest, {})).ok());
  RestoreOptions options = Options();
  options.data_dir = root_ + "/again";
  options.heads = backup::ListHeads(&archive_->place(), {}).value();
  const Restored two = Create(options).value();
  EXPECT_NE(two.cluster_id, one.cluster_id);
  EXPECT_GT(two.revision, manifest.times.revision);
}

TEST_F(ArchiveRestoreTest, RevisionsHave14DigitsUntil2054AndRiseAlsoAheadOfTheClock) {
  constexpr uint64_t kYear2054Us = 2'650'838'400'000'000;
  FillSmall();
  clock_.wall_us = kYear2054Us;
  const Restored one = Create(Options()).value();
  EXPECT_EQ(one.revision, Revision(98'361'280'000'000));
  RestoreOptions options = Options();
  options.data_dir = root_ + "/again";
  clock_.wall_us += 1'000'000;
  EXPECT_EQ(Create(options)->revision, one.revision + 100'000);
  // The first successor has written twice as fast as the clock counts.
  ArchiveWorld successor(&files_, root_ + "/archive", "", one.cluster_id);
  backup::Manifest manifest = successor.WriteManifest();
  manifest.times.revision = one.revision + 200'000;
  ASSERT_TRUE(
      successor.folder().Put(successor.NewestManifest(), EncodeManifest(manifest, {})).ok());
  options.data_dir = root_ + "/third";
  options.heads = backup::ListHeads(&archive_->place(), {}).value();
  EXPECT_GT(Create(options)->revision, manifest.times.revision + 1'000'000'000);
}

TEST_F(ArchiveRestoreTest, WithAKeyNoPlainByteReachesTheDisk) {
  FillSmall();
  archive_->Put("k", "a value in plain text", 6'000);
  archive_->Seal();
  const auto count_plain_files = [this] {
    int count = 0;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(root_ + "/a")) {
      count += entry.is_regular_file() &&
               backup::ReadBytes(&files_, entry.path()).find("in plain text") != std::string::npos;
    }
    return count;
  };
  for (const std::string& key : {std::string(), std::string(kKeyBytes, 'M')}) {
    std::filesystem::remove_all(root_ + "/a");
    RestoreOptions options = Options();
    options.encryption_key = key;
    int plain_files = 0;
    options.on_verified = [&](const auto&) { return plain_files = count_plain_files(), Status(); };
    ASSERT_TRUE(Create(options).ok());
    EXPECT_EQ(plain_files == 0, !key.empty());
    EXPECT_TRUE(encryption::CheckKeys(&files_, {root_ + "/a", key}).ok());
  }
  EXPECT_FALSE(encryption::CheckKeys(&files_, {root_ + "/a"}).ok());
}

TEST_F(ArchiveRestoreTest, RefusesAStateWhoseHashDiffersFromTheLeaders) {
  FillSmall();
  const auto record = [this](uint64_t serial, uint64_t mistake) {
    const kv::StoreState state = archive_->world().store().state();
    const backup::Catalogue catalogue{.timelines = {{1, serial}},
                                      .checkpoint = {state.applied, state.chain_hash + mistake}};
    archive_->Apply(backup::EncodeCatalogue(catalogue), 6'000);
    return state.applied;
  };
  const Index checked = record(1, 0);
  archive_->Put("k", "v", 6'000);
  archive_->Seal();
  EXPECT_EQ(Read({})->point.checked, checked);
  record(2, 1);
  archive_->Seal();
  ExpectRefused({}, Code::kDataLoss, "last equal at revision 8");
  ExpectRestores(At(Revision(8)), *archive_->At(5'060));
  const backup::Archive archive = archive_->Open().value();
  RestorePlan plan = PlanRestore(archive, {}, clock_).value();
  plan.skips_hash_check = true;
  EXPECT_TRUE(RebuildState(plan, Options(), root_ + "/forced").ok());
}

TEST_F(ArchiveRestoreTest, RefusesATargetOutsideTheArchive) {
  FillSmall();
  ExpectRefused(Time(4'999), Code::kOutOfRange, "begins later");
  ExpectRefused(Time(5'061), Code::kOutOfRange, "ends before the target");
  ExpectRefused(At(Revision(1)), Code::kOutOfRange, "begins later");
  ExpectRefused(At(Revision(9)), Code::kOutOfRange, "the newest moment");
  // After a manifest says that nothing was written until 9,000, times up to then can be restored.
  archive_->WriteManifest(9'000);
  ExpectRestores(Time(9'000), archive_->moments().back());
  ExpectRefused(Time(9'001), Code::kOutOfRange, "ends before the target");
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
}

TEST_F(ArchiveRestoreTest, RefusesTargetsAfterTheStartOfAnOpenGap) {
  FillSmall();
  archive_->catalogue.is_cut_off = true;
  archive_->WriteManifest();
  ExpectRestores(Time(5'059), *archive_->At(5'059));
  ExpectRestores(At(Revision(8)), *archive_->At(5'060));
  ExpectRefused(Time(5'060), Code::kOutOfRange, "gap");
  ExpectRefused(At(Revision(9)), Code::kOutOfRange, "gap");
  ExpectRestores(Target(), archive_->moments().back());
  EXPECT_THAT(Read({})->warnings, testing::ElementsAre(HasSubstr("only 1970-01-01T00:00:05.060Z")));
}

// Flips every byte of a small segment, but only some of the base, which has tests of its own.
TEST_F(ArchiveRestoreTest, RefusesAnArchiveWithAFlippedBit) {
  archive_->Put("first", "value", 5'000);
  archive_->WriteBase(/*begins_chain=*/true);
  archive_->Put("k", "v", 5'010);
  archive_->Seal();
  for (const std::string& object : archive_->Promised()) {
    const std::string path = archive_->FileOf(object);
    const std::string whole = backup::ReadBytes(&files_, path);
    const size_t step = object.ends_with(".kseg") ? 1 : 13;
    for (size_t at = 0; at < whole.size(); at += step) {
      std::string changed = whole;
      changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
      backup::WriteBytes(&files_, path, changed);
      ASSERT_FALSE(Create(Options()).ok()) << "byte " << at << " of " << object;
    }
    backup::WriteBytes(&files_, path, whole);
  }
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(root_), {}), 1)
      << "a failed restore must leave no files";
  ExpectRestores(Target(), archive_->moments().back());
}

TEST_F(ArchiveRestoreTest, RefusesToGoPastALostSegmentAndNamesTheMomentBeforeIt) {
  FillSmall();
  archive_->WriteManifest(9'000);
  archive_->Remove(archive_->Promised().back());
  ExpectRefused({}, Code::kDataLoss, "revision 5, 1970-01-01T00:00:05.030Z, which can be restored");
  ExpectRefused(Time(8'000), Code::kDataLoss, "is missing");
  ExpectRestores(At(Revision(5)), *archive_->At(5'030));
}

TEST_F(ArchiveRestoreTest, BeforeTheRetentionOnlyDailyBasesCanBeRestored) {
  constexpr uint64_t kDayMs = 86'400'000;
  for (uint64_t day = 1; day <= 4; ++day) {
    archive_->Put("k", "morning " + std::to_string(day), day * kDayMs);
    archive_->WriteBase(/*begins_chain=*/day == 1);
    archive_->Put("k", "evening " + std::to_string(day), day * kDayMs + 1'000);
    archive_->Seal();
  }
  archive_->WriteManifest();
  backup::Prune({.retention_ms = 1'000, .daily_bases = 2}, &archive_->catalogue);
  archive_->WriteManifest();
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
  for (const std::string& key : {std::string(), std::string(kKeyBytes, 'K')}) {
    std::filesystem::remove_all(root_ + "/archive");
    archive_ = std::make_unique<ArchiveWorld>(&files_, root_ + "/archive", key);
    FillSmall();
    const Revision revision = archive_->moments().back().revision;
    const std::string name = archive_->WriteBase(/*begins_chain=*/false).id().Path();
    archive_->Put("k1", "behind the base", 6'000);
    archive_->Seal();
    const std::string whole = backup::ReadBytes(&files_, archive_->FileOf(name));
    for (const size_t at : {size_t{0}, size_t{50}, whole.size() / 2, whole.size() - 1}) {
      std::string changed = whole;
      changed[at] = static_cast<char>(changed[at] ^ 1);
      backup::WriteBytes(&files_, archive_->FileOf(name), changed);
      ExpectRestores(Target(), archive_->moments().back());
      ExpectRestores(Time(6'000), archive_->moments().back());
      ExpectRestores(At(revision), *archive_->At(revision));
    }
    archive_->Remove(name);
    ExpectRestores(Target(), archive_->moments().back());
  }
}

TEST_F(ArchiveRestoreTest, NamesADamagedBaseAfterAGap) {
  FillSmall();
  archive_->Put("never", "archived", 5'500);
  const std::string name = archive_->WriteBase(/*begins_chain=*/true).id().Path();
  archive_->Put("later", "x", 5'600);
  archive_->Seal();
  const std::string whole = backup::ReadBytes(&files_, archive_->FileOf(name));
  backup::WriteBytes(&files_, archive_->FileOf(name), whole.substr(0, whole.size() / 2));
  ExpectRefused(Target(), Code::kDataLoss, name);
}

}  // namespace
}  // namespace keel::restore
