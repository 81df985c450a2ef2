// Tests the names in an archive, and how a reader chooses among its manifests.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/support/backup/unreliable_store.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/archive_world.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class CatalogueTest : public testing::Test {
 protected:
  CatalogueTest() { FillArchive(&archive_); }

  // Returns the id of the chosen cluster, or the error.
  std::string Choose(const ArchiveChoice& choice = {}) {
    const auto found = OpenArchive(&archive_.place(), choice);
    return found.ok() ? std::to_string(found->catalogue().cluster_id) : found.status().ToString();
  }
  // Makes the archive of a cluster that was restored now.
  std::unique_ptr<ArchiveWorld> Restore(uint64_t cluster_id) {
    const std::vector<Head> heads = ListHeads(&archive_.place(), {}).value();
    auto restored = std::make_unique<ArchiveWorld>(&files_, "/archive", "", cluster_id);
    for (const Head& head : heads)
      restored->catalogue.replaced.push_back(head.catalogue().timelines.back());
    restored->WriteManifest();
    return restored;
  }
  // Writes the manifest of a copy of the cluster's disks, and returns its timeline.
  std::string StartCopy() {
    Catalogue copy = archive_.catalogue;
    copy.timelines.push_back({0xc0, copy.serial() + 1});
    KEEL_CHECK(archive_.folder()
                   .Put(ManifestId{copy.timelines.back()}.Name(), EncodeManifest({copy}, {}))
                   .ok());
    return TimelineName(0xc0);
  }
  void NoteLeft(const Catalogue& leaving) {
    const ManifestId id{{0xa0, leaving.serial() + 1}, /*has_left=*/true};
    const Catalogue note{.address = "s3://new", .timelines = leaving.timelines};
    ASSERT_TRUE(archive_.folder().Put(id.Name(), EncodeManifest({note}, {})).ok());
  }

  simfs::SimulatedFileSystem files_;
  ArchiveWorld archive_{&files_, "/archive"};
};

TEST_F(CatalogueTest, ThePiecesOfASegmentSortBeforeItAndAfterTheLastOne) {
  const std::vector<ObjectId> objects{{1, ObjectId::Kind::kBase, 12},
                                      {.timeline = 1, .number = 9},
                                      {.timeline = 1, .number = 10, .piece = 9},
                                      {.timeline = 1, .number = 10, .piece = 10},
                                      {.timeline = 1, .number = 10}};
  EXPECT_TRUE(std::ranges::is_sorted(objects, {}, &ObjectId::Name));
  for (const ObjectId& object : objects) EXPECT_EQ(ObjectId::Parse(1, object.Name()), object);
  for (const char* name : {"segment-9.kseg", "base-0000000001-0001.keel", "saved.keel", "-"})
    EXPECT_EQ(ObjectId::Parse(1, name), std::nullopt) << name;
}

TEST_F(CatalogueTest, EveryFlippedBitAndEveryTruncationMakesTheNameOfAManifestUnknown) {
  const std::string name = archive_.NewestManifest();
  EXPECT_EQ(ManifestId::Parse(name)->record.last_serial, archive_.catalogue.serial());
  for (size_t bit = 0; bit < 8 * name.size(); ++bit) {
    std::string changed = name;
    changed[bit / 8] = static_cast<char>(changed[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_FALSE(ManifestId::Parse(changed).has_value()) << changed;
    EXPECT_FALSE(ManifestId::Parse(name.substr(0, bit / 8)).has_value());
  }
}

TEST_F(CatalogueTest, OnlyItsTailChangesWhenARunGrows) {
  const kv::ArchiveRecord before = EncodeCatalogue(archive_.catalogue);
  archive_.Put("k", "v", 6'000);
  archive_.Seal();
  archive_.WriteManifest();
  const kv::ArchiveRecord after = EncodeCatalogue(archive_.catalogue);
  EXPECT_EQ(after.body, before.body);
  EXPECT_LT(after.tail.size(), 100u);
  EXPECT_EQ(EncodeCatalogue(DecodeCatalogue(after).value()), after);
}

TEST_F(CatalogueTest, ADamagedListingIsRepeated) {
  archive_.BeginTimeline(5);
  archive_.WriteManifest();
  StoreFaults faults{.is_remote = true};
  faults.on_list = [damaged = 0, newest = archive_.NewestManifest()](auto* names) mutable {
    for (std::string& name : *names) {
      if (name == newest && damaged < 3) name[10 + damaged++] = 'x';
    }
  };
  UnreliableStore folder(archive_.folder().Folder(""), &faults);
  EXPECT_EQ(ReadHistories(&folder, {})->heads.at(0).catalogue.timeline(), 5u);
}

TEST_F(CatalogueTest, FindsTheArchiveOfAClusterByItsIdOrItsFolder) {
  ArchiveWorld other(&files_, "/archive", "", 0x99);
  FillArchive(&other);
  EXPECT_THAT(Choose(), HasSubstr("several clusters"));
  EXPECT_EQ(Choose({.cluster = "4d"}), "77");
  EXPECT_THAT(Choose({.cluster = "5"}), HasSubstr("has no archive of the cluster 5"));
  EXPECT_EQ(OpenArchive(&other.folder(), {})->catalogue().cluster_id, 0x99u);
}

TEST_F(CatalogueTest, ARestoredClusterReplacesTheEarlierOnesOnceItHasABase) {
  const auto second = Restore(2);
  EXPECT_EQ(Choose(), "77");
  FillArchive(second.get());
  EXPECT_EQ(Choose(), "2");
  FillArchive(Restore(3).get());
  FillArchive(Restore(4).get());
  EXPECT_EQ(Choose(), "4");
  EXPECT_EQ(Choose({.cluster = "4d"}), "77");
}

TEST_F(CatalogueTest, AClusterThatWentOnAfterARestoreWasOnlyCopied) {
  FillArchive(Restore(2).get());
  archive_.WriteManifest();
  EXPECT_THAT(Choose(), HasSubstr("several clusters"));
}

TEST_F(CatalogueTest, ARejectedClusterAndItsDescendantsArePassedOverWhileTheOtherGoesOn) {
  const auto mistaken = Restore(2);
  FillArchive(mistaken.get());
  archive_.catalogue.rejected = {2};
  archive_.WriteManifest();
  mistaken->WriteManifest();
  EXPECT_EQ(Choose(), "77");
  EXPECT_EQ(Choose({.cluster = "2"}), "2");
  const auto descendant = Restore(3);
  descendant->catalogue.ancestors = {{.cluster_id = 77}, {.cluster_id = 2}};
  FillArchive(descendant.get());
  EXPECT_EQ(Choose(), "3") << "it has replaced the last manifest of the rejecting cluster";
  archive_.WriteManifest();
  EXPECT_EQ(Choose(), "77");
  FillArchive(Restore(4).get());
  mistaken->WriteManifest();
  EXPECT_EQ(Choose(), "4");
}

TEST_F(CatalogueTest, ARejectedClusterThatTakesWritesLongAfterTheEndOfTheOtherIsNotPassedOver) {
  const auto mistaken = Restore(2);
  FillArchive(mistaken.get());
  archive_.catalogue.rejected = {2};
  archive_.WriteManifest();
  mistaken->Put("k", "an hour later", 3'600'000);
  mistaken->Seal();
  mistaken->WriteManifest();
  EXPECT_THAT(Choose(), HasSubstr("several clusters"));
}

TEST_F(CatalogueTest, AManifestOfAQuietClusterMakesACopyAFork) {
  const std::string copy = StartCopy();
  archive_.WriteManifest();
  const std::string own = TimelineName(archive_.catalogue.timeline());
  EXPECT_THAT(Choose(), testing::AllOf(HasSubstr("has a fork"), HasSubstr(copy), HasSubstr(own)));
  EXPECT_EQ(TimelineName(OpenArchive(&archive_.place(), {.timeline = own})->catalogue().timeline()),
            own);
  const auto drop = [this](const std::string& timeline) {
    const auto heads = ListHeads(&archive_.place(), {}).value();
    return DropFork(ChooseHead(heads, archive_.place(), {.timeline = timeline}).value()).status();
  };
  ASSERT_TRUE(drop(copy).ok());
  EXPECT_THAT(archive_.Problems(), testing::IsEmpty());
  EXPECT_THAT(drop(own).ToString(), HasSubstr("has no fork"));
}

TEST_F(CatalogueTest, ATimelineThatTheCatalogueHasForgottenIsNoFork) {
  for (uint64_t id = 1; id <= kTimelinesKept + 10; ++id) {
    archive_.BeginTimeline(id);
    Prune({}, &archive_.catalogue);
    archive_.WriteManifest();
  }
  EXPECT_EQ(archive_.catalogue.timelines.size(), kTimelinesKept + 1);
  EXPECT_EQ(Choose(), "77");
}

TEST_F(CatalogueTest, TheLossOfTheNewestManifestsIsNoticed) {
  archive_.BeginTimeline(5);
  archive_.WriteManifest();
  WriteBytes(&files_, archive_.FileOf(archive_.NewestManifest()), "damage");
  EXPECT_THAT(archive_.Open()->why_outdated, HasSubstr("may be newer cannot be read"));
  archive_.Remove(archive_.NewestManifest());
  EXPECT_THAT(archive_.Open()->warnings, ElementsAre(HasSubstr("no manifest names the folder")));
}

TEST_F(CatalogueTest, AnAddressIsLeftOnlyByItsOwnHistoryAndUntilThatReturns) {
  const Catalogue copy = archive_.catalogue;
  NoteLeft(copy);
  EXPECT_THAT(archive_.Open()->why_outdated, HasSubstr("has left this archive for s3://new"));
  archive_.WriteManifest();
  EXPECT_EQ(archive_.Open()->why_outdated, "");
  Catalogue busy_copy = copy;
  busy_copy.timelines.push_back({0xc0, copy.serial() + 50});
  NoteLeft(busy_copy);
  EXPECT_EQ(archive_.Open()->why_outdated, "");
}

TEST_F(CatalogueTest, AMissingDirectoryIsNotCreatedBecauseItMayBeAMissingMount) {
  const DirectoryStore place({.files = &files_, .directory = "/mount"});
  EXPECT_THAT(FolderOfCluster(place, 1)->Prepare().ToString(), HasSubstr("mount or create it"));
}

}  // namespace
}  // namespace keel::backup
