// Tests which promises the retention takes back, and what a check then deletes or misses.
#include "server/backup/archive/retention.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "server/backup/archive/check.h"
#include "tests/support/backup/unreliable_store.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/archive_world.h"

namespace keel::backup {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

constexpr uint64_t kOneDayMs = 86'400'000;

class RetentionTest : public testing::Test {
 protected:
  // Writes two bases a day, with two pieces after each, and a new timeline every day.
  RetentionTest() {
    for (uint64_t now_ms = kOneDayMs; now_ms < 6 * kOneDayMs; now_ms += kOneDayMs / 2) {
      if (now_ms % kOneDayMs == 0) archive_.BeginTimeline(now_ms / kOneDayMs);
      archive_.Put("k", "base", now_ms);
      archive_.WriteBase(/*begins_chain=*/now_ms == kOneDayMs);
      for (const uint64_t later_ms : {1, 2}) {
        archive_.Put("k", "piece", now_ms + later_ms);
        archive_.Seal();
      }
    }
    archive_.WriteManifest();
  }

  // Returns the times of the bases in half days.
  static std::vector<uint64_t> TimesOf(std::span<const Base> bases) {
    std::vector<uint64_t> times;
    for (const Base& base : bases) times.push_back(base.at.time_ms / (kOneDayMs / 2));
    return times;
  }
  CheckFindings Check(const std::optional<Catalogue>& settled) {
    return CheckArchive({.place = &place_, .newest = archive_.WriteManifest(), .settled = settled})
        .value();
  }
  std::set<std::string> Stored() {
    std::set<std::string> paths;
    const std::vector<std::string> listed = archive_.folder().ListNames().value();
    for (const std::string& name : listed) {
      const auto inner = archive_.folder().Folder(name)->ListNames();
      if (!inner.ok()) paths.insert(name);
      for (const std::string& file : inner.value_or(std::vector<std::string>()))
        paths.insert(name + "/" + file);
    }
    return paths;
  }
  // Returns a catalogue with a run and a timeline for each step, and a base for some.
  static Catalogue Grow(const Retention& retention, uint64_t steps, uint64_t base_every) {
    Catalogue grown;
    for (uint64_t i = 0; i < steps; ++i) {
      const uint64_t timeline = base_every == 1 ? 1 : ~i;
      if (grown.timelines.empty() || base_every != 1) grown.timelines.push_back({timeline, i});
      if (i % base_every == 0) grown.bases.push_back({timeline, i + 1, {.index = Index(i + 1)}});
      grown.runs.push_back({timeline, i, 1, 0, {Index(i + 1)}, {Index(i + 2)}});
      if (i % 100 == 0 || i + 1 == steps) Prune(retention, &grown);
    }
    return grown;
  }

  simfs::SimulatedFileSystem files_;
  ArchiveWorld archive_{&files_, "/archive"};
  Catalogue& catalogue_ = archive_.catalogue;
  StoreFaults faults_;
  UnreliableStore place_{archive_.place().Folder(""), &faults_};
};

TEST_F(RetentionTest, KeepsTheRetentionTimeAndTheLastBaseOfEachDayBefore) {
  Prune({.retention_ms = kOneDayMs + 3, .daily_bases = 2}, &catalogue_);
  EXPECT_THAT(TimesOf(catalogue_.RecentBases()), ElementsAre(8, 9, 10, 11));
  EXPECT_THAT(TimesOf(catalogue_.DailyBases()), ElementsAre(5, 7));
  EXPECT_EQ(catalogue_.runs.front().begin.index, catalogue_.start);
  EXPECT_THAT(catalogue_.Gaps(), IsEmpty());
}

TEST_F(RetentionTest, KeepsAnOlderBaseIfTheNewerOneIsLost) {
  catalogue_.bases[6].is_lost = true;
  Prune({.retention_ms = kOneDayMs + 3}, &catalogue_);
  EXPECT_THAT(TimesOf(catalogue_.bases), ElementsAre(7, 8, 9, 10, 11));
}

TEST_F(RetentionTest, KeepsAnOlderBaseIfTheNewerOneIsDamaged) {
  Prune({.retention_ms = kOneDayMs + 3}, &catalogue_, {.damaged = {catalogue_.bases[6].id()}});
  EXPECT_THAT(TimesOf(catalogue_.bases), ElementsAre(7, 8, 9, 10, 11));
}

TEST_F(RetentionTest, ALostDailyBaseStaysUntilItsDaysAreOver) {
  const Retention retention{.retention_ms = kOneDayMs + 3, .daily_bases = 2};
  Prune(retention, &catalogue_);
  catalogue_.bases[0].is_lost = catalogue_.bases[1].is_lost = true;
  Prune(retention, &catalogue_);
  EXPECT_THAT(TimesOf(catalogue_.DailyBases()), ElementsAre(5, 7));
  Prune({.retention_ms = retention.retention_ms, .daily_bases = 1}, &catalogue_);
  EXPECT_THAT(TimesOf(catalogue_.DailyBases()), ElementsAre(7));
}

TEST_F(RetentionTest, ATimelineIsRememberedUntilItsObjectsCanBeDeleted) {
  Catalogue grown = Grow({}, 2 * kTimelinesKept, 100);
  const Timeline oldest = grown.timelines.front();
  grown.uptime_ms = 1;
  Prune({.retention_ms = 1}, &grown);
  EXPECT_EQ(grown.bases.size(), 1u);
  EXPECT_TRUE(Includes(grown.timelines, oldest));
}

TEST_F(RetentionTest, AFolderWithoutManifestsIsALoss) {
  const std::vector<std::string> names = archive_.folder().ListNames().value();
  for (const std::string& name : names) {
    if (ManifestId::Parse(name).has_value()) {
      ASSERT_TRUE(archive_.folder().Remove(std::vector{name}).ok());
    }
  }
  EXPECT_EQ(ListHeads(&place_, {}).status().code(), Code::kDataLoss);
}

TEST_F(RetentionTest, TooManyBasesCostNoMoment) {
  const Catalogue grown = Grow({}, kBasesMax + 200, 1);
  EXPECT_EQ(grown.bases.size(), kBasesMax);
  EXPECT_EQ(grown.EndAfter(grown.bases.front()).index, Index(kBasesMax + 201));
  EXPECT_EQ(grown.bases.front().at.index, Index(1));
}

TEST_F(RetentionTest, TheCatalogueStaysBoundedHoweverOftenTheLeaderChanges) {
  const Catalogue grown = Grow({}, 2 * kRunsMax, 100);
  EXPECT_THAT(grown.runs.size(), testing::AllOf(testing::Le(kRunsMax), testing::Gt(kRunsMax / 2)));
  EXPECT_LT(EncodeCatalogue(grown).body.size(), 250'000u);
  EXPECT_NE(grown.BaseOfEnd(), nullptr);
}

TEST_F(RetentionTest, ACheckLeavesExactlyWhatIsPromised) {
  Prune({.retention_ms = kOneDayMs, .daily_bases = 1}, &catalogue_);
  const size_t stored = Stored().size();
  EXPECT_THAT(Check(std::nullopt).lost, IsEmpty());
  EXPECT_EQ(Stored().size(), stored + 1) << "without a settled catalogue, nothing is deleted";
  std::vector<std::string> promised = archive_.Promised();
  EXPECT_TRUE(Check(catalogue_).cleaned.ok());
  promised.push_back(archive_.NewestManifest());
  EXPECT_THAT(Stored(), testing::UnorderedElementsAreArray(promised));
  EXPECT_THAT(archive_.Problems(), IsEmpty());
}

TEST_F(RetentionTest, WhatTheTimelineHasStoredSinceIsNoGarbage) {
  const Catalogue settled = catalogue_;
  for (uint64_t i = 1; i <= 6; ++i) {
    archive_.Put("k", "v", 6 * kOneDayMs + i);
    archive_.Seal();
    if (i == 3) archive_.WriteBase(/*begins_chain=*/false);
  }
  (void)Check(settled);
  EXPECT_THAT(archive_.Problems(), IsEmpty());
}

TEST_F(RetentionTest, WithAForkOnlyTheOwnTimelineIsCleaned) {
  Catalogue copy = catalogue_;
  copy.timelines.push_back({0xc0, copy.serial() + 1});
  copy.checkpoint.index = copy.runs.back().end.index;
  const Manifest manifest{.catalogue = copy,
                          .times = {.index = copy.checkpoint.index,
                                    .revision = copy.runs.back().revision,
                                    .clock = {},
                                    .jumps = {}}};
  ASSERT_TRUE(archive_.folder()
                  .Put(ManifestId{copy.timelines.back()}.Name(), EncodeManifest(manifest, {}))
                  .ok());
  archive_.BeginTimeline(9);
  Prune({.retention_ms = 1}, &catalogue_);
  EXPECT_THAT(Check(catalogue_).forks, ElementsAre(0xc0));
  const auto other = OpenArchive(&place_, {.timeline = TimelineName(0xc0)});
  EXPECT_THAT(VerifyArchive(other.value())->problems, IsEmpty());
}

TEST_F(RetentionTest, OnlyAReadConfirmsALossAndAnObjectCanComeBack) {
  faults_.on_list = [](std::vector<std::string>* names) { names->clear(); };
  EXPECT_THAT(Check(catalogue_).lost, IsEmpty());
  const ObjectId piece = catalogue_.runs.back().ObjectAt(0);
  for (const ObjectId& object : {catalogue_.bases[2].id(), piece}) archive_.Remove(object.Path());
  const std::vector<ObjectId> lost = Check(catalogue_).lost;
  EXPECT_THAT(lost, ElementsAre(catalogue_.bases[2].id(), piece));
  MarkLost(lost, &catalogue_);
  EXPECT_EQ(catalogue_.CountLost(), 2u);
  EXPECT_EQ(catalogue_.BaseOfEnd(), nullptr);
  MarkLost({}, &catalogue_);
  EXPECT_EQ(catalogue_.BaseOfEnd(), &catalogue_.bases.back());
}

}  // namespace
}  // namespace keel::backup
