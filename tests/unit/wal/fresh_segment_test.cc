// Tests that a purge gets rid of the log's old files, and of nothing else.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "tests/unit/wal/log_fixture.h"

namespace keel::wal {
namespace {

class FreshSegmentTest : public LogFixture {};

TEST_F(FreshSegmentTest, NoByteFromBeforeAFreshSegmentOutlastsItsEntries) {
  const auto count_old_files = [this] {
    return std::ranges::count_if(files_->ImageNow().files, [](const auto& file) {
      return file.second->find("oooooooo") != std::string::npos;
    });
  };
  Open();
  for (uint64_t index = 1; index <= 100; ++index)
    ASSERT_EQ(Append({Entry(1, index, std::string(1000, 'o'))}), Status::Ok());
  ASSERT_EQ(log_->Compact(At(60, 1)), Status::Ok());
  ASSERT_EQ(log_->BeginFreshSegment(), Status::Ok());
  ASSERT_EQ(Append(Entries(1, 101, 3)), Status::Ok());
  ASSERT_EQ(log_->Compact(At(99, 1)), Status::Ok());
  EXPECT_TRUE(log_->has_stale_segments());
  EXPECT_EQ(count_old_files(), 1);
  ASSERT_EQ(log_->Compact(At(100, 1)), Status::Ok());
  EXPECT_FALSE(log_->has_stale_segments());
  CrashAndOpen();
  EXPECT_EQ(count_old_files(), 0);
  EXPECT_EQ(found_.entries, Entries(1, 101, 3));
}

TEST_F(FreshSegmentTest, FreshSegmentsWithoutRecordsLoseNoEntry) {
  Open();
  ASSERT_EQ(Append(Entries(1, 1, 3)), Status::Ok());
  for (int i = 0; i < 2; ++i) ASSERT_EQ(log_->BeginFreshSegment(), Status::Ok());
  CrashAndOpen();
  EXPECT_EQ(found_.entries, Entries(1, 1, 3));
  EXPECT_FALSE(report_.damage.has_value());
  // No later compaction would drop the segments of a log without entries.
  ASSERT_EQ(log_->Compact(At(3, 1)), Status::Ok());
  ASSERT_EQ(log_->BeginFreshSegment(), Status::Ok());
  EXPECT_FALSE(log_->has_stale_segments());
  CrashAndOpen();
  EXPECT_EQ(report_.base, At(3, 1));
  EXPECT_FALSE(report_.damage.has_value());
}

}  // namespace
}  // namespace keel::wal
