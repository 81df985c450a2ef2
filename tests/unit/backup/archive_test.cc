#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "backup/archive/archive_reader.h"
#include "backup/archive/position_record.h"
#include "backup/archive/retention.h"
#include "backup/blocks.h"
#include "backup/crypt.h"
#include "base/prng.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/backup/archive_world.h"
#include "tests/unit/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const std::string kArchiveKey(kKeyBytes, 'K');

class ArchiveTest : public testing::Test {
 protected:
  // Writes a base, and three segments of a few puts each.
  static void Fill(ArchiveWorld* archive, int per_segment = 3) {
    uint64_t now_ms = 5'000;
    archive->Put("first", "value", now_ms);
    archive->WriteBase(/*begins_chain=*/true);
    for (int segment = 0; segment < 3; ++segment) {
      for (int i = 0; i < per_segment; ++i) {
        now_ms += 10;
        archive->Put("k" + std::to_string(i), "value " + std::to_string(now_ms), now_ms);
      }
      archive->Seal();
    }
  }
  // Flips a bit in every `step`th byte of each object, and truncates each object there. Verify must
  // find every change.
  void ExpectEveryChangeFound(ArchiveWorld* archive, size_t step) {
    const auto objects = archive->store().List().value();
    for (const ObjectInfo& object : objects) {
      const std::string path = "/archive/" + object.name;
      const std::string whole = ReadBytes(&files_, path);
      for (size_t at = 0; at < whole.size(); at += step) {
        std::string changed = whole;
        changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
        WriteBytes(&files_, path, changed);
        const auto report = archive->Verify();
        ASSERT_TRUE(!report.ok() || !report->problems.empty())
            << "byte " << at << " of " << object.name;
        WriteBytes(&files_, path, std::string_view(whole).substr(0, at));
        const auto cut = archive->Verify();
        ASSERT_TRUE(!cut.ok() || !cut->problems.empty())
            << object.name << " cut to " << at << " of " << whole.size();
      }
      WriteBytes(&files_, path, whole);
    }
    const auto report = archive->Verify();
    ASSERT_TRUE(report.ok()) << report.status();
    EXPECT_THAT(report->problems, IsEmpty());
  }

  simfs::SimulatedFileSystem files_;
};

TEST_F(ArchiveTest, TheReaderReturnsAllSealedEntries) {
  for (const std::string& key : {std::string(), kArchiveKey}) {
    ArchiveWorld archive(&files_, key.empty() ? "/plain" : "/sealed", key);
    Fill(&archive);
    const Catalogue catalogue = archive.Listed();
    ASSERT_EQ(catalogue.bases.size(), 1u);
    ASSERT_EQ(catalogue.segments.size(), 3u);
    const BaseObject& base = catalogue.bases.front();
    ArchiveReader reader(
        {.store = &archive.store(),
         .key = key,
         .cluster_id = ArchiveWorld::kCluster,
         .catalogue = &catalogue,
         .base = {.index = base.index, .term = base.term, .time_ms = base.time_ms}});
    size_t count = 0;
    while (true) {
      const auto entries = reader.Next();
      ASSERT_TRUE(entries.ok()) << entries.status();
      if (entries->empty()) break;
      for (const ArchivedEntry& entry : *entries) {
        ++count;
        EXPECT_EQ(entry.time_ms, archive.moments()[count].time_ms);
      }
    }
    EXPECT_EQ(count, 9u);
    EXPECT_EQ(reader.at(), archive.at());
  }
}

TEST_F(ArchiveTest, VerifyReportsTheContentsOfAnArchive) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  const auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  EXPECT_THAT(report->gaps, IsEmpty());
  EXPECT_EQ(report->cluster_id, ArchiveWorld::kCluster);
  EXPECT_EQ(report->entries, 9u);
  EXPECT_EQ(report->begin.time_ms, 5'000u);
  EXPECT_EQ(report->end, archive.at());
}

TEST_F(ArchiveTest, FindsEveryFlippedBitAndEveryTruncation) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  archive.PutTip(9'000);
  ExpectEveryChangeFound(&archive, 1);
}

TEST_F(ArchiveTest, FindsFlippedBitsAndTruncationsInALargeEncryptedArchive) {
  ArchiveWorld archive(&files_, "/archive", kArchiveKey);
  Fill(&archive, 200);
  ExpectEveryChangeFound(&archive, 97);
}

TEST_F(ArchiveTest, AnEncryptedArchiveRequiresItsKey) {
  ArchiveWorld archive(&files_, "/archive", kArchiveKey);
  Fill(&archive);
  for (const std::string& key : {std::string(), std::string(kKeyBytes, 'X')}) {
    const auto report = VerifyArchive({.store = &archive.store(), .key = key});
    EXPECT_EQ(report.status().code(), Code::kFailedPrecondition);
    EXPECT_THAT(std::string(report.status().message()), HasSubstr("--key-file"));
  }
}

TEST_F(ArchiveTest, FindsALostSegment) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  archive.Remove(archive.Listed().segments[1].name);
  const auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, ElementsAre(HasSubstr("from index 5 to 7 are missing")));
}

TEST_F(ArchiveTest, AGapBeforeANewBaseIsNoDamage) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  for (int i = 0; i < 5; ++i) archive.Put("never", "archived", 6'000);
  archive.WriteBase(/*begins_chain=*/true);
  auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  ASSERT_EQ(report->gaps.size(), 1u)
      << "the gap must be reported before any entry follows the base";
  archive.Put("later", "x", 7'000);
  archive.Seal();
  report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  ASSERT_EQ(report->gaps.size(), 1u);
  EXPECT_EQ(report->gaps[0].missing, (IndexRange{Index(11), Index(15)}));
  EXPECT_EQ(report->gaps[0].begins_ms, 5'090u);
  EXPECT_EQ(report->gaps[0].ends_ms, 6'000u);
}

TEST_F(ArchiveTest, ReportsAGapAfterABaseWithoutSegments) {
  ArchiveWorld archive(&files_, "/archive");
  archive.Put("first", "value", 1'000);
  archive.WriteBase(/*begins_chain=*/true);
  archive.Put("never", "archived", 2'000);
  archive.WriteBase(/*begins_chain=*/true);
  archive.Put("later", "x", 3'000);
  archive.Seal();
  const auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  ASSERT_EQ(report->gaps.size(), 1u);
  EXPECT_EQ(report->gaps[0].missing, (IndexRange{Index(2), Index(2)}));
}

TEST_F(ArchiveTest, ReportsARecordedGapAtOnceAndIgnoresLateSegmentsInIt) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  const ArchivePosition behind = archive.at();
  archive.NoteGap();
  auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  ASSERT_EQ(report->gaps.size(), 1u);
  EXPECT_TRUE(report->gaps[0].IsOpen());
  EXPECT_EQ(report->gaps[0].missing.first, behind.index.Next());
  ExpectEveryChangeFound(&archive, 1);

  archive.Put("late", "x", 6'000);
  archive.Put("late", "y", 6'000);
  archive.Seal();
  report = archive.Verify();
  EXPECT_EQ(report->end, behind);
  const Index base = archive.WriteBase(/*begins_chain=*/true).index;
  archive.Put("k", "v", 7'000);
  archive.Seal();
  report = archive.Verify();
  EXPECT_THAT(report->problems, IsEmpty());
  ASSERT_EQ(report->gaps.size(), 1u);
  EXPECT_EQ(report->gaps[0].missing, (IndexRange{behind.index.Next(), base}));

  ASSERT_TRUE(Prune(&archive.store(), archive.PlanToPrune({.from_ms = 7'000}), {}).ok());
  EXPECT_THAT(archive.Verify()->problems, IsEmpty());
  EXPECT_EQ(archive.Listed().objects, 3u) << "only the start, the base and its segment remain";
}

TEST_F(ArchiveTest, TellsLostSegmentsFromTheRestOfAGapThatADeposedLeaderWroteInto) {
  ArchiveWorld archive(&files_, "/archive");
  const auto check = [&archive](uint64_t since_ms) {
    return CheckNoSegmentsAreLost({.store = &archive.store()}, archive.Listed(), since_ms);
  };
  const auto write_segment = [&archive](uint64_t now_ms) {
    archive.Put("k", "v", now_ms);
    return archive.Seal();
  };
  Fill(&archive);
  archive.NoteGap();
  for (int leader = 0; leader < 2; ++leader) {
    archive.world().term = archive.world().term.Next();
    archive.Put("never", "archived", 6'000);
    archive.WriteBase(/*begins_chain=*/true);
    write_segment(6'000);
  }
  const std::string before_daily_base = write_segment(7'000);
  archive.WriteBase(/*begins_chain=*/false);
  write_segment(7'000);
  EXPECT_TRUE(check(0).ok()) << check(0);

  archive.Remove(before_daily_base);
  EXPECT_THAT(check(0).ToString(), HasSubstr("from index 15 on are missing"));
  archive.Remove(archive.Listed().segments[2].name);  // the last one before the note
  EXPECT_THAT(check(0).ToString(), HasSubstr("from index 8 on are missing"));
  EXPECT_TRUE(check(7'001).ok()) << "a loss is reported only once";
}

TEST_F(ArchiveTest, ANewChainHidesNoLostSegments) {
  for (const bool is_noted : {false, true}) {
    ArchiveWorld archive(&files_, is_noted ? "/noted" : "/unnoted");
    Fill(&archive);
    archive.Remove(archive.Listed().segments.back().name);
    if (is_noted) {
      archive.WriteBase(/*begins_chain=*/false);
      archive.NoteGap();
      archive.world().term = archive.world().term.Next();
    }
    archive.Put("never", "archived", 6'000);
    archive.WriteBase(/*begins_chain=*/true);
    archive.Put("k", "v", 7'000);
    archive.Seal();
    EXPECT_THAT(CheckNoSegmentsAreLost({.store = &archive.store()}, archive.Listed(), 0).ToString(),
                HasSubstr("from index 8 on are missing"));
  }
}

// The successor has continued the archive, so the late note hides its first segment.
TEST_F(ArchiveTest, ALateGapNoteWithALateBaseIsNoDamageOnceANewBaseFollows) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  ArchiveWorld deposed(&files_, "/deposed");
  Fill(&deposed);
  deposed.NoteGap();
  deposed.Put("k", "v", 6'000);
  deposed.WriteBase(/*begins_chain=*/true);
  deposed.Put("k", "v", 6'000);
  deposed.Seal();
  const Catalogue late = deposed.Listed();
  for (const std::string& name :
       {late.gaps.back().name, late.bases.back().name, late.segments.back().name}) {
    ASSERT_TRUE(archive.store().Put(name, deposed.store().Get(name).value()).ok());
  }
  for (int segment = 0; segment < 2; ++segment) {
    for (int i = 0; i < 3; ++i) archive.Put("k", "v", 6'000);
    archive.Seal();
  }
  EXPECT_THAT(archive.Verify()->problems, ElementsAre(HasSubstr("are missing")));
  archive.WriteBase(/*begins_chain=*/false);
  EXPECT_THAT(archive.Verify()->problems, IsEmpty());
}

TEST_F(ArchiveTest, AcceptsOverlappingSegmentsOfTwoLeaders) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  // Another leader writes some of the same entries again, because it does not know how far the
  // first one came.
  const Catalogue catalogue = archive.Listed();
  const SegmentSource reader{.store = &archive.store(), .cluster_id = ArchiveWorld::kCluster};
  const auto one = ReadSegment(reader, catalogue.segments[0]);
  const auto two = ReadSegment(reader, catalogue.segments[1]);
  ASSERT_TRUE(one.ok() && two.ok());
  SegmentDraft draft{.cluster_id = ArchiveWorld::kCluster, .previous = one->header.previous};
  Advance(one->entries[0], &draft.previous);
  draft.entries = {one->entries[1], one->entries[2], two->entries[0]};
  const Stamp stamp{.term = Term(9)};
  archive.Store(draft, stamp);
  auto report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, IsEmpty());
  EXPECT_EQ(report->entries, 9u);
  EXPECT_EQ(report->end, archive.at());

  // A segment with other entries must be found even if the reader does not need it.
  draft.entries[2].payload += "x";
  archive.Store(draft, stamp);
  report = archive.Verify();
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->problems, testing::Not(IsEmpty()));
}

TEST_F(ArchiveTest, TheTipShowsThatTheNewestSegmentsWereLost) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  archive.Put("k", "v", 6'000);
  const std::string newest = archive.Seal();
  archive.PutTip(7'000);
  EXPECT_THAT(archive.Verify()->problems, IsEmpty());
  archive.Remove(newest);
  EXPECT_THAT(archive.Verify()->problems,
              testing::ElementsAre(testing::HasSubstr("newest segments")));
}

TEST_F(ArchiveTest, AFailedPutLeavesNoIncompleteObject) {
  ArchiveWorld archive(&files_, "/archive");
  Fill(&archive);
  const size_t before = archive.store().List()->size();
  archive.Put("k", "v", 9'000);
  int writes = 0;
  files_.SetHook([&](const simfs::Operation& operation) {
    simfs::Fault fault;
    if (operation.kind == simfs::OperationKind::kWrite && ++writes == 1) {
      fault = {.kind = simfs::Fault::Kind::kPartial,
               .argument = 40,
               .status = ResourceExhausted("full")};
    }
    return fault;
  });
  EXPECT_FALSE(
      archive.store().Put("segment-x", "some bytes that are more than forty, they are").ok());
  files_.SetHook(nullptr);
  EXPECT_EQ(archive.store().List()->size(), before) << "an incomplete object must not be listed";
  EXPECT_EQ(files_.List("/archive")->size(), before) << "the incomplete file must be deleted";
}

TEST_F(ArchiveTest, WithAKeyAnUnencryptedSegmentIsRefused) {
  const SegmentDraft draft{.entries = {{.term = Term(1), .time_ms = 1, .payload = "forged"}}};
  const std::string bytes = SealSegment(draft, {})->bytes;
  const auto opened = OpenSegment({.name = "segment-x", .bytes = bytes, .key = kArchiveKey});
  EXPECT_EQ(opened.status().code(), Code::kFailedPrecondition) << opened.status();
  EXPECT_THAT(std::string(opened.status().message()), HasSubstr("segment-x is not encrypted"));
}

// With a hash of the plain text, somebody who knows most of an entry could guess the rest.
TEST_F(ArchiveTest, AnEncryptedArchiveShowsNoHashOfItsEntries) {
  ArchivePosition previous{.index = Index(5), .term = Term(1), .time_ms = 1, .chain = 0x123456789a};
  const SegmentDraft draft{.previous = previous,
                           .entries = {{.term = Term(1), .time_ms = 2, .payload = "secret"}}};
  const auto sealed = SealSegment(draft, kArchiveKey);
  ASSERT_TRUE(sealed.ok());
  const auto opened = OpenSegment({.name = "s", .bytes = sealed->bytes, .key = kArchiveKey});
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ(opened->header.previous, previous);
  EXPECT_EQ(opened->trailer.last, sealed->last);
  const std::string tip = EncodeTip({.cluster_id = 1, .at = sealed->last, .whole_until_ms = 2});
  const std::string note = EncodeGapNote({.cluster_id = 1, .behind = sealed->last, .noted_ms = 2});
  for (const uint64_t chain : {previous.chain, sealed->last.chain}) {
    std::string hash;
    AppendFixed64(&hash, chain);
    for (const std::string& bytes : {sealed->bytes, tip, note}) {
      EXPECT_EQ(bytes.find(hash), std::string::npos);
    }
  }
}

}  // namespace
}  // namespace keel::backup
