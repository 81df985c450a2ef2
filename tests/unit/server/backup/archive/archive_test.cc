#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "base/crypto/crypt.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/blocks.h"
#include "tests/support/backup/unreliable_store.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/archive_world.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const std::string kArchiveKey(kKeyBytes, 'K');

class ArchiveTest : public testing::Test {
 protected:
  // Flips a bit in every `step`th byte of each object, and truncates each object there. Verify must
  // find every change.
  void ExpectEveryChangeFound(ArchiveWorld* archive, size_t step) {
    for (const std::string& object : archive->Promised()) {
      const std::string path = archive->FileOf(object);
      const std::string whole = ReadBytes(&files_, path);
      for (size_t at = 0; at < whole.size(); at += step) {
        std::string changed = whole;
        changed[at] = static_cast<char>(changed[at] ^ (1 << (at % 8)));
        WriteBytes(&files_, path, changed);
        ASSERT_FALSE(archive->Problems().empty()) << "byte " << at << " of " << object;
        WriteBytes(&files_, path, std::string_view(whole).substr(0, at));
        ASSERT_FALSE(archive->Problems().empty()) << object << " cut to " << at;
      }
      WriteBytes(&files_, path, whole);
    }
    EXPECT_THAT(archive->Problems(), IsEmpty());
  }
  // Returns the times of the entries up to the reader's end.
  static std::vector<uint64_t> ReadTimes(ArchiveReader* reader) {
    std::vector<uint64_t> times;
    for (auto entries = reader->Next().value(); !entries.empty();
         entries = reader->Next().value()) {
      for (const ArchivedEntry& entry : entries) times.push_back(entry.time_ms);
    }
    return times;
  }

  simfs::SimulatedFileSystem files_;
};

TEST_F(ArchiveTest, TheReaderReturnsAllSealedEntries) {
  for (const std::string& key : {std::string(), kArchiveKey}) {
    ArchiveWorld archive(&files_, key.empty() ? "/plain" : "/sealed", key);
    FillArchive(&archive);
    const Archive opened = archive.Open().value();
    ArchiveReader reader(opened, opened.catalogue().runs);
    EXPECT_THAT(ReadTimes(&reader),
                ElementsAre(5'010, 5'020, 5'030, 5'040, 5'050, 5'060, 5'070, 5'080, 5'090));
    EXPECT_EQ(reader.at(), archive.catalogue.runs.back().end);
    EXPECT_EQ(VerifyArchive(opened)->entries, 9u);
  }
}

TEST_F(ArchiveTest, AReaderTakesTheWholeSegmentIfAPieceVanishes) {
  ArchiveWorld archive(&files_, "/archive");
  FillArchive(&archive, 1);
  const Archive opened = archive.Open().value();
  archive.Put("beyond", "the end of the open archive", 6'000);
  archive.Seal(/*ends_segment=*/true);
  archive.Remove(opened.catalogue().runs.back().ObjectAt(1).Path());
  ArchiveReader reader(opened, opened.catalogue().runs);
  EXPECT_THAT(ReadTimes(&reader), ElementsAre(5'010, 5'020, 5'030));
}

TEST_F(ArchiveTest, AReaderFollowsAnArchiveThatGrows) {
  ArchiveWorld archive(&files_, "/archive");
  archive.whole_pieces = 4;
  FillArchive(&archive, 1);
  ArchiveReader reader(archive.Open().value(), archive.catalogue.runs);
  ASSERT_EQ(ReadTimes(&reader).size(), 3u);
  for (uint64_t now_ms = 6'000; now_ms < 6'020; ++now_ms) {
    archive.Put("k", "v", now_ms);
    archive.Seal();
    if (now_ms % 7 == 0) archive.WriteBase(/*begins_chain=*/false);
    if (now_ms % 9 == 0) archive.BeginTimeline(now_ms), archive.WriteManifest();
    reader.Extend(archive.Open().value());
    EXPECT_THAT(ReadTimes(&reader), ElementsAre(now_ms));
  }
}

TEST_F(ArchiveTest, AReaderFetchesAnObjectAgainThatWasDamagedOnItsWay) {
  ArchiveWorld archive(&files_, "/archive");
  FillArchive(&archive);
  StoreFaults faults;
  faults.on_get = [seen = std::set<std::string>()](const auto& name, std::string* bytes) mutable {
    if (seen.insert(name).second) bytes->back() ^= 1;
  };
  UnreliableStore place(archive.place().Folder(""), &faults);
  EXPECT_THAT(VerifyArchive(OpenArchive(&place, {}).value())->problems, IsEmpty());
}

TEST_F(ArchiveTest, FindsEveryFlippedBitAndEveryTruncation) {
  ArchiveWorld archive(&files_, "/archive");
  FillArchive(&archive);
  ExpectEveryChangeFound(&archive, 1);
}

TEST_F(ArchiveTest, FindsFlippedBitsAndTruncationsInALargeEncryptedArchive) {
  ArchiveWorld archive(&files_, "/archive", kArchiveKey);
  FillArchive(&archive, 200);
  ExpectEveryChangeFound(&archive, 97);
}

TEST_F(ArchiveTest, AnEncryptedArchiveRequiresItsKey) {
  ArchiveWorld archive(&files_, "/archive", kArchiveKey);
  FillArchive(&archive);
  for (const std::string& key : {std::string(), std::string(kKeyBytes, 'X')}) {
    const Status opened = OpenArchive(&archive.place(), {.keys = Keys::OfKeyFile(key)}).status();
    EXPECT_EQ(opened.code(), Code::kFailedPrecondition);
    EXPECT_THAT(std::string(opened.message()), HasSubstr("--key-file"));
  }
}

TEST_F(ArchiveTest, FindsTheLossOfEachPromisedObject) {
  ArchiveWorld archive(&files_, "/archive");
  FillArchive(&archive);
  for (uint64_t now_ms = 6'000; now_ms < 6'007; ++now_ms) {
    archive.Put("k", "v", now_ms);
    archive.WriteBase(/*begins_chain=*/false);
  }
  const std::vector<std::string> promised = archive.Promised();
  for (const std::string& object : std::span(promised).subspan(1)) {
    const std::string bytes = ReadBytes(&files_, archive.FileOf(object));
    archive.Remove(object);
    EXPECT_THAT(archive.Problems(), ElementsAre(HasSubstr(object + " is missing")));
    WriteBytes(&files_, archive.FileOf(object), bytes);
  }
}

TEST_F(ArchiveTest, FindsAnIntactSegmentOfAnotherHistory) {
  ArchiveWorld archive(&files_, "/archive");
  ArchiveWorld other(&files_, "/other");
  for (ArchiveWorld* one : {&archive, &other}) {
    FillArchive(one);
    one->Put("k", one == &other ? "other" : "own", 6'000);
    one->Seal();
    one->WriteManifest();
  }
  const std::string last = archive.Promised().back();
  WriteBytes(&files_, archive.FileOf(last), ReadBytes(&files_, other.FileOf(last)));
  EXPECT_THAT(archive.Problems(), ElementsAre(HasSubstr("does not end as")));
}

TEST_F(ArchiveTest, AGapBeforeANewBaseIsNoDamage) {
  ArchiveWorld archive(&files_, "/archive");
  FillArchive(&archive);
  archive.catalogue.is_cut_off = true;
  ASSERT_EQ(archive.catalogue.Gaps().size(), 1u);
  EXPECT_FALSE(archive.catalogue.Gaps()[0].until.has_value());
  for (int i = 0; i < 5; ++i) archive.Put("never", "archived", 6'000);
  archive.WriteBase(/*begins_chain=*/true);
  EXPECT_THAT(archive.Problems(), IsEmpty());
  const std::vector<Gap> gaps = archive.Open()->catalogue().Gaps();
  ASSERT_EQ(gaps.size(), 1u);
  EXPECT_EQ(gaps[0].after.time_ms, 5'090u);
  EXPECT_EQ(gaps[0].until->index, Index(15));
}

TEST_F(ArchiveTest, AReaderFindsTheSegmentsAfterTheManifestWithoutAListing) {
  ArchiveWorld archive(&files_, "/archive");
  archive.whole_pieces = 4;
  FillArchive(&archive);
  std::vector<ObjectId> later;
  for (uint64_t now_ms = 6'000; now_ms < 6'011; ++now_ms) {
    archive.Put("k", "v", now_ms);
    later.push_back(archive.Seal());
  }
  StoreFaults faults;
  faults.on_list = [](std::vector<std::string>* names) {
    std::erase_if(*names, [](const std::string& name) { return name.starts_with("segment"); });
  };
  UnreliableStore place(archive.place().Folder(""), &faults);
  EXPECT_EQ(OpenArchive(&place, {})->catalogue().runs.back().end,
            archive.catalogue.runs.back().end);
  EXPECT_THAT(archive.Problems(), IsEmpty());
  archive.Remove(later[later.size() - 2].Path());
  EXPECT_THAT(archive.Problems(), ElementsAre(HasSubstr(later.back().Path() + " are missing")));
}

TEST_F(ArchiveTest, AFailedPutLeavesNoIncompleteObject) {
  ArchiveWorld archive(&files_, "/archive");
  const size_t before = archive.place().List()->size();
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
      archive.place().Put("segment-x", "some bytes that are more than forty, they are").ok());
  files_.SetHook(nullptr);
  EXPECT_EQ(archive.place().List()->size(), before) << "an incomplete object must not be listed";
  EXPECT_EQ(files_.List("/archive")->size(), before) << "the incomplete file must be deleted";
}

TEST_F(ArchiveTest, WithAKeyAnUnencryptedSegmentIsRefused) {
  const SegmentDraft draft{.entries = {{.term = Term(1), .time_ms = 1, .payload = "forged"}}};
  const std::string bytes = SealSegment(draft, {})->bytes;
  const auto opened =
      OpenSegment({.name = "segment-x", .bytes = bytes, .keys = Keys::OfKeyFile(kArchiveKey)});
  EXPECT_EQ(opened.status().code(), Code::kFailedPrecondition) << opened.status();
  EXPECT_THAT(std::string(opened.status().message()), HasSubstr("segment-x is not encrypted"));
}

// With a hash of the plain text, somebody who knows most of an entry could guess the rest.
TEST_F(ArchiveTest, AnEncryptedArchiveShowsNoHashOfItsEntries) {
  ArchivePosition previous{.index = Index(5), .term = Term(1), .time_ms = 1, .chain = 0x123456789a};
  const SegmentDraft draft{.previous = previous,
                           .entries = {{.term = Term(1), .time_ms = 2, .payload = "secret"}}};
  const auto sealed = SealSegment(draft, Keys::OfKeyFile(kArchiveKey));
  ASSERT_TRUE(sealed.ok());
  const auto opened =
      OpenSegment({.name = "s", .bytes = sealed->bytes, .keys = Keys::OfKeyFile(kArchiveKey)});
  ASSERT_TRUE(opened.ok()) << opened.status();
  EXPECT_EQ(opened->header.previous, previous);
  EXPECT_EQ(opened->trailer.last, sealed->last);
  const Catalogue catalogue{.key = Key{.bytes = kArchiveKey}.name(),
                            .timelines = {{1, 1}},
                            .bases = {{.at = {.state_hash = previous.chain}}},
                            .runs = {{.begin = previous, .end = sealed->last}},
                            .checkpoint = {Index(6), sealed->last.chain}};
  const std::string manifest =
      EncodeManifest({.catalogue = catalogue}, Keys::OfKeyFile(kArchiveKey));
  EXPECT_EQ(EncodeCatalogue(DecodeManifest(manifest, Keys::OfKeyFile(kArchiveKey))->catalogue),
            EncodeCatalogue(catalogue));
  for (const uint64_t chain : {previous.chain, sealed->last.chain}) {
    std::string fixed;
    AppendFixed64(&fixed, chain);
    EXPECT_EQ(sealed->bytes.find(fixed), std::string::npos);
    std::string varint;
    AppendVarint64(&varint, chain);
    EXPECT_EQ(manifest.find(varint), std::string::npos);
  }
}

}  // namespace
}  // namespace keel::backup
