#include "server/node/storage/member_files.h"

#include <gtest/gtest.h>

#include <vector>

#include "tests/support/simfs/simulated_file_system.h"

namespace keel::node {
namespace {

TEST(MemberFiles, KeepsItsIdAndCountsItsStarts) {
  simfs::SimulatedFileSystem files;
  NodeId id;
  {
    auto made = MemberFiles::Open(&files, {.directory = "/d", .cluster_token = "t", .random = 77});
    ASSERT_TRUE(made.ok()) << made.status();
    id = (*made)->record().member;
    EXPECT_EQ((*made)->vote().boot, 1u);
    EXPECT_EQ((*made)->record().phase, MemberPhase::kNew);
    const auto second = MemberFiles::Open(&files, {.directory = "/d"});
    EXPECT_EQ(second.status().code(), Code::kUnavailable);
  }
  files.Crash({.mode = simfs::LossMode::kEverything});
  auto again = MemberFiles::Open(&files, {.directory = "/d", .cluster_token = "t", .random = 78});
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ((*again)->record().member, id);
  EXPECT_EQ((*again)->vote().boot, 2u);
}

TEST(MemberFiles, TheRecordKeepsTheArchivesBesideTheVoidedEntries) {
  const MemberRecord record{.member = NodeId(3),
                            .voided = {{Index(5), Term(2)}},
                            .archive = "s3://bucket/keel",
                            .former_archives = {"/second", "/first"},
                            .needs_archive = true};
  EXPECT_EQ(DecodeMemberRecord(EncodeMemberRecord(record)), record);
}

TEST(MemberFiles, RefusesTheDirectoryOfAnotherClusterAndSaysWhatToDo) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(
      MemberFiles::Open(&files, {.directory = "/d", .cluster_token = "a", .random = 1}).ok());
  const auto other = MemberFiles::Open(&files, {.directory = "/d", .cluster_token = "b"});
  EXPECT_EQ(other.status().code(), Code::kFailedPrecondition);
  EXPECT_NE(other.status().message().find("--initial-cluster-token"), std::string_view::npos);
}

TEST(MemberFiles, IgnoresOtherFilesButRefusesPartsOfAMember) {
  for (const std::string name : {"photos", "wal/segment", "stopped"}) {
    simfs::SimulatedFileSystem files;
    for (const char* const path : {"/d", "/d/wal"}) ASSERT_TRUE(files.CreateDirectory(path).ok());
    ASSERT_TRUE(files.OpenWritable("/d/" + name, OpenMode::kCreateNew).ok());
    const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
    EXPECT_EQ(opened.status().code(), name == "photos" ? Code::kOk : Code::kFailedPrecondition)
        << name;
  }
}

TEST(MemberFiles, RefusesAnUnfinishedRestore) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(files.CreateDirectory("/d").ok());
  ASSERT_TRUE(files.CreateDirectory("/d/restoring").ok());
  const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
  EXPECT_EQ(opened.status().code(), Code::kFailedPrecondition);
  EXPECT_NE(opened.status().message().find("unfinished restore"), std::string_view::npos);
}

// An administrator has created the directory for the service.
TEST(MemberFiles, TheParentDirectoryNeedNotBeReadable) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(files.CreateDirectory("/d").ok());
  files.SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kSyncDirectory || operation.path != "/") return {};
    return {.kind = simfs::Fault::Kind::kError, .status = PermissionDenied("open /")};
  });
  const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
  EXPECT_TRUE(opened.ok()) << opened.status();
}

TEST(MemberFiles, RefusesEtcdsDirectoryAndLeavesItAsItIs) {
  simfs::SimulatedFileSystem files;
  for (const char* directory : {"/d", "/d/member", "/d/member/snap", "/d/member/wal"}) {
    ASSERT_TRUE(files.CreateDirectory(directory).ok());
  }
  const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
  EXPECT_EQ(opened.status().code(), Code::kFailedPrecondition);
  EXPECT_NE(opened.status().message().find("a directory \"member\""), std::string_view::npos);
  EXPECT_EQ(*files.List("/d"), std::vector<std::string>{"member"});
}

TEST(MemberFiles, RefusesTheFormatOfANewerVersion) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(MemberFiles::Open(&files, {.directory = "/d", .random = 1}).ok());
  const auto file = files.OpenWritable("/d/VERSION", OpenMode::kCreateOrEmpty).value();
  const std::string_view newer = "keel.dir 7\n";
  ASSERT_TRUE(file->WriteAt(0, {&newer, 1}).ok());
  const Status refused = MemberFiles::Open(&files, {.directory = "/d"}).status();
  EXPECT_EQ(refused.code(), Code::kFailedPrecondition);
  EXPECT_NE(refused.message().find("/d has format 7"), std::string_view::npos) << refused;
}

TEST(MemberFiles, DeletesNoFileThatItDidNotWrite) {
  for (const char* name : {"member", "vote", "member.new", "VERSION.new"}) {
    simfs::SimulatedFileSystem files;
    ASSERT_TRUE(files.CreateDirectory("/d").ok());
    const std::string path = std::string("/d/") + name;
    for (const std::string_view theirs : {"their own words", ""}) {
      auto file = files.OpenWritable(path, OpenMode::kCreateOrEmpty);
      ASSERT_TRUE(file.ok() && (*file)->WriteAt(0, {&theirs, 1}).ok() && (*file)->Close().ok());
      const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
      // An empty file may be our own, left by a crash, so it may be deleted.
      EXPECT_EQ(opened.ok(), theirs.empty()) << name << ' ' << opened.status();
      if (!theirs.empty()) {
        EXPECT_EQ(*files.List("/d"), std::vector<std::string>{name});
      }
    }
  }
}

// A crash at any moment of the first start must not prevent the next start.
TEST(MemberFiles, StartsAfterACrashDuringTheFirstStart) {
  simfs::SimulatedFileSystem files;
  std::vector<simfs::Image> images;
  files.SetHook([&](const simfs::Operation&) -> simfs::Fault {
    for (const simfs::Loss& loss : files.Losses({})) images.push_back(files.ImageAfter(loss));
    return {};
  });
  ASSERT_TRUE(MemberFiles::Open(&files, {.directory = "/d", .cluster_token = "t"}).ok());
  files.SetHook({});
  EXPECT_GT(images.size(), 100u);
  for (const simfs::Image& image : images) {
    simfs::SimulatedFileSystem found(image);
    const auto opened = MemberFiles::Open(&found, {.directory = "/d", .cluster_token = "t"});
    EXPECT_TRUE(opened.ok()) << opened.status();
  }
}

// Pitfall 54: a member that has lost its vote must not vote again.
TEST(MemberFiles, RefusesToRunWithoutItsVote) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(MemberFiles::Open(&files, {.directory = "/d", .random = 1}).ok());
  ASSERT_TRUE(files.Remove("/d/vote").ok());
  const auto opened = MemberFiles::Open(&files, {.directory = "/d", .random = 1});
  EXPECT_EQ(opened.status().code(), Code::kDataLoss);
  EXPECT_NE(opened.status().message().find("replace"), std::string_view::npos);
}

}  // namespace
}  // namespace keel::node
