#include "server/backup/archiver/archiver.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/crypto/crypt.h"
#include "tests/unit/server/backup/archiver/archiver_world.h"

namespace keel::server {
namespace {

TEST_F(ArchiverTest, EntriesAreArchivedWithinASecond) {
  PutFor(1'000);
  uint64_t worst_ms = 0;
  for (int i = 0; i < 500; ++i) {
    Put();
    world_.RunFor(10 * kMs);
    const ArchiveCounts counts = leader().counts();
    worst_ms = std::max(worst_ms, counts.exposure_ms);
    const Index oldest = counts.leader.covered.Next();
    if (oldest <= log_.last()) {
      const uint64_t waits_ms = (world_.now_us() - log_.CommittedUs(oldest)) / kMs;
      EXPECT_LE(waits_ms, counts.exposure_ms + 1) << "the reported exposure must not be too small";
    }
  }
  EXPECT_LE(worst_ms, 1'000u);
  EXPECT_FALSE(leader().counts().leader.has_alarm);
  world_.RunFor(3'000 * kMs);
  EXPECT_EQ(leader().counts().exposure_ms, 0u);
  EXPECT_EQ(RestoreNewest(), "all");
}

TEST_F(ArchiverTest, AnUploadCountsOnlyOnceItsRecordIsCommitted) {
  PutFor(1'000);
  world_.RunFor(1'000 * kMs);
  const Index shipped = leader().counts().leader.shipped;
  log_.commit_ms = 30'000;
  Put();
  world_.RunFor(12'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_EQ(leader().counts().leader.shipped, shipped);
  EXPECT_GT(leader().counts().exposure_ms, 10'000u);
  EXPECT_EQ(log_.view()->archive()->catalogue().through, shipped);
}

TEST_F(ArchiverTest, MembersKeepTheLogFromTheEndOfTheArchiveOn) {
  log_.commit_ms = 400;  // so the log has gone on when the next record is proposed
  for (int i = 0; i < 100; ++i) {
    PutFor(100);
    const backup::Catalogue catalogue = log_.catalogue();
    if (catalogue.runs.empty()) continue;
    ASSERT_EQ(log_.view()->archive()->catalogue().through, catalogue.runs.back().end.index);
  }
}

TEST_F(ArchiverTest, ANewLeaderReportsAnExposureUntilItHasCaughtUp) {
  EXPECT_GT(leader().counts().exposure_ms, 0u);
  PutFor(2'000);
  world_.RunFor(3'000 * kMs);
  EXPECT_EQ(leader().counts().exposure_ms, 0u);
  Lead(1);
  EXPECT_GT(leader().counts().exposure_ms, 0u);
  EXPECT_EQ(members_[0]->counts().exposure_ms, 0u);
}

TEST_F(ArchiverTest, NewLeadersContinueWithoutAListingAGapOrABase) {
  PutFor(700);
  site_.faults.fails_listings = true;
  for (int turn = 1; turn <= 6; ++turn) {
    Lead(turn % 2);
    PutFor(700);
  }
  world_.RunFor(1'000 * kMs);
  EXPECT_EQ(leader().counts().exposure_ms, 0u);
  site_.faults.fails_listings = false;
  const backup::Catalogue catalogue = Verified();
  EXPECT_THAT(catalogue.Gaps(), IsEmpty());
  EXPECT_EQ(catalogue.bases.size(), 1u);
  EXPECT_EQ(catalogue.timelines.size(), 7u);
  EXPECT_EQ(RestoreNewest(), "all");
}

// The record of its next manifest is never committed, so that manifest would look like a fork.
TEST_F(ArchiverTest, ADeposedLeaderLeavesNoManifestThatItsSuccessorDoesNotInclude) {
  PutFor(1'000);
  log_.commit_ms = 60'000;
  world_.RunFor(15'000 * kMs);
  log_.commit_ms = 2;
  Lead(1);
  PutFor(1'000);
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
}

TEST_F(ArchiverTest, FailedWritesRaiseTheAlarmUntilTheArchiverCatchesUp) {
  PutFor(1'000);
  FailWrites();
  PutFor(3'000);
  ArchiveCounts counts = leader().counts();
  EXPECT_TRUE(counts.leader.has_alarm);
  EXPECT_GE(counts.failures, 2u);
  EXPECT_GE(counts.exposure_ms, 2'000u);
  ClearFaults();
  PutFor(3'000);
  counts = leader().counts();
  EXPECT_FALSE(counts.leader.has_alarm);
  EXPECT_LE(counts.exposure_ms, 1'000u);
  EXPECT_EQ(counts.gaps, 0u);
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
}

TEST_F(ArchiverTest, ASlowArchiveRaisesTheAlarm) {
  PutFor(1'000);
  leader().ship.SetStalled(true);
  PutFor(9'000);
  EXPECT_FALSE(leader().counts().leader.has_alarm);
  PutFor(2'000);
  EXPECT_TRUE(leader().counts().leader.has_alarm);
  leader().ship.SetStalled(false);
  PutFor(2'000);
  EXPECT_FALSE(leader().counts().leader.has_alarm);
}

TEST_F(ArchiverTest, AnIdleClusterWritesOnlyManifests) {
  PutFor(500);
  world_.RunFor(25'000 * kMs);  // until there is a base with the last puts
  const uint64_t segments = leader().counts().segments;
  const Index last = log_.last();
  const uint64_t time_ms = leader().source.TimeMs();
  world_.RunFor(60'000 * kMs);
  EXPECT_EQ(leader().counts().segments, segments);
  EXPECT_EQ(leader().counts().bases, 2u);
  EXPECT_LE(log_.last() - last, 7u) << "a record must not cause another record";
  EXPECT_GE(Open()->WholeUntilMs(), time_ms + 45'000);
}

TEST_F(ArchiverTest, AManifestVouchesForNoWriteThatIsNotStored) {
  Archiver::Options options = UsualOptions();
  options.interval_ms = 5'000;
  options.manifest_every_ms = 700;
  Restart(options);
  std::map<uint64_t, Revision> written;
  for (int i = 0; i < 200; ++i) {
    Put();
    written[log_.view()->clock().time_ms] = log_.view()->revision();
    world_.RunFor(170 * kMs);
    const Result<backup::Archive> archive = Open();
    if (!archive.ok() || archive->catalogue().bases.empty()) continue;
    const auto later = written.upper_bound(archive->WholeUntilMs());
    if (later == written.begin()) continue;
    ASSERT_GE(archive->catalogue().runs.back().revision, std::prev(later)->second);
  }
}

TEST_F(ArchiverTest, AFlushStoresTheLastWriteAndAManifestAtOnce) {
  Archiver::Options options = UsualOptions();
  options.interval_ms = 60'000;
  Restart(options);
  PutFor(2'000);
  bool is_done = false;
  leader().archiver.Flush([&is_done] { is_done = true; });
  ASSERT_TRUE(world_.RunUntil([&] { return is_done; }, 1'000 * kMs));
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_THAT(Open()->after_manifest, IsEmpty());
}

TEST_F(ArchiverTest, MakesNewBasesDuringWritesAndDeletesOldOnes) {
  PutFor(30'000);
  EXPECT_EQ(Verified().bases.size(), 2u);
  PutFor(65'000);
  const backup::Catalogue catalogue = Verified();
  EXPECT_THAT(catalogue.Gaps(), IsEmpty());
  EXPECT_EQ(leader().counts().bases, 5u);
  const uint64_t begin_ms = catalogue.bases.front().at.time_ms;
  const uint64_t now_ms = leader().source.TimeMs();
  EXPECT_LE(begin_ms, now_ms - 40'000) << "every moment of the retention time must be restorable";
  EXPECT_GE(begin_ms, now_ms - 72'000) << "older objects must be deleted";
  EXPECT_LT(Stored().size(), leader().counts().segments / 3) << "segments replace their pieces";
}

TEST_F(ArchiverTest, ALongLogMakesABaseDue) {
  Archiver::Options options = UsualOptions();
  options.base_log_bytes = 20'000;
  Restart(options);
  PutFor(15'000);
  const backup::Catalogue catalogue = Verified();
  EXPECT_GE(catalogue.bases.size(), 3u);
  for (const backup::Base& base : catalogue.bases) {
    EXPECT_LT(catalogue.StretchOf(base).log_bytes(), std::max(20'000ul, base.raw_bytes) + 5'000);
  }
}

TEST_F(ArchiverTest, AFailedRehearsalMakesABaseDue) {
  PutFor(1'000);
  const backup::Rehearsals failed{
      .first_serial = log_.catalogue().first_serial, .has_failed = true, .through = log_.last()};
  log_.Append(kv::ArchiveRecord{.slot = kv::ArchiveSlot::kRehearsals,
                                .serial = 1,
                                .tail = backup::EncodeRehearsals(failed)},
              leader().source.TimeMs());
  PutFor(3'000);
  EXPECT_EQ(Verified().bases.size(), 2u);
  EXPECT_TRUE(Open()->manifest.rehearsals.has_failed);
}

TEST_F(ArchiverTest, WrongClocksNeitherHastenNorDelayBasesAndDeletes) {
  constexpr uint64_t kYearMs = uint64_t{365} * 86'400'000;
  PutFor(70'000);
  const Index start = Verified().bases.front().at.index;
  members_[1]->clock.SetWallAheadUs(kYearMs * kMs);
  Lead(1);
  log_.Put("k", "v", leader().source.TimeMs() + kYearMs);
  PutFor(5'000);
  EXPECT_EQ(Verified().bases.front().at.index, start);
  Lead(0);
  PutFor(80'000);
  EXPECT_THAT(Verified().RecentBases().size(), testing::AnyOf(3u, 4u));
}

// Nobody could restore an archive of which one part is encrypted and the other is not.
TEST_F(ArchiverTest, RefusesAKeyForAnArchiveWithoutEncryption) {
  PutFor(1'000);
  Archiver::Options options = UsualOptions();
  options.keys = backup::Keys::OfKeyFile(std::string(kKeyBytes, 'K'));
  Restart(options);
  const std::vector<std::string> before = Stored();
  PutFor(2'000);
  EXPECT_TRUE(leader().counts().leader.has_alarm);
  EXPECT_THAT(leader().lines, HasSubstr("--archive-key-file"));
  EXPECT_EQ(Stored(), before);
}

TEST_F(ArchiverTest, AfterAChangeOfTheRecoveryKeyTheNewOneAloneRestoresAtOnce) {
  const std::string first(kKeyBytes, '1');
  const std::string second(kKeyBytes, '2');
  Archiver::Options options = UsualOptions();
  options.keys.Use(backup::DeriveKey(first, 1));
  Restart(options);
  PutFor(2'000);
  const backup::Keys stolen = options.keys;
  options.keys.Use(backup::DeriveKey(second, 3));
  Restart(options);
  FailWrites("base");
  PutFor(2'000);
  world_.RunFor(3'000 * kMs);
  reader_keys_ = backup::Keys::OfRecoveryKey(second);
  EXPECT_EQ(Verified().bases.back().key_id, 1u);
  EXPECT_EQ(RestoreNewest(), "all") << "from a base of the old key, and segments of both";
  ClearFaults();
  PutFor(10'000);
  EXPECT_EQ(Verified().bases.back().key_id, 3u);
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
  for (const backup::Keys& old : {stolen, backup::Keys::OfRecoveryKey(first)}) {
    reader_keys_ = old;
    EXPECT_THAT(RestoreNewest(), HasSubstr("another key"));
  }
}

}  // namespace
}  // namespace keel::server
