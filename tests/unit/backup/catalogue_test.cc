// Tests the names of an archive's objects, its listing, and the search for an archive.
#include "backup/archive/catalogue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <tuple>
#include <vector>

#include "backup/archive/find.h"
#include "backup/archive/ownership.h"
#include "backup/store/directory_store.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/backup/remote_store.h"

namespace keel::backup {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;

constexpr Stamp kStamp{Term(3), 1'700'000'000'123};

class CatalogueTest : public testing::Test {
 protected:
  CatalogueTest() { EXPECT_TRUE(store_.Prepare().ok()); }

  static std::vector<std::string> OneNameOfEachKind(const Stamp& stamp) {
    return {BaseName({Index(26), Term(2), Revision(20), 9'000}, stamp),
            SegmentName({Index(27), Index(171)}, stamp),
            GapName(Index(171), stamp),
            TipName(Index(171), stamp),
            StartName(Index(26), stamp),
            RehearsalName(Revision(30), /*has_passed=*/true, stamp),
            RehearsalName(Revision(31), /*has_passed=*/false, stamp),
            ParentName({.cluster_id = UINT64_MAX, .stamp = stamp})};
  }
  void Add(const std::vector<std::string>& names) {
    for (const std::string& name : names) ASSERT_TRUE(store_.Put(name, "x").ok());
  }
  void AddToCluster(uint64_t id, const std::string& name) {
    const auto archive = ArchiveOfCluster(store_, id);
    ASSERT_TRUE(archive->Prepare().ok() && archive->Put(name, "").ok());
  }
  // Adds a cluster that has archived for a second, and that may be restored from another.
  void AddCluster(uint64_t id, const Stamp& begin, uint64_t parent = 0) {
    if (parent != 0) AddToCluster(id, ParentName({.cluster_id = parent, .stamp = begin}));
    AddToCluster(id, BaseName({.index = Index(1)}, begin));
    AddToCluster(id, SegmentName({Index(2), Index(3)}, {begin.term, begin.written_ms + 1'000}));
  }
  // Returns the address of the archive, or the error.
  std::string Find(const std::string& cluster = "") {
    const auto found = FindArchive(&store_, {.cluster = cluster});
    return found.ok() ? (*found)->address() : std::string(found.status().message());
  }

  simfs::SimulatedFileSystem files_;
  DirectoryStore store_{{.files = &files_, .directory = "/place"}};
  RemoteStore remote_{&store_};
};

TEST_F(CatalogueTest, NamesSayEverythingAboutTheirObjects) {
  Add(OneNameOfEachKind(kStamp));
  const Catalogue catalogue = ListCatalogue(&store_).value();
  EXPECT_THAT(catalogue.unknown_names, IsEmpty());
  EXPECT_THAT(catalogue.obsolete_names, IsEmpty());
  const BaseObject& base = catalogue.bases.at(0);
  EXPECT_EQ(std::tie(base.index, base.term, base.revision, base.time_ms, base.stamp),
            std::tuple(Index(26), Term(2), Revision(20), 9'000u, kStamp));
  EXPECT_THAT(catalogue.CoveredRanges(), testing::ElementsAre(IndexRange{Index(27), Index(171)}));
  EXPECT_TRUE(catalogue.HasGapNote(Index(171)));
  EXPECT_EQ(catalogue.tip.value().index, Index(171));
  EXPECT_EQ(catalogue.passed_rehearsal.value().revision, Revision(30));
  EXPECT_EQ(catalogue.failed_rehearsal.value().revision, Revision(31));
  EXPECT_EQ(catalogue.parent.value().cluster_id, UINT64_MAX);
}

TEST_F(CatalogueTest, AnotherTermOrTimeGivesAnotherName) {
  Add(OneNameOfEachKind(kStamp));
  Add(OneNameOfEachKind({kStamp.term.Next(), kStamp.written_ms}));
  Add(OneNameOfEachKind({kStamp.term, kStamp.written_ms + 1}));
  EXPECT_EQ(store_.List()->size(), 3 * OneNameOfEachKind(kStamp).size());
}

TEST_F(CatalogueTest, EveryFlippedBitAndEveryTruncationMakesANameUnknown) {
  for (const std::string& name : OneNameOfEachKind(kStamp)) {
    EXPECT_EQ(StampOf(name), kStamp) << name;
    for (size_t bit = 0; bit < name.size() * 8; ++bit) {
      std::string changed = name;
      changed[bit / 8] = static_cast<char>(changed[bit / 8] ^ (1 << (bit % 8)));
      ASSERT_EQ(StampOf(changed), std::nullopt) << changed;
      ASSERT_EQ(StampOf(name.substr(0, bit / 8)), std::nullopt) << bit / 8;
    }
  }
}

TEST_F(CatalogueTest, OnlyTheNewestNotesCount) {
  const std::vector<std::string> older{TipName(Index(8), {Term(2), 900}),
                                       TipName(Index(9), {Term(1), 100}),
                                       RehearsalName(Revision(7), true, {Term(1), 100})};
  Add(older);
  Add({TipName(Index(9), {Term(1), 200}), RehearsalName(Revision(7), true, {Term(1), 200})});
  const Catalogue catalogue = ListCatalogue(&store_).value();
  EXPECT_THAT(catalogue.obsolete_names, testing::UnorderedElementsAreArray(older));
  EXPECT_EQ(catalogue.tip.value().stamp.written_ms, 200u);
}

TEST_F(CatalogueTest, AListingCanBeginAfterAnIndex) {
  Add({BaseName({.index = Index(1)}, kStamp), SegmentName({Index(2), Index(15)}, kStamp),
       SegmentName({Index(16), Index(17)}, kStamp), TipName(Index(17), kStamp)});
  const Catalogue catalogue = ListCatalogue(&store_, NameBeforeSegmentsAfter(Index(15))).value();
  EXPECT_EQ(catalogue.objects, 2u);
  EXPECT_EQ(catalogue.segments.at(0).first, Index(16));
  EXPECT_TRUE(catalogue.tip.has_value());
}

TEST_F(CatalogueTest, ADamagedListingIsRepeated) {
  Add({SegmentName({Index(2), Index(3)}, kStamp)});
  size_t damaged = 3;
  remote_.on_list = [&](std::vector<ObjectInfo>* objects) {
    if (damaged > 0) objects->front().name[20 + damaged-- % 10] ^= 1;
  };
  const Catalogue catalogue = ListCatalogue(&remote_).value();
  EXPECT_EQ(catalogue.segments.size(), 1u);
  EXPECT_THAT(catalogue.unknown_names, IsEmpty());
  damaged = 100;
  EXPECT_EQ(ListCatalogue(&remote_).status().code(), Code::kUnavailable);
}

TEST_F(CatalogueTest, AForeignObjectCostsOneMoreListing) {
  ASSERT_TRUE(ListCatalogue(&remote_).ok());
  EXPECT_EQ(remote_.requests.exchange(0), 1u);
  Add({"notes.txt"});
  EXPECT_THAT(ListCatalogue(&remote_)->unknown_names, testing::ElementsAre("notes.txt"));
  EXPECT_EQ(remote_.requests, 2u);
}

TEST_F(CatalogueTest, FindsTheArchiveOfAClusterByItsId) {
  EXPECT_THAT(Find(), HasSubstr("has no archive"));
  AddCluster(0x4d, {Term(1), 5'000});
  EXPECT_EQ(Find(), "/place/4d");
  EXPECT_EQ(FindArchive(store_.Folder("4d").get()).value()->address(), "/place/4d");
  AddCluster(0x5e, {Term(1), 3'000});
  AddToCluster(0x3c, BaseName({.index = Index(2), .revision = Revision(1)}, {Term(1), 8'000}));
  EXPECT_THAT(
      Find(),
      testing::EndsWith(
          "\n  5e: 1970-01-01T00:00:03.000Z to 1970-01-01T00:00:04.000Z, newest revision unknown"
          "\n  4d: 1970-01-01T00:00:05.000Z to 1970-01-01T00:00:06.000Z, newest revision unknown"
          "\n  3c: 1970-01-01T00:00:08.000Z to 1970-01-01T00:00:08.000Z, newest revision 1 "
          "(empty)"));
  EXPECT_EQ(Find("5e"), "/place/5e");
  EXPECT_THAT(Find("6f"), HasSubstr("no archive of the cluster 6f"));
}

TEST_F(CatalogueTest, ARestoredClusterReplacesItsParentOnceItHasABase) {
  AddCluster(0xc, {Term(1), 5'000});
  AddToCluster(0xa, ParentName({.cluster_id = 0xc, .stamp = {.written_ms = 7'000}}));
  EXPECT_EQ(Find(), "/place/c");
  AddCluster(0xa, {Term(2), 7'000});
  EXPECT_EQ(Find(), "/place/a");
  AddCluster(0xb, {Term(2), 9'000}, /*parent=*/0xa);
  EXPECT_EQ(Find(), "/place/b");
}

TEST_F(CatalogueTest, AClusterThatWentOnAfterARestoreWasOnlyCopied) {
  AddCluster(0xa, {Term(1), 5'000});
  AddCluster(0xb, {Term(2), 7'000}, /*parent=*/0xa);
  AddToCluster(0xa, TipName(Index(3), {Term(1), 7'001}));
  EXPECT_THAT(Find(), HasSubstr("several clusters"));
}

TEST_F(CatalogueTest, ARestoreDoesNotChooseAClusterWithOtherFounders) {
  AddCluster(0xa, {Term(1), 5'000});
  AddCluster(0xb, {Term(2), 7'000});
  AddToCluster(0xb, ParentName({.cluster_id = 0xa, .stamp = {Term(), 7'000}, .founders = 12}));
  EXPECT_EQ(FindArchive(&store_, {.founders = 12}).value()->address(), "/place/b");
  EXPECT_THAT(std::string(FindArchive(&store_, {.founders = 13}).status().message()),
              testing::EndsWith(", restored from a"));
}

TEST_F(CatalogueTest, AMissingDirectoryIsNotCreatedBecauseItMayBeAMissingMount) {
  EXPECT_EQ(ArchiveOfCluster(*store_.Folder("mount"), 0xa)->Prepare().message(),
            "the directory /place/mount does not exist: mount or create it");
}

TEST_F(CatalogueTest, AnArchiveKeepsItsFirstOwner) {
  ASSERT_TRUE(store_.Prepare().ok());
  ASSERT_TRUE(ListOwnArchive(&store_, 7, {Term(1), 1}).ok());
  const auto objects = store_.List().value();
  EXPECT_EQ(ListOwnArchive(&store_, 8, {Term(1), 2}).status().code(), Code::kDataLoss);
  EXPECT_TRUE(ListOwnArchive(&store_, 7, {Term(2), 3}).ok());
  EXPECT_EQ(store_.List().value(), objects);
  // A rival that listed the folder while it was empty leaves its claim later.
  ASSERT_TRUE(store_.Put(ClaimName(8, {Term(1), 4}), "").ok());
  EXPECT_TRUE(ListOwnArchive(&store_, 7, {Term(3), 5}).ok());
  EXPECT_EQ(ListOwnArchive(&store_, 8, {Term(1), 6}).status().code(), Code::kDataLoss);
}

TEST_F(CatalogueTest, OfTwoClustersThatClaimAtTheSameTimeAtMostOneOwnsTheArchive) {
  // The second cluster does everything right after the first or the second listing of the first.
  for (const int turn : {1, 2}) {
    const auto archive = store_.Folder("race" + std::to_string(turn));
    ASSERT_TRUE(archive->Prepare().ok());
    RemoteStore first(archive.get());
    int listings = 0;
    bool second_owns = false;
    first.on_list = [&](std::vector<ObjectInfo>*) {
      if (++listings == turn) second_owns = ListOwnArchive(archive.get(), 8, {Term(1), 1}).ok();
    };
    EXPECT_EQ(ListOwnArchive(&first, 7, {Term(1), 1}).ok(), turn == 2);
    EXPECT_EQ(second_owns, turn == 1);
    EXPECT_EQ(ListCatalogue(archive.get())->owners.size(), 1u);
  }
}

}  // namespace
}  // namespace keel::backup
