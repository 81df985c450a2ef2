// Tests of damage to a log in which a new leader has replaced entries. The old entries are still in
// the files, so they come back if the records that replaced them are lost. They must never follow a
// base of a higher term, because the Raft core refuses such a log at every start.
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

class ReplacedEntriesTest : public LogFixture {
 protected:
  void OpenEmptyLog() {
    log_.reset();
    files_ = std::make_unique<simfs::SimulatedFileSystem>();
    Open();
  }

  // Replaces 20 entries, compacts to the tenth new one, and loses the first two new ones.
  void OpenWithLostReplacement(uint64_t old_term) {
    OpenEmptyLog();
    ASSERT_EQ(Append(Entries(old_term, 1, 20)), Status::Ok());
    ASSERT_EQ(Append(Entries(2, 1, 15)), Status::Ok());
    ASSERT_EQ(log_->Compact(At(10, 2)), Status::Ok());
    DamageRecords(SegmentPath(1), kFirstRecordOffset + 2 * kMarkBytes + 20 * RecordBytes(20), 2);
    Open();
  }

  // Writes, replaces and compacts entries. Returns the final position of each index from 0 on.
  std::vector<Position> WriteRandomLog(Prng* random) {
    OpenEmptyLog();
    std::vector<Position> positions(1);
    uint64_t term = 1;
    for (int step = 0; step < 12; ++step) {
      const uint64_t base = log_->base().index.value();
      const uint64_t index = base + random->Below(positions.size() - base);
      const uint64_t choice = random->Below(4);
      if (choice == 0) Open();
      if (choice == 1) {
        EXPECT_EQ(log_->Compact(positions[index]), Status::Ok());
      } else if (choice == 2) {
        positions.resize(index + 1);
        ++term;
      }
      const auto entries = Entries(term, positions.size(), 1 + random->Below(6));
      EXPECT_EQ(Append(entries), Status::Ok());
      for (const StoredEntry& entry : entries) positions.push_back({entry.index, entry.term});
    }
    EXPECT_EQ(log_->Close(), Status::Ok());
    log_.reset();
    return positions;
  }

  // Damages up to three places, each of up to three records.
  void DamageRandomPlaces(Prng* random) {
    const std::vector<RecoveredSegment> segments = RecoverIt().segments;
    for (uint64_t places = 1 + random->Below(3); places > 0; --places) {
      const RecoveredSegment& segment = segments[random->Below(segments.size())];
      const uint64_t offset = random->Below(segment.end_offset - kFirstRecordOffset + 1);
      DamageRecords(segment.path, kFirstRecordOffset + offset, 1 + random->Below(3));
    }
  }
  void DamageRecords(const std::string& path, uint64_t offset, uint64_t count) {
    for (uint64_t i = 0; i < count; ++i) {
      ASSERT_EQ(files_->FlipBit(path, (offset + i * RecordBytes(20)) * 8), Status::Ok());
    }
  }

  // Opens the log as a member does, which resets a log that does not lead to its state.
  void OpenAsMember(const Position& state) {
    Collector collector;
    Log::Start start{Recover(files_.get(), options_, &collector, state).value(), ++salt_};
    if (start.recovered.Fit(state) == StateFit::kLogBehind) {
      start.reset_to = state;
      collector.OnCleared(state);
    }
    found_ = collector.contents();
    log_ = Log::Begin(files_.get(), options_, std::move(start)).value();
  }

  // Checks that the next start finds the same log, and that the log takes a new entry.
  void ExpectLogGoesOn() {
    LogContents expected = found_;
    CrashAndOpen();
    ASSERT_EQ(found_, expected) << found_.ToString() << " instead of " << expected.ToString();
    expected.Put(Entry(99, expected.Last().index.Next().value(), "next"));
    ASSERT_EQ(Append({expected.entries.back()}), Status::Ok());
    CrashAndOpen();
    ASSERT_FALSE(report_.damage.has_value()) << report_.damage->ToString();
    ASSERT_EQ(found_, expected);
  }
};

// The replaced entries may have a lower or a higher term than the new ones (Raft, figure 8).
TEST_F(ReplacedEntriesTest, ABaseBehindTheDamageRemovesEntriesThatContradictIt) {
  for (const uint64_t old_term : {1, 3}) {
    OpenWithLostReplacement(old_term);
    ASSERT_TRUE(report_.damage.has_value());
    EXPECT_EQ(report_.damage->first, Index(11));
    EXPECT_EQ(report_.last, At(10, 2));
    EXPECT_EQ(found_, LogContents{.base = At(10, 2)});
    ExpectLogGoesOn();
  }
}

TEST_F(ReplacedEntriesTest, RemovedEntriesStayAwayIfMoreDamageHidesTheContradiction) {
  OpenWithLostReplacement(3);
  DamageRecords(SegmentPath(1), kFirstRecordOffset + kMarkBytes + 9 * RecordBytes(20), 1);
  ExpectLogGoesOn();
}

TEST_F(ReplacedEntriesTest, AnyDamageLeavesALogThatRaftAccepts) {
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Prng random(seed);
    const std::vector<Position> positions = WriteRandomLog(&random);
    DamageRandomPlaces(&random);
    OpenAsMember(positions[random.Below(positions.size())]);
    ASSERT_EQ(found_.base, positions.at(found_.base.index.value()));
    Position previous = found_.base;
    for (const StoredEntry& entry : found_.entries) {
      ASSERT_EQ(entry.index, previous.index.Next());
      ASSERT_GE(entry.term, previous.term) << found_.ToString();
      previous = {entry.index, entry.term};
    }
    ASSERT_NO_FATAL_FAILURE(ExpectLogGoesOn());
  }
}

}  // namespace
}  // namespace keel::wal
