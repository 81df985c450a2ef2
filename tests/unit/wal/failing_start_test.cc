// Tests of starts of a log that must fail: the disk returns an error, or the records are intact but
// make no sense. Neither may be taken for the end of the log.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "tests/unit/wal/log_fixture.h"

namespace keel::wal {
namespace {

class FailingStartTest : public LogFixture {
 protected:
  // Writes the segments 1 to 4 with 40 entries, of which those of segment 1 are compacted.
  void WriteSegments() {
    files_ = std::make_unique<simfs::SimulatedFileSystem>();
    Open();
    for (uint64_t first = 1; first <= 40; first += 5) {
      ASSERT_EQ(Append(Entries(1, first, 5, 1'000)), Status::Ok());
    }
    ASSERT_EQ(log_->Compact(At(10, 1)), Status::Ok());
    log_.reset();
    ASSERT_EQ(Files().size(), 4u);
  }
  void Flip(uint64_t sequence, uint64_t offset) {
    ASSERT_EQ(files_->FlipBit(SegmentPath(sequence), offset * 8), Status::Ok());
  }
  // Returns whether the recovery has reported damage, even if the start has failed afterwards.
  bool TryStart(Status* status) {
    Collector collector;
    Result<Recovered> recovered = Recover(files_.get(), options_, &collector);
    *status = recovered.status();
    if (!recovered.ok()) return false;
    const bool is_damaged = recovered->report.damage.has_value();
    *status = Log::Begin(files_.get(), options_, {std::move(*recovered), ++salt_}).status();
    return is_damaged;
  }
};

TEST_F(FailingStartTest, AFailedOperationChangesNeitherTheEntriesNorTheReportOfDamage) {
  const std::map<std::string, std::function<void()>> logs = {
      {"intact", [] {}},
      {"a damaged entry in the middle", [&] { Flip(2, kFirstRecordOffset + 2'000); }},
      {"a damaged entry near the end", [&] { Flip(4, kFirstRecordOffset + 2'000); }},
      {"a missing segment", [&] { ASSERT_EQ(files_->Remove(SegmentPath(3)), Status::Ok()); }},
      {"a spare of another size", [&] { options_.segment_bytes *= 2; }},
      {"no header", [&] {
         Flip(4, 20);
         Flip(4, kHeaderCopyOffset + 20);
       }}};
  const LogOptions options = options_;
  for (const auto& [name, damage] : logs) {
    options_ = options;
    WriteSegments();
    damage();
    const simfs::Image image = files_->ImageNow();
    const bool is_damaged = RecoverIt().report.damage.has_value();
    const LogContents expected = found_;
    for (int fails_at = 0;; ++fails_at) {
      SCOPED_TRACE(name + ", operation " + std::to_string(fails_at));
      files_->Restore(image);
      int operations = 0;
      files_->SetHook([&](const simfs::Operation& /*operation*/) -> simfs::Fault {
        if (operations++ != fails_at) return {};
        return {.kind = simfs::Fault::Kind::kError, .status = DataLoss("Input/output error")};
      });
      Status status;
      const bool was_reported = TryStart(&status);
      files_->SetHook(nullptr);
      if (operations <= fails_at) break;
      ASSERT_THAT(status.ToString(), testing::HasSubstr("Input/output error"));
      CrashAndOpen();
      log_.reset();
      ASSERT_EQ(found_, expected);
      ASSERT_EQ(was_reported || report_.damage.has_value(), is_damaged);
    }
  }
}

TEST_F(FailingStartTest, AnIntactRecordThatDoesNotFollowItsPredecessorIsRefused) {
  for (const Record& record : {Record{.type = RecordType::kEntry, .index = Index(42)},
                               Record{.type = RecordType::kEntry, .index = Index(10)},
                               Record{.type = RecordType::kBase, .index = Index(41)},
                               Record{.type = RecordType::kBase, .index = Index(9)}}) {
    WriteSegments();
    const RecoveredSegment newest = RecoverIt().segments.back();
    Chain chain{newest.header.incarnation, newest.end_checksum};
    std::string bytes;
    AppendRecord(&bytes, record, &chain);
    const std::string_view piece = bytes;
    const auto file = files_->OpenWritable(newest.path, OpenMode::kExisting).value();
    ASSERT_EQ(file->WriteAt(newest.end_offset, {&piece, 1}), Status::Ok());
    Status status;
    TryStart(&status);
    EXPECT_EQ(status.code(), Code::kDataLoss);
    EXPECT_THAT(status.ToString(), testing::HasSubstr("does not follow its predecessor"));
  }
}

}  // namespace
}  // namespace keel::wal
