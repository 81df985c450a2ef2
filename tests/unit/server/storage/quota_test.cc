#include <gtest/gtest.h>

#include "server/storage/disk_space.h"
#include "server/storage/quota.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::server {
namespace {

using Action = QuotaPlan::Action;

QuotaPlan::Step CompactHistoryTo(uint64_t revision) {
  return {.action = Action::kCompactHistory, .target = Revision(revision)};
}

// Tests the steps of a member with a quota of 1,000 bytes.
class QuotaPlanTest : public testing::Test {
 protected:
  QuotaPlan::Step Next(uint64_t size_bytes, uint64_t revision) {
    const QuotaPlan::Step step = plan_.Next({.limits = SizeLimits::OfQuota(1'000),
                                             .size_bytes = size_bytes,
                                             .live_bytes = live_bytes_,
                                             .revision = Revision(revision),
                                             .compacted = compacted_,
                                             .is_raised = is_raised_,
                                             .is_compacting = is_compacting_});
    if (step.action == Action::kCompactHistory) compacted_ = step.target;
    return step;
  }

  QuotaPlan plan_;
  uint64_t live_bytes_ = 0;
  Revision compacted_;
  bool is_raised_ = false;
  bool is_compacting_ = false;
};

TEST_F(QuotaPlanTest, CompactsHistoryBeforeRaisingTheAlarm) {
  EXPECT_EQ(Next(999, 100), QuotaPlan::Step());
  EXPECT_EQ(Next(1'000, 100), CompactHistoryTo(50));
  EXPECT_EQ(Next(950, 110), QuotaPlan::Step()) << "the first compaction freed enough";
  EXPECT_EQ(Next(1'001, 111), CompactHistoryTo(80));
  EXPECT_EQ(Next(1'001, 120), CompactHistoryTo(119));
  // Each time, new writes fill the freed space at once. The plan tries a few more compactions and
  // then raises the alarm.
  EXPECT_EQ(Next(1'001, 130), CompactHistoryTo(129));
  EXPECT_EQ(Next(1'001, 140), CompactHistoryTo(139));
  EXPECT_EQ(Next(1'001, 150).action, Action::kRaise);
}

TEST_F(QuotaPlanTest, RaisesTheAlarmAtOnceIfLiveDataFillsTheQuota) {
  live_bytes_ = 1'000;
  EXPECT_EQ(Next(999, 100), QuotaPlan::Step()) << "the storage engine has compressed the data";
  EXPECT_EQ(Next(1'000, 100).action, Action::kRaise);
  is_compacting_ = true;
  EXPECT_EQ(Next(1'000, 100).action, Action::kRaise);
}

TEST_F(QuotaPlanTest, AcceptsWritesUpToTheQuotaAfterAClientClearedTheAlarm) {
  is_raised_ = true;
  live_bytes_ = 950;
  EXPECT_EQ(Next(1'000, 100), CompactHistoryTo(99));
  is_raised_ = false;
  EXPECT_EQ(Next(950, 101), QuotaPlan::Step());
  live_bytes_ = 1'000;
  EXPECT_EQ(Next(1'000, 110).action, Action::kRaise);
}

TEST_F(QuotaPlanTest, OverwritingOneKeyForeverRaisesNoAlarm) {
  uint64_t revision = 0;
  for (int i = 0; i < 50; ++i) {
    revision += 100;
    EXPECT_EQ(Next(1'010, revision).action, Action::kCompactHistory);
    EXPECT_EQ(Next(500, revision), QuotaPlan::Step());
  }
}

TEST_F(QuotaPlanTest, ClearsTheAlarmAfterDeletedDataIsCompacted) {
  is_raised_ = true;
  live_bytes_ = 900;
  EXPECT_EQ(Next(1'100, 101), CompactHistoryTo(100));
  EXPECT_EQ(Next(1'100, 101), QuotaPlan::Step()) << "the operator compacts the newest revision";
  compacted_ = Revision(101);
  EXPECT_EQ(Next(1'100, 101), CompactHistoryTo(101))
      << "the operator's compaction has made data removable";
  EXPECT_EQ(Next(1'100, 101), QuotaPlan::Step());
  live_bytes_ = 895;
  EXPECT_EQ(Next(1'100, 102), QuotaPlan::Step())
      << "a rewrite of the state would free next to nothing";
  live_bytes_ = 880;
  EXPECT_EQ(Next(1'100, 103), CompactHistoryTo(102));
  EXPECT_EQ(Next(899, 103).action, Action::kLower);
}

// All members reach the quota at about the same time.
TEST_F(QuotaPlanTest, FreesCompactedDataBeforeCompactingMore) {
  compacted_ = Revision(50);
  EXPECT_EQ(Next(1'000, 100), CompactHistoryTo(50));
  EXPECT_EQ(Next(800, 101), QuotaPlan::Step());
  EXPECT_EQ(Next(1'000, 151), CompactHistoryTo(100));
}

TEST_F(QuotaPlanTest, RaisesTheAlarmIfWritesOutpaceACompaction) {
  EXPECT_EQ(Next(1'000, 100).action, Action::kCompactHistory);
  is_compacting_ = true;
  EXPECT_EQ(Next(1'249 + SizeLimits::kBufferedBytesMax, 200), QuotaPlan::Step());
  EXPECT_EQ(Next(1'250 + SizeLimits::kBufferedBytesMax, 300).action, Action::kRaise);
}

TEST_F(QuotaPlanTest, CompactsUnderTheAlarmWhatWasWrittenDuringACompaction) {
  EXPECT_EQ(Next(1'000, 100).action, Action::kCompactHistory);
  is_compacting_ = true;
  EXPECT_EQ(Next(1'100, 200), QuotaPlan::Step());
  is_raised_ = true;
  EXPECT_EQ(Next(1'100, 200), QuotaPlan::Step());
  is_compacting_ = false;
  EXPECT_EQ(Next(1'100, 200), CompactHistoryTo(199));
  EXPECT_EQ(Next(1'100, 201), QuotaPlan::Step());
}

TEST_F(QuotaPlanTest, CompactsUnderTheAlarmWhatWasWrittenAfterAShortCompaction) {
  EXPECT_EQ(Next(1'000, 100).action, Action::kCompactHistory);
  is_raised_ = true;
  EXPECT_EQ(Next(1'100, 200), CompactHistoryTo(199));
}

TEST_F(QuotaPlanTest, RetriesLessAndLessOftenWhileTheAlarmStays) {
  is_raised_ = true;
  int compactions = 0;
  for (int i = 0; i < 10'000; ++i) compactions += Next(1'100, 200) != QuotaPlan::Step();
  EXPECT_EQ(compactions, 10);
}

TEST_F(QuotaPlanTest, KeepsCompactingUnderTheAlarmWhatClaimsWrite) {
  is_raised_ = true;
  live_bytes_ = 1'050;
  EXPECT_EQ(Next(1'100, 200), CompactHistoryTo(199));
  EXPECT_EQ(Next(1'060, 201), QuotaPlan::Step());
  EXPECT_EQ(Next(1'070, 202), QuotaPlan::Step());
  EXPECT_EQ(Next(1'071, 203), CompactHistoryTo(202));
}

// Under the alarm, no write may follow the delete.
TEST_F(QuotaPlanTest, FreesInTheEndWhatTheNewestRevisionHasDeleted) {
  is_raised_ = true;
  for (int i = 0; i < 100; ++i) (void)Next(1'100, 200);
  EXPECT_EQ(compacted_, Revision(200));
}

TEST_F(QuotaPlanTest, ADeleteIsFreedSoonHoweverOldTheAlarmIs) {
  is_raised_ = true;
  live_bytes_ = 950;
  for (int i = 0; i < 5'000; ++i) (void)Next(1'100, 200);
  live_bytes_ = 0;
  for (int i = 0; i < 100; ++i) (void)Next(1'100, 201);
  EXPECT_EQ(compacted_, Revision(201));
}

TEST_F(QuotaPlanTest, RepeatsALostCompaction) {
  EXPECT_EQ(Next(1'000, 100), CompactHistoryTo(50));
  compacted_ = Revision();
  EXPECT_EQ(Next(1'000, 110), CompactHistoryTo(50));
}

constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kGiB = uint64_t{1} << 30;

TEST(DiskShares, LeaveAThirdOfASmallDiskToTheData) {
  for (const uint64_t total_bytes : {200 * kMiB, 400 * kMiB, kGiB, 10 * kGiB, 1'000 * kGiB}) {
    const DiskShares shares = ShareDisk(total_bytes);
    // Two spare segments, and two that are being written or dropped.
    const uint64_t log_bytes = shares.log_kept_bytes_max + 4 * shares.segment_bytes;
    EXPECT_LT(log_bytes + shares.free_bytes_min + shares.start_reserve_bytes, total_bytes * 2 / 3)
        << total_bytes;
  }
}

TEST(SizeLimits, OfADiskKeepSomeSpaceFree) {
  const auto limits_at = [](uint64_t available_bytes) {
    return SizeLimits::OfDisk({.available_bytes = available_bytes, .free_bytes_min = 100}, 1'000);
  };
  EXPECT_EQ(limits_at(150).quota_bytes, 1'050u);
  EXPECT_EQ(limits_at(50).quota_bytes, 950u);
  const DiskRoom full{.free_bytes_min = 100};
  EXPECT_EQ(SizeLimits::OfDisk(full, 5).quota_bytes, 0u) << "other files fill the disk";
}

TEST(QuotaPlan, FreesWhatTheNewestRevisionHasDeletedEvenIfNothingSeemsToFit) {
  QuotaPlan plan;
  QuotaPlan::Now now{
      .limits = {.quota_bytes = 0}, .size_bytes = kGiB, .revision = Revision(9), .is_raised = true};
  int compactions = 0;
  for (int poll = 0; poll < 1'000; ++poll) {
    const QuotaPlan::Step step = plan.Next(now);
    if (step.action != Action::kCompactHistory) continue;
    now.compacted = step.target;
    ++compactions;
  }
  EXPECT_EQ(now.compacted, now.revision);
  EXPECT_EQ(compactions, 2);
}

TEST(QuotaPlan, DoesNothingWithoutLimits) {
  QuotaPlan plan;
  EXPECT_EQ(plan.Next({.size_bytes = 1'000 * kGiB, .live_bytes = kGiB, .revision = Revision(9)}),
            QuotaPlan::Step());
}

class StartReserveTest : public testing::Test {
 protected:
  StartReserveTest() { EXPECT_TRUE(files_.CreateDirectory("/data").ok()); }
  [[nodiscard]] bool Exists() { return files_.Exists("/data/start_reserve").value(); }

  simfs::SimulatedFileSystem files_;
};

TEST_F(StartReserveTest, IsUsedOnlyByAStartOnANearlyFullDisk) {
  files_.SetCapacity(100 * kMiB);
  EXPECT_TRUE(CreateStartReserve(&files_, "/data").value());
  EXPECT_TRUE(Exists());
  EXPECT_FALSE(UseStartReserve(&files_, "/data").value()) << "the disk has enough space";
  const auto file = files_.OpenWritable("/data/other", OpenMode::kCreateNew);
  ASSERT_TRUE((*file)->Preallocate(70 * kMiB).ok());
  EXPECT_TRUE(UseStartReserve(&files_, "/data").value());
  EXPECT_FALSE(Exists());
}

TEST_F(StartReserveTest, IsNotCreatedOnANearlyFullDisk) {
  files_.SetCapacity(100 * kMiB);
  const auto file = files_.OpenWritable("/data/other", OpenMode::kCreateNew);
  ASSERT_TRUE((*file)->Preallocate(70 * kMiB).ok());
  EXPECT_FALSE(CreateStartReserve(&files_, "/data").value());
  EXPECT_FALSE(Exists());
}

TEST_F(StartReserveTest, AMemberOnAFullDiskSaysWhatToDo) {
  const Status status = ResourceExhausted("write /data/vote: No space left on device");
  EXPECT_EQ(ExplainFullDisk(status, &files_, "/data").message(), status.message())
      << "the disk has space";
  files_.SetCapacity(100 * kMiB);
  const auto file = files_.OpenWritable("/data/other", OpenMode::kCreateNew);
  ASSERT_TRUE((*file)->Preallocate(90 * kMiB).ok());
  EXPECT_NE(ExplainFullDisk(status, &files_, "/data").message().find("enlarge the disk"),
            std::string::npos);
}

}  // namespace
}  // namespace keel::server
