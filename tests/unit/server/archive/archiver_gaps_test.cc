// Tests that archivers lose no entries when leaders die or writes fail, and record a gap when the
// log deleted entries too early.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "backup/archive/position_record.h"
#include "backup/archive/segment.h"
#include "tests/unit/server/archive/archiver_world.h"

namespace keel::server {
namespace {

using testing::IsEmpty;

TEST_F(ArchiverTest, AFullLogCausesAGapAndANewBase) {
  PutFor(1'000);
  FailWrites();
  PutFor(2'000);
  log_.base = log_.last();  // the log has reached its size limit
  PutFor(2'000);
  EXPECT_TRUE(leader().archiver.counts().has_alarm);
  EXPECT_EQ(leader().archiver.counts().gaps, 1u);
  ClearFaults();
  PutFor(4'000);
  EXPECT_FALSE(leader().archiver.counts().has_alarm);
  const auto report = Verified();
  ASSERT_EQ(report.gaps.size(), 1u);
  EXPECT_GE(report.gaps.front().missing.last, log_.base);
  EXPECT_EQ(report.bases, 2u);
  // The next leader continues after the new base.
  Lead(1);
  PutFor(1'000);
  EXPECT_EQ(leader().archiver.counts().gaps, 0u);
  EXPECT_EQ(Verified().gaps.size(), 1u);
}

// The archive's machine loses power twice: after a leader died during a write, and after the next
// leader continued from the files that it found.
TEST_F(ArchiverTest, ANewLeaderSyncsTheFilesOfADeadOne) {
  PutFor(1'000);
  for (int turn = 0; turn < 4; ++turn) {
    FailSyncsOfNames();
    PutFor(1'000);  // the new files are visible but not durable
    world_.RunFor(2'500 * kMs);
    FailWrites();  // the write of a tip would sync the directory too
    Lead(1 - log_.leader);
    world_.RunFor(3'000 * kMs);  // there is nothing new to archive
    ClearFaults();
    log_.base = log_.marked;  // now only the archive has these entries
    files_.Crash({.mode = simfs::LossMode::kEverything});
    PutFor(1'000);
  }
  world_.RunFor(3'000 * kMs);
  const auto report = Verified();
  EXPECT_THAT(report.gaps, IsEmpty());
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
}

TEST_F(ArchiverTest, ANewLeaderSyncsTheDirectoryOfADeadOne) {
  files_.SetHook([](const simfs::Operation& operation) {
    simfs::Fault fault;
    if (operation.kind == simfs::OperationKind::kSyncDirectory && operation.path == "/") {
      fault = {.kind = simfs::Fault::Kind::kError, .status = Unavailable("gone")};
    }
    return fault;
  });
  PutFor(1'000);
  files_.SetHook({});
  Lead(1);
  PutFor(1'000);
  log_.base = log_.marked;
  files_.Crash({.mode = simfs::LossMode::kEverything});
  PutFor(2'000);
  EXPECT_THAT(Verified().gaps, IsEmpty());
  EXPECT_EQ(leader().archiver.counts().gaps, 0u);
}

// Writes keep failing, so the gap cannot be recorded until another member leads. A base whose
// upload had begun before the failure may already stand after the gap.
TEST_F(ArchiverTest, AGapIsRecordedBeforeTheEntriesAfterIt) {
  PutFor(1'000);
  FailWrites();
  PutFor(500);
  const Index behind = leader().archiver.counts().shipped;
  log_.base = log_.last();
  PutFor(2'000);
  EXPECT_EQ(leader().archiver.counts().gaps, 1u) << "the metrics must show the gap at once";
  Lead(1);
  PutFor(2'000);
  std::vector<std::string> order;
  files_.SetHook([&order](const simfs::Operation& operation) {
    if (operation.kind == simfs::OperationKind::kRename) order.push_back(operation.path);
    return simfs::Fault();
  });
  PutFor(3'000);
  files_.SetHook({});
  ASSERT_FALSE(order.empty());
  EXPECT_THAT(order.front(), testing::HasSubstr(Listed().gaps.at(0).name));
  EXPECT_TRUE(Listed().HasGapNote(behind));
  EXPECT_EQ(Verified().gaps.size(), 1u);
  EXPECT_EQ(leader().archiver.counts().gaps, 1u);
}

// The base was renamed to its name, but the sync of the directory failed. The next attempt finds
// the base. If the log has deleted entries after it by then, they form a gap of their own.
TEST_F(ArchiverTest, ABaseWhoseSyncFailedIsUsedIfItExists) {
  PutFor(1'000);
  FailWrites();
  PutFor(500);
  log_.base = log_.last();
  std::string renamed;
  files_.SetHook([&renamed](const simfs::Operation& operation) {
    simfs::Fault fault;
    if (operation.kind == simfs::OperationKind::kRename) renamed = operation.path;
    if (operation.kind == simfs::OperationKind::kSyncDirectory && renamed.ends_with(".keel")) {
      fault = {.kind = simfs::Fault::Kind::kError, .status = Unavailable("gone")};
    }
    return fault;
  });
  PutFor(4'000);
  ASSERT_NE(renamed, "");
  log_.base = log_.last();
  files_.SetHook({});
  PutFor(4'000);
  const backup::Catalogue catalogue = Listed();
  EXPECT_GE(catalogue.bases.size(), 3u);
  for (const backup::BaseObject& base : catalogue.bases) {
    const bool has_successor = std::ranges::any_of(catalogue.segments, [&](const auto& segment) {
      return segment.first <= base.index.Next() && base.index < segment.last;
    });
    EXPECT_TRUE(has_successor || catalogue.HasGapNote(base.index)) << base.name;
  }
  EXPECT_THAT(Verified().gaps, testing::Not(IsEmpty()));
}

TEST_F(ArchiverTest, ABaseAfterDeletedEntriesDoesNotHideTheGap) {
  PutFor(19'000);
  const Index shipped = leader().archiver.counts().shipped;
  PutFor(6'000);
  // The archive has a base, but has lost the entries that lead to it.
  for (const auto& segment : Listed().segments) {
    ASSERT_TRUE(segment.first <= shipped || leader().store.Remove({&segment.name, 1}).ok());
  }
  const auto catalogue = Listed();
  ASSERT_EQ(catalogue.bases.size(), 2u);
  const Index end = catalogue.segments.back().last;
  ASSERT_LT(end, catalogue.bases.back().index);
  log_.base = catalogue.bases.back().index;
  Lead(1);
  PutFor(2'000);
  EXPECT_EQ(leader().archiver.counts().gaps, 1u);
  EXPECT_TRUE(Listed().HasGapNote(end));
  EXPECT_EQ(Verified().gaps.size(), 1u);
}

// The old leader's write was still on its way when the next leader recorded the gap.
TEST_F(ArchiverTest, ASegmentThatArrivesAfterItsGapIsIgnored) {
  PutFor(1'000);
  const Index behind = leader().archiver.counts().shipped;
  std::vector<backup::ArchivedEntry> entries;
  for (Index at = behind.Next(); at <= log_.last(); at = at.Next()) {
    entries.push_back({.term = log_.term, .time_ms = leader().clock.WallMs(), .payload = "late"});
  }
  ASSERT_FALSE(entries.empty());
  const auto last = Listed().segments.back();
  const std::string bytes = members_[0]->store.Get(last.name).value();
  const auto segment = backup::OpenSegment({.name = last.name, .bytes = bytes, .key = {}});
  const auto sealed = backup::SealSegment(
      {.cluster_id = kCluster, .previous = segment->trailer.last, .entries = entries}, "");
  log_.base = log_.last();
  Lead(1);
  PutFor(1'500);
  ASSERT_TRUE(
      members_[0]
          ->store
          .Put(backup::SegmentName({behind.Next(), sealed->last.index}, last.stamp), sealed->bytes)
          .ok());
  Lead(0);
  PutFor(1'500);
  EXPECT_EQ(Verified().gaps.size(), 1u);
}

// The old leader's base and first segment arrive after its successor has listed the archive, and
// the successor has not yet applied all entries of that segment.
TEST_F(ArchiverTest, ANewChainBeginsAfterAllThatADeposedLeaderCanStillWrite) {
  PutFor(1'000);
  FailWrites();
  PutFor(500);
  log_.base = log_.last();
  const Term old_term = log_.term;
  const backup::BasePosition late_base = log_.position();
  backup::BaseWriter late_writer({.store = &leader().store,
                                  .view = log_.state().store().view(),
                                  .place = late_base,
                                  .cluster_id = kCluster,
                                  .stamp = {old_term}});
  backup::SegmentDraft late{
      .cluster_id = kCluster,
      .previous = backup::BeginChain(
          kCluster, {.index = late_base.index, .term = old_term, .time_ms = late_base.time_ms}),
      .begins_chain = true};
  const auto apply_old_entry = [&] {
    const Term term = std::exchange(log_.term, old_term);
    Put();
    log_.term = term;
    const raft::Entry& entry = log_.At(log_.last());
    late.entries.push_back({.kind = static_cast<uint8_t>(entry.kind),
                            .term = old_term,
                            .time_ms = log_.position().time_ms,
                            .payload = std::string(entry.payload.view())});
  };
  apply_old_entry();
  Lead(1);
  ClearFaults();
  leader().base.SetStalled(true);
  world_.RunFor(1'000 * kMs);
  apply_old_entry();
  leader().base.SetStalled(false);
  PutFor(2'000);

  while (!late_writer.Step().value()) {
  }
  const auto sealed = backup::SealSegment(late, "");
  const std::string name =
      backup::SegmentName({late_base.index.Next(), sealed->last.index}, {old_term});
  ASSERT_TRUE(leader().store.Put(name, sealed->bytes).ok());
  EXPECT_EQ(Verified().gaps.size(), 2U);
  EXPECT_TRUE(backup::CheckNoSegmentsAreLost({.store = &leader().store}, Listed(), 0).ok());
}

TEST_F(ArchiverTest, ALeaderThatIsElectedAgainBeginsNoChainAtTheBaseOfItsOldTerm) {
  leader().base.SetStalled(true);
  PutFor(1'000);
  Lead(0);
  PutFor(1'000);
  leader().base.SetStalled(false);
  PutFor(2'000);
  const backup::Catalogue catalogue = Listed();
  EXPECT_EQ(catalogue.Newest()->term, log_.term);
  EXPECT_EQ(catalogue.segments.at(0).first, catalogue.Newest()->index.Next());
}

TEST_F(ArchiverTest, ALateGapNoteOfADeposedLeaderCausesANewBase) {
  PutFor(1'000);
  const auto last = Listed().segments.back();
  const std::string bytes = leader().store.Get(last.name).value();
  const auto behind = backup::OpenSegment({.name = last.name, .bytes = bytes})->trailer.last;
  Lead(1);
  PutFor(1'000);
  const std::string note = backup::EncodeGapNote({.cluster_id = kCluster, .behind = behind});
  ASSERT_TRUE(members_[0]->store.Put(backup::GapName(behind.index, last.stamp), note).ok());
  PutFor(17'000);  // no periodic base is due yet
  const auto report = Verified();
  EXPECT_EQ(report.bases, 2U);
  EXPECT_EQ(report.gaps.size(), 1U);
}

TEST_F(ArchiverTest, AnEmptiedArchiveStartsWithANewBase) {
  PutFor(1'000);
  const std::vector<backup::ObjectInfo> objects = members_[0]->store.List().value();
  for (const backup::ObjectInfo& object : objects) {
    ASSERT_TRUE(members_[0]->store.Remove({&object.name, 1}).ok());
  }
  Lead(1);
  PutFor(2'000);
  const auto report = Verified();
  EXPECT_EQ(report.bases, 1u);
  EXPECT_GT(report.entries, 50u);
  EXPECT_EQ(leader().archiver.counts().gaps, 1u)
      << "an empty archive looks like one that is not mounted";
}

// The leader has begun an archive in the empty mount point. Its next segments then go to the real
// archive, which lacks their base.
TEST_F(ArchiverTest, AMountThatReturnsGetsANewBase) {
  Archiver::Options options = Member::UsualOptions(2);
  options.base_interval_ms = 3'600'000;
  options.maintenance_every_segments = 1'000;
  members_.push_back(std::make_unique<Member>(&world_, &log_, &files_, 2, options));
  Lead(2);
  std::map<std::string, std::string> hidden;
  const auto switch_mount = [&] {
    const auto shown = std::exchange(hidden, {});
    const std::vector<backup::ObjectInfo> objects = leader().store.List().value();
    for (const backup::ObjectInfo& object : objects) {
      hidden[object.name] = leader().store.Get(object.name).value();
      ASSERT_TRUE(leader().store.Remove({&object.name, 1}).ok());
    }
    for (const auto& [name, bytes] : shown) ASSERT_TRUE(leader().store.Put(name, bytes).ok());
  };
  PutFor(1'000);
  for (int turn = 0; turn < 2; ++turn) {
    switch_mount();
    PutFor(options.owner_check_ms + 2'000);
  }
  const backup::Catalogue catalogue = Listed();
  const auto chain = catalogue.ChainBehind(catalogue.Newest()->index);
  ASSERT_FALSE(chain.empty());
  EXPECT_EQ(chain.back().last, leader().archiver.counts().shipped);
  EXPECT_EQ(leader().archiver.counts().gaps, 2U);
}

TEST_F(ArchiverTest, SegmentsThatCannotBeMergedAreKept) {
  size_t refused = 0;
  files_.SetHook([&refused](const simfs::Operation& operation) {
    simfs::Fault fault;
    // Only merged segments are larger than this.
    if (operation.kind == simfs::OperationKind::kWrite && operation.path.ends_with(".kseg") &&
        operation.size_bytes > 10'000) {
      ++refused;
      fault = {.kind = simfs::Fault::Kind::kError, .status = ResourceExhausted("no space")};
    }
    return fault;
  });
  PutFor(40'000);
  files_.SetHook({});
  EXPECT_GT(refused, 0u);
  world_.RunFor(3'000 * kMs);
  const auto report = Verified();
  EXPECT_EQ(report.begin.index.value() + report.entries, report.end.index.value());
}

}  // namespace
}  // namespace keel::server
