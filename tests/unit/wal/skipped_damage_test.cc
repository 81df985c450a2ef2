// Tests of damaged records that the member no longer needs. The recovery must keep every entry
// after them, and must still report the loss of any entry that the state lacks.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "tests/unit/wal/log_fixture.h"
#include "wal/recovery.h"

namespace keel::wal {
namespace {

class SkippedDamageTest : public LogFixture {
 protected:
  // Writes the entries 1 to 15 in three batches.
  void WriteThreeBatches() {
    Open();
    for (const uint64_t first : {1, 6, 11}) ASSERT_EQ(Append(Entries(1, first, 5)), Status::Ok());
    ASSERT_EQ(log_->Seal(), Status::Ok());
    log_.reset();
  }
  static uint64_t OffsetOf(uint64_t index) {
    return kFirstRecordOffset + ((index - 1) / 5 + 1) * kMarkBytes + (index - 1) * RecordBytes(20);
  }
  void Flip(uint64_t offset) {
    ASSERT_EQ(files_->FlipBit(SegmentPath(1), offset * 8), Status::Ok());
  }
  Recovered RecoverWith(const Position& state) {
    Collector collector;
    Recovered recovered = Recover(files_.get(), options_, &collector, state).value();
    found_ = collector.contents();
    report_ = recovered.report;
    return recovered;
  }
  void OpenWith(const Position& state) {
    log_.reset();
    log_ = Log::Begin(files_.get(), options_, {RecoverWith(state), ++salt_}).value();
  }

  // Writes several segments with a restart, a replaced tail and a compaction.
  LogContents WriteVariedLog() {
    Open();
    EXPECT_EQ(Append(Entries(1, 1, 10, 700)), Status::Ok());
    EXPECT_EQ(Append(Entries(1, 11, 10, 700)), Status::Ok());
    EXPECT_EQ(Append(Entries(2, 18, 4)), Status::Ok());
    EXPECT_EQ(log_->Compact(At(3, 1)), Status::Ok());
    EXPECT_EQ(log_->Close(), Status::Ok());
    Open();
    EXPECT_EQ(Append(Entries(2, 22, 3)), Status::Ok());
    EXPECT_EQ(Append(Entries(3, 24, 3)), Status::Ok());
    EXPECT_EQ(log_->Seal(), Status::Ok());
    log_.reset();
    (void)RecoverIt();
    return found_;
  }
  // Checks that the log has all entries of `whole` after the state, also after the next start.
  void ExpectNoLoss(LogContents whole, const Position& state) {
    ASSERT_EQ(report_.last, whole.Last());
    ASSERT_LE(report_.base.index, state.index);
    whole.DropTo(state);
    OpenWith(state);
    ASSERT_EQ(log_->TermAt(state.index), state.term);
    if (!whole.entries.empty()) {
      ASSERT_EQ(Read(whole.First().value(), whole.Last().index.value()).value(), whole.entries);
    }
    CrashAndOpen();
    ASSERT_FALSE(report_.damage.has_value()) << report_.damage->ToString();
    found_.DropTo(state);
    ASSERT_EQ(found_, whole);
  }
};

TEST_F(SkippedDamageTest, AnAppliedEntryIsNoLoss) {
  WriteThreeBatches();
  Flip(OffsetOf(7) + 41);
  OpenWith(At(7, 1));
  ASSERT_FALSE(report_.damage.has_value()) << report_.damage->ToString();
  ASSERT_EQ(report_.skipped.size(), 1u);
  EXPECT_EQ(report_.skipped[0].path, SegmentPath(1));
  EXPECT_EQ(report_.skipped[0].offset, OffsetOf(7));
  EXPECT_TRUE(report_.relies_on_state);
  EXPECT_EQ(log_->base(), At(7, 1));
  EXPECT_EQ(Read(8, 15).value(), Entries(1, 8, 8));
  CrashAndOpen();
  EXPECT_FALSE(report_.damage.has_value()) << "the new base must not depend on the state";
  EXPECT_FALSE(report_.relies_on_state);
  EXPECT_EQ(found_.entries, Entries(1, 8, 8));
}

TEST_F(SkippedDamageTest, AnEntryThatTheStateLacksIsALoss) {
  WriteThreeBatches();
  Flip(OffsetOf(7) + 41);
  for (const Position& state : {At(6, 1), At(7, 2)}) {
    (void)RecoverWith(state);
    ASSERT_TRUE(report_.damage.has_value());
    EXPECT_EQ(report_.damage->offset, OffsetOf(7));
    EXPECT_EQ(found_.entries, Entries(1, 1, 6));
  }
}

TEST_F(SkippedDamageTest, TheLogEndsAtTheFirstEntryThatIsLost) {
  WriteThreeBatches();
  Flip(OffsetOf(2) + 41);
  Flip(OffsetOf(13) + 41);
  (void)RecoverWith(At(6, 1));
  ASSERT_TRUE(report_.damage.has_value());
  EXPECT_EQ(report_.damage->offset, OffsetOf(13));
  EXPECT_EQ(report_.last, At(12, 1));
  EXPECT_EQ(report_.base, At(3, 1));
}

TEST_F(SkippedDamageTest, AMarkIsNoLossEvenWithoutAState) {
  WriteThreeBatches();
  Flip(OffsetOf(6) - 20);
  Open();
  EXPECT_FALSE(report_.damage.has_value());
  EXPECT_EQ(report_.skipped.size(), 1u);
  EXPECT_EQ(Read(1, 15).value(), Entries(1, 1, 15));
}

TEST_F(SkippedDamageTest, AMissingSegmentOfAppliedEntriesIsNoLoss) {
  Open();
  for (const uint64_t first : {1, 11, 21}) {
    ASSERT_EQ(Append(Entries(1, first, 10, 1000)), Status::Ok());
  }
  log_.reset();
  ASSERT_EQ(files_->Remove(SegmentPath(2)), Status::Ok());
  EXPECT_TRUE(RecoverWith(At(19, 1)).report.damage.has_value());
  OpenWith(At(20, 1));
  ASSERT_EQ(report_.skipped.size(), 1u);
  EXPECT_EQ(report_.skipped[0].path, SegmentPath(2));
  EXPECT_EQ(Read(21, 30).value(), Entries(1, 21, 10, 1000));
}

TEST_F(SkippedDamageTest, NoBitMattersIfTheStateHasAllEntries) {
  const LogContents whole = WriteVariedLog();
  const simfs::Image image = files_->ImageNow();
  for (const auto& [path, bytes] : image.files) {
    const size_t end = bytes->find_last_not_of('\0') + 1;
    for (uint64_t offset = kFirstRecordOffset; offset < end; offset += 7) {
      SCOPED_TRACE(path + " offset " + std::to_string(offset));
      log_.reset();
      files_ = std::make_unique<simfs::SimulatedFileSystem>(image);
      ASSERT_EQ(files_->FlipBit(path, offset * 8 + offset % 8), Status::Ok());
      ASSERT_FALSE(RecoverWith(whole.Last()).report.damage.has_value());
      ASSERT_NO_FATAL_FAILURE(ExpectNoLoss(whole, whole.Last()));
    }
  }
}

TEST_F(SkippedDamageTest, SeveralBitsLoseNoEntryWithoutAReport) {
  const LogContents whole = WriteVariedLog();
  const simfs::Image image = files_->ImageNow();
  Prng prng(1);
  int skipped = 0;
  for (int sample = 0; sample < 3000; ++sample) {
    SCOPED_TRACE(sample);
    log_.reset();
    files_ = std::make_unique<simfs::SimulatedFileSystem>(image);
    for (uint64_t flips = prng.Between(1, 3); flips > 0; --flips) {
      const uint64_t sequence = prng.Between(1, 3);
      // The last mark stays intact: without it, the last batch looks like an unfinished write.
      const uint64_t size_bytes = sequence == 3 ? 2 * kMarkBytes + 6 * RecordBytes(20) : 8000;
      const uint64_t bit = 8 * kFirstRecordOffset + prng.Below(8 * size_bytes);
      ASSERT_EQ(files_->FlipBit(SegmentPath(sequence), bit), Status::Ok());
    }
    const StoredEntry& applied = whole.entries[prng.Below(whole.entries.size())];
    const Position state{applied.index, applied.term};
    if (RecoverWith(state).report.damage.has_value()) continue;
    skipped += report_.relies_on_state ? 1 : 0;
    ASSERT_NO_FATAL_FAILURE(ExpectNoLoss(whole, state));
  }
  EXPECT_GT(skipped, 300);
}

}  // namespace
}  // namespace keel::wal
