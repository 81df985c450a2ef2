// Tests how segments are merged, which objects are deleted, and how readers cope with both.
#include "backup/archive/retention.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <string>
#include <vector>

#include "backup/archive/archive_reader.h"
#include "backup/archive/merger.h"
#include "backup/crypt.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/backup/archive_world.h"
#include "tests/unit/backup/remote_store.h"

namespace keel::backup {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class MergerTest : public testing::Test {
 protected:
  // Adds segments of one entry each.
  void Add(size_t count, size_t payload_bytes = 1, bool begins_chain = false) {
    for (size_t i = 0; i < count; ++i) {
      const SegmentDraft draft{.previous = at_,
                               .begins_chain = begins_chain,
                               .revision = Revision(at_.index.value() + 101),
                               .entries = {{.payload = std::string(payload_bytes, 'x')}}};
      Advance(draft.entries[0], &at_);
      for (const SegmentDraft& one : merger_.Add(draft, at_)) {
        const uint64_t last = one.previous.index.value() + one.entries.size();
        EXPECT_EQ(one.revision, Revision(last + 100));
        merged_ +=
            std::to_string(one.previous.index.value() + 1) + "-" + std::to_string(last) + " ";
      }
    }
  }

  SegmentMerger merger_{3};
  ArchivePosition at_;
  std::string merged_;
};

TEST_F(MergerTest, MergesInTwoTiersAndNeverTheNewestSegment) {
  Add(3);
  EXPECT_EQ(merged_, "");
  Add(1);
  EXPECT_EQ(merged_, "1-3 ");
  Add(9);
  EXPECT_EQ(merged_, "1-3 4-6 7-9 10-12 1-9 ");
  Add(60);
  EXPECT_THAT(merged_, testing::Not(testing::HasSubstr("1-27 ")));
}

TEST_F(MergerTest, DoesNotMergeAcrossAGapOrANewChainOrAChangeOfTheLeader) {
  Add(2);
  at_.index = at_.index + 8;
  Add(2);
  Add(1, 1, /*begins_chain=*/true);
  Add(1);
  merger_.Clear();
  Add(4);
  EXPECT_EQ(merged_, "15-17 ");
}

TEST_F(MergerTest, AMergedSegmentHasAtMost8MiB) {
  Add(5, 3 << 20);
  EXPECT_EQ(merged_, "1-2 3-4 ");
  Add(1, 9 << 20);
  Add(4);
  EXPECT_EQ(merged_, "1-2 3-4 7-9 ");
}

class RetentionTest : public testing::Test {
 protected:
  static constexpr uint64_t kDayMs = 86'400'000;

  // Writes a base, and then segments of one put each, a millisecond apart.
  void AddBase(uint64_t time_ms, uint64_t segments = 1) {
    archive_.Put("k", "base", time_ms);
    const bool is_first = archive_.at().index.IsNone();
    if (!is_first) archive_.Seal();
    archive_.WriteBase(/*begins_chain=*/is_first);
    for (uint64_t i = 1; i <= segments; ++i) {
      archive_.Put("k", std::to_string(i), time_ms + i);
      archive_.Seal();
    }
  }
  void Apply(const PruneOptions& options) {
    ASSERT_TRUE(Prune(&archive_.store(), archive_.PlanToPrune(options), archive_.stamp()).ok());
  }
  ArchiveReport Verified() {
    ArchiveReport report = archive_.Verify().value();
    EXPECT_THAT(report.problems, IsEmpty());
    EXPECT_EQ(report.end, archive_.at());
    return report;
  }
  std::vector<uint64_t> TimesOfOldBases() {
    std::vector<uint64_t> times;
    for (const BaseObject& base : archive_.Listed().old_bases) times.push_back(base.time_ms);
    return times;
  }
  SegmentQueue QueueOn(ObjectStore* store) {
    return {{.store = store, .key = key_}, archive_.Listed().ChainBehind(Index(1))};
  }
  void ExpectAllEntries(SegmentQueue queue) {
    JoinPosition place{.at = {.index = Index(1), .term = archive_.stamp().term, .time_ms = 1'000}};
    for (SegmentObject object; !queue.empty();) {
      auto segment = queue.Take(&object);
      ASSERT_TRUE(segment.ok()) << segment.status();
      ASSERT_TRUE(Follow(*std::move(segment), &place).ok()) << object.name;
    }
    EXPECT_EQ(place.at, archive_.at());
  }

  const std::string key_ = std::string(kKeyBytes, 'K');
  simfs::SimulatedFileSystem files_;
  ArchiveWorld archive_{&files_, "/archive", key_};
};

TEST_F(RetentionTest, KeepsAllObjectsOfTheRetentionTime) {
  AddBase(5'000);
  AddBase(6'000);
  for (const PruneOptions& options : std::vector<PruneOptions>{
           {.from_ms = 0}, {.from_ms = 5'999}, {.from_ms = 9'000, .bases_min = 2}}) {
    EXPECT_EQ(archive_.PlanToPrune(options).start, std::nullopt);
    EXPECT_THAT(archive_.PlanToPrune(options).names, IsEmpty());
  }
  Apply({.from_ms = 6'000});
  EXPECT_EQ(Verified().begin.time_ms, 6'000u);
  EXPECT_EQ(archive_.Listed().objects, 3u) << "only the start, the base and its segment remain";
}

// A store may refuse any delete, and a crash may undo any.
TEST_F(RetentionTest, EverySubsetOfTheDeletesLeavesASoundArchiveThatTheNextPlanCleans) {
  archive_.merger.emplace(2);
  AddBase(5'000);
  archive_.NoteGap();
  archive_.Put("never", "archived", 5'500);
  archive_.WriteBase(/*begins_chain=*/true);
  AddBase(6'000, 2);
  const PruneOptions options{.from_ms = 6'000, .merged_before_ms = 9'000};
  const PrunePlan plan = archive_.PlanToPrune(options);
  ASSERT_EQ(plan.names.size(), 6u) << "two bases, two segments, a gap note and a merged part";
  std::vector<std::string> contents;
  for (const std::string& name : plan.names) contents.push_back(*archive_.store().Get(name));
  for (uint32_t subset = 0; subset < 1u << plan.names.size() && !HasFailure(); ++subset) {
    SCOPED_TRACE(subset);
    PrunePlan some{.start = plan.start};
    std::vector<std::string> left;
    for (size_t i = 0; i < plan.names.size(); ++i) {
      ASSERT_TRUE(archive_.store().Put(plan.names[i], contents[i]).ok());
      ((subset >> i & 1) != 0 ? some.names : left).push_back(plan.names[i]);
    }
    ASSERT_TRUE(Prune(&archive_.store(), some, {}).ok());
    EXPECT_EQ(Verified().begin.time_ms, 6'000u);
    EXPECT_THAT(archive_.PlanToPrune(options).names, testing::UnorderedElementsAreArray(left));
  }
}

TEST_F(RetentionTest, NothingIsDeletedIfTheStartCannotBeNoted) {
  AddBase(5'000);
  AddBase(6'000);
  const auto before = archive_.store().List().value();
  files_.SetHook([](const simfs::Operation& operation) {
    if (operation.kind != simfs::OperationKind::kCreate) return simfs::Fault();
    return simfs::Fault{.kind = simfs::Fault::Kind::kError, .status = ResourceExhausted("full")};
  });
  EXPECT_FALSE(Prune(&archive_.store(), archive_.PlanToPrune({.from_ms = 6'000}), {}).ok());
  EXPECT_EQ(archive_.store().List().value(), before);
}

TEST_F(RetentionTest, KeepsTheLastBaseOfEachDayBeforeTheStart) {
  for (const uint64_t day : {1, 2, 30, 31}) {
    AddBase(day * kDayMs);
    AddBase(day * kDayMs + 100);
  }
  Apply({.from_ms = 32 * kDayMs, .daily_bases = 2});
  EXPECT_THAT(TimesOfOldBases(), ElementsAre(2 * kDayMs + 100, 30 * kDayMs + 100));
  EXPECT_THAT(Verified().gaps, IsEmpty());
  Apply({.from_ms = 9'000 * kDayMs, .daily_bases = 2});
  EXPECT_EQ(TimesOfOldBases().size(), 2u) << "a clock that is far ahead must delete no more";
  AddBase(32 * kDayMs);
  Apply({.from_ms = 33 * kDayMs, .daily_bases = 2});
  EXPECT_THAT(TimesOfOldBases(), ElementsAre(30 * kDayMs + 100, 31 * kDayMs + 100));
  Apply({});
  EXPECT_THAT(TimesOfOldBases(), IsEmpty());
}

TEST_F(RetentionTest, KeepsAnOlderBaseIfTheNewerOneIsDamaged) {
  AddBase(5'000);
  AddBase(6'000);
  PruneOptions options{.from_ms = 9'000, .is_intact = [&](const BaseObject& base) {
                         return CheckBase({.store = &archive_.store(), .key = key_}, base).ok();
                       }};
  ASSERT_NE(archive_.PlanToPrune(options).start, std::nullopt);
  const std::string name = archive_.Listed().bases.back().name;
  const std::string bytes = archive_.store().Get(name).value();
  ASSERT_TRUE(archive_.store().Put(name, bytes.substr(0, bytes.size() - 1)).ok());
  EXPECT_EQ(archive_.PlanToPrune(options).start, std::nullopt);
  EXPECT_THAT(archive_.PlanToPrune(options).names, IsEmpty());
}

TEST_F(RetentionTest, RefusesABaseOfAnotherFormat) {
  AddBase(5'000);
  AddBase(6'000);
  ASSERT_TRUE(archive_.store().Put(archive_.Listed().bases.back().name, "KEELSNAP").ok());
  const PruneOptions options{.store = &archive_.store(), .from_ms = 9'000};
  EXPECT_EQ(PlanPrune(options, archive_.Listed()).status().code(), Code::kFailedPrecondition);
}

TEST_F(RetentionTest, ThePartsOfAMergedSegmentStayForAWhile) {
  archive_.merger.emplace(4);
  AddBase(1'000, 6);  // the first four are merged at 1,005 ms
  EXPECT_THAT(archive_.PlanToPrune({.merged_before_ms = 1'005}).names, IsEmpty());
  EXPECT_EQ(Verified().segments, 7u);
  Apply({.merged_before_ms = 1'006});
  const ArchiveReport report = Verified();
  EXPECT_EQ(report.segments, 3u);
  EXPECT_EQ(report.entries, 6u);
}

TEST_F(RetentionTest, ASegmentOfAnotherTermReplacesNothing) {
  const auto plan = [](Term term) {
    const Catalogue catalogue = Catalogue::Of({{SegmentName({Index(2), Index(9)}, {Term(1), 10})},
                                               {SegmentName({Index(4), Index(5)}, {term, 5})}});
    return PlanPrune({.merged_before_ms = 20}, catalogue)->names;
  };
  EXPECT_EQ(plan(Term(1)).size(), 1u);
  EXPECT_THAT(plan(Term(2)), IsEmpty());
}

TEST_F(RetentionTest, AReaderContinuesWithTheMergedSegmentIfAPartVanishes) {
  AddBase(1'000, 20);
  RemoteStore remote(&archive_.store());
  SegmentQueue queues[] = {QueueOn(&archive_.store()), QueueOn(&remote)};
  const Catalogue catalogue = archive_.Listed();
  SegmentDraft merged{.cluster_id = ArchiveWorld::kCluster};
  for (size_t i = 10; i < 15; ++i) {
    const Segment part = *ReadSegment({&archive_.store(), key_}, catalogue.segments[i]);
    if (i == 10) merged.previous = part.header.previous;
    merged.entries.push_back(part.entries.at(0));
    // The reader meets the first missing part in the middle of the merged segment.
    if (i >= 12) archive_.Remove(catalogue.segments[i].name);
  }
  archive_.Store(merged, archive_.stamp());
  for (SegmentQueue& queue : queues) ExpectAllEntries(std::move(queue));
}

TEST_F(RetentionTest, AReaderReportsASegmentThatVanishesWithoutAReplacement) {
  AddBase(1'000, 2);
  SegmentQueue queue = QueueOn(&archive_.store());
  archive_.Remove(archive_.Listed().segments[0].name);
  SegmentObject object;
  EXPECT_EQ(queue.Take(&object).status().code(), Code::kNotFound);
  EXPECT_TRUE(queue.Take(&object).ok());
}

TEST_F(RetentionTest, AReaderFetchesASegmentAgainThatWasDamagedOnItsWay) {
  AddBase(1'000, 20);
  RemoteStore remote(&archive_.store());
  const std::string unlucky = archive_.Listed().segments[9].name;
  std::atomic<size_t> fetches = 0;
  remote.on_get = [&](const std::string& name, std::string* bytes) {
    if (name == unlucky && ++fetches <= 2) (*bytes)[bytes->size() / 2] ^= 1;
  };
  ExpectAllEntries(QueueOn(&remote));
  EXPECT_EQ(remote.requests, 22u);
}

}  // namespace
}  // namespace keel::backup
