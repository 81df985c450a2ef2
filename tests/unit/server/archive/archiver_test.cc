#include "server/archive/archiver.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "backup/crypt.h"
#include "tests/unit/server/archive/archiver_world.h"

namespace keel::server {
namespace {

using testing::IsEmpty;

TEST_F(ArchiverTest, EntriesAreArchivedWithinASecond) {
  PutFor(1'000);
  uint64_t worst_ms = 0;
  for (int i = 0; i < 500; ++i) {
    Put();
    world_.RunFor(10 * kMs);
    const ArchiveCounts counts = leader().archiver.counts();
    worst_ms = std::max(worst_ms, counts.exposure_ms);
    const Index oldest = counts.shipped.Next();
    if (oldest <= log_.last()) {
      const uint64_t waits_ms = (world_.now_us() - log_.CommittedUs(oldest)) / kMs;
      EXPECT_LE(waits_ms, counts.exposure_ms + 1) << "the reported exposure must not be too small";
    }
  }
  EXPECT_LE(worst_ms, 1'000u);
  EXPECT_FALSE(leader().archiver.counts().has_alarm);
  world_.RunFor(3'000 * kMs);
  EXPECT_EQ(leader().archiver.counts().exposure_ms, 0u);
  const auto report = Verified();
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
  EXPECT_GE(report.end.index, Index(number_));
}

TEST_F(ArchiverTest, ANewLeaderReportsAnExposureUntilItHasCaughtUp) {
  EXPECT_GT(leader().archiver.counts().exposure_ms, 0u);
  PutFor(2'000);
  world_.RunFor(3'000 * kMs);
  EXPECT_EQ(leader().archiver.counts().exposure_ms, 0u);
  Lead(1);
  EXPECT_GT(leader().archiver.counts().exposure_ms, 0u);
  EXPECT_EQ(members_[0]->archiver.counts().exposure_ms, 0u);
}

// The members' clocks differ by five seconds, but the log's time never goes back.
TEST_F(ArchiverTest, ChangesOfTheLeaderCauseNoGapAndNoOverlap) {
  for (int turn = 0; turn < 6; ++turn) {
    Lead(turn % 2);
    PutFor(700);
  }
  world_.RunFor(3'000 * kMs);
  const auto report = Verified();
  EXPECT_THAT(report.gaps, IsEmpty());
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
  const auto catalogue = Listed();
  EXPECT_EQ(catalogue.bases.size(), 1u);
  Index at = report.begin.index;
  for (const backup::SegmentObject& segment : catalogue.segments) {
    EXPECT_EQ(segment.first, at.Next()) << "no entry is archived twice";
    at = segment.last;
  }
}

// The cluster may be lost at any moment, also right after a base was written.
TEST_F(ArchiverTest, APeriodicBaseIsNeverAheadOfTheSegments) {
  PutFor(1'000);
  for (int i = 0; i < 60'000 && leader().archiver.counts().bases < 2; ++i) world_.RunFor(kMs);
  ASSERT_EQ(leader().archiver.counts().bases, 2U);
  EXPECT_THAT(Verified().gaps, IsEmpty());
}

TEST_F(ArchiverTest, ADeposedLeaderThatKeepsWritingDoesNoHarm) {
  PutFor(700);
  Member& old = leader();
  old.ship.SetStalled(true);
  Lead(1);
  PutFor(700);
  old.ship.SetStalled(false);
  PutFor(700);
  Lead(0);
  PutFor(700);
  world_.RunFor(3'000 * kMs);
  const auto report = Verified();
  EXPECT_THAT(report.gaps, IsEmpty());
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
}

TEST_F(ArchiverTest, FailedWritesRaiseTheAlarmUntilTheArchiverCatchesUp) {
  PutFor(1'000);
  FailWrites();
  PutFor(3'000);
  ArchiveCounts counts = leader().archiver.counts();
  EXPECT_TRUE(counts.has_alarm);
  EXPECT_GE(counts.failures, 2u);
  EXPECT_GE(counts.exposure_ms, 2'000u);
  ClearFaults();
  PutFor(3'000);
  counts = leader().archiver.counts();
  EXPECT_FALSE(counts.has_alarm);
  EXPECT_LE(counts.exposure_ms, 1'000u);
  EXPECT_EQ(counts.gaps, 0u);
  EXPECT_THAT(Verified().gaps, IsEmpty());
}

TEST_F(ArchiverTest, ASlowArchiveRaisesTheAlarm) {
  PutFor(1'000);
  leader().ship.SetStalled(true);
  PutFor(9'000);
  EXPECT_FALSE(leader().archiver.counts().has_alarm);
  PutFor(2'000);
  EXPECT_TRUE(leader().archiver.counts().has_alarm);
  leader().ship.SetStalled(false);
  PutFor(2'000);
  EXPECT_FALSE(leader().archiver.counts().has_alarm);
}

TEST_F(ArchiverTest, AnIdleClusterWritesOnlyTheTip) {
  PutFor(500);
  world_.RunFor(25'000 * kMs);  // until there is a base with the last puts
  const uint64_t segments = leader().archiver.counts().segments;
  const Index last = log_.last();
  const uint64_t wall_ms = leader().clock.WallMs();
  world_.RunFor(60'000 * kMs);
  EXPECT_EQ(leader().archiver.counts().segments, segments);
  EXPECT_EQ(leader().archiver.counts().bases, 2u);
  EXPECT_EQ(log_.last(), last) << "a mark must not cause another mark";
  const auto report = Verified();
  EXPECT_GE(report.whole_until_ms, wall_ms + 40'000);
}

TEST_F(ArchiverTest, ALeaderWithAFastClockDoesNotVouchForTheFuture) {
  PutFor(500);
  constexpr uint64_t kDayMs = 86'400'000;
  leader().clock.SetWallAheadUs(kDayMs * kMs);
  log_.leader_ahead_ms = kDayMs;
  world_.RunFor(60'000 * kMs);
  EXPECT_LE(Verified().whole_until_ms, leader().clock.WallMs() - kDayMs);
}

// The write already has its time stamp, but is committed later.
TEST_F(ArchiverTest, NoMomentIsVouchedForDuringAWrite) {
  PutFor(500);
  world_.RunFor(25'000 * kMs);
  log_.is_idle = false;
  world_.RunFor(15'000 * kMs);
  const uint64_t whole_until_ms = Verified().whole_until_ms;
  world_.RunFor(60'000 * kMs);
  EXPECT_EQ(Verified().whole_until_ms, whole_until_ms);
}

TEST_F(ArchiverTest, MakesNewBasesDuringWritesAndDeletesOldOnes) {
  PutFor(30'000);
  EXPECT_EQ(Verified().bases, 2u);
  PutFor(70'000);
  const auto report = Verified();
  EXPECT_THAT(report.gaps, IsEmpty());
  EXPECT_EQ(leader().archiver.counts().bases, 5u);
  const uint64_t now_ms = leader().clock.WallMs();
  EXPECT_LE(report.begin.time_ms, now_ms - 40'000)
      << "every moment of the retention time must be restorable";
  EXPECT_GE(report.begin.time_ms, now_ms - 82'000) << "older objects must be deleted";
}

TEST_F(ArchiverTest, MergesSmallSegments) {
  PutFor(40'000);
  const auto catalogue = Listed();
  const uint64_t written = leader().archiver.counts().segments;
  EXPECT_GT(written, 100u);
  EXPECT_LT(catalogue.ChainBehind(catalogue.bases.front().index).size(), 64u);
  EXPECT_LT(catalogue.segments.size(), written - 60) << "the oldest parts must be deleted";
  const auto report = Verified();
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
}

TEST_F(ArchiverTest, ALeaderWithAFastClockDeletesNothingTooEarly) {
  PutFor(70'000);
  const uint64_t kept_from_ms = leader().clock.WallMs() - 40'000;
  members_[1]->clock.SetWallAheadUs(uint64_t{8} * 86'400'000 * kMs);
  Lead(1);
  PutFor(5'000);
  const auto report = Verified();
  EXPECT_LE(report.begin.time_ms, kept_from_ms);
  EXPECT_THAT(report.gaps, IsEmpty());
}

TEST_F(ArchiverTest, AWriteStampedAYearAheadDelaysNeitherBasesNorDeletion) {
  PutFor(5'000);
  log_.Append(kv::PutOp{.key = "k", .value = "v"},
              leader().clock.WallMs() + uint64_t{365} * 86'400'000);
  PutFor(100'000);
  EXPECT_GE(leader().archiver.counts().bases, 5u);
  EXPECT_LE(Verified().bases, 4u);
}

// Nobody could restore an archive of which one part is encrypted and the other is not.
TEST_F(ArchiverTest, RefusesAKeyForAnArchiveWithoutEncryption) {
  for (const bool has_segments : {false, true}) {
    if (has_segments) PutFor(1'000);
    world_.RunFor(1'000 * kMs);
    const auto before = members_[0]->store.List().value();
    ASSERT_EQ(!Listed().segments.empty(), has_segments);
    const Member other(
        &world_, &log_, &files_, 2,
        {.cluster_id = kCluster, .member = NodeId(3), .key = std::string(backup::kKeyBytes, 'K')});
    Lead(2);
    log_.Append(kv::PutOp{.key = "k", .value = "v"}, other.clock.WallMs());
    world_.RunFor(1'000 * kMs);
    EXPECT_TRUE(other.archiver.counts().has_alarm);
    EXPECT_THAT(other.lines, testing::HasSubstr("--archive-key-file"));
    EXPECT_EQ(members_[0]->store.List().value(), before);
    Lead(0);
  }
}

}  // namespace
}  // namespace keel::server
