// Tests archivers whose log, disk or objects go away.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/server/backup/archiver/archiver_world.h"

namespace keel::server {
namespace {

TEST_F(ArchiverTest, AFullLogCausesAGapAndANewBase) {
  PutFor(1'000);
  FailWrites();
  PutFor(2'000);
  log_.base = log_.last();
  PutFor(2'000);
  EXPECT_EQ(leader().counts().gaps, 1u) << "the gap is reported while the archive still fails";
  FailWrites("base-");
  PutFor(3'000);
  ASSERT_EQ(Verified().Gaps().size(), 1u) << "the gap is recorded before a base follows it";
  EXPECT_TRUE(leader().counts().leader.has_base_failed);
  EXPECT_EQ(RestoreNewest(), "an older state");
  ClearFaults();
  world_.RunFor(10'000 * kMs);
  const std::vector<backup::Gap> gaps = Verified().Gaps();
  ASSERT_EQ(gaps.size(), 1u);
  EXPECT_TRUE(gaps[0].until.has_value());
  EXPECT_EQ(leader().counts().gaps, 1u);
  EXPECT_FALSE(leader().counts().leader.has_alarm);
  EXPECT_EQ(RestoreNewest(), "all");
}

TEST_F(ArchiverTest, ALeaderWithALongerLogClosesAnOpenGap) {
  PutFor(1'000);
  FailWrites("base-");
  Lead(1);
  Put();
  log_.base = log_.last();
  PutFor(2'000);
  ASSERT_TRUE(log_.catalogue().is_cut_off);
  Lead(0);
  log_.base = Index();
  world_.RunFor(2'000 * kMs);
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
  EXPECT_EQ(RestoreNewest(), "all");
}

// It has got a snapshot, and so it lacks the archive's own last records.
TEST_F(ArchiverTest, ALeaderWithoutTheLogOfAnIdleClusterRaisesNoAlertOfAGap) {
  PutFor(1'000);
  world_.RunFor(12'000 * kMs);
  log_.base = log_.last();
  Lead(1);
  world_.RunFor(2'000 * kMs);
  EXPECT_EQ(leader().counts().gaps, 0u);
  EXPECT_EQ(RestoreNewest(), "all");
}

TEST_F(ArchiverTest, TheLogNeedNotBeKeptWhileTheFirstBaseIsWritten) {
  leader().base.SetStalled(true);
  PutFor(1'000);
  for (int i = 0; i < 20; ++i) {
    const Index hold = log_.last();
    PutFor(1'000);
    log_.base = hold;
  }
  EXPECT_TRUE(leader().counts().leader.has_alarm);
  leader().base.SetStalled(false);
  world_.RunFor(1'000 * kMs);
  EXPECT_EQ(leader().counts().gaps, 0u);
  EXPECT_LT(Verified().bases.front().at.revision, Revision(30));
  EXPECT_EQ(RestoreNewest(), "all");
}

TEST_F(ArchiverTest, WhatCountsSurvivesALossOfPower) {
  // The first leader creates the cluster's folder, and dies before its name is durable.
  Break(simfs::OperationKind::kSyncDirectory, Unavailable("gone"));
  PutFor(500);
  ClearFaults();
  Lead(1);
  PutFor(3'000);
  world_.RunFor(1'000 * kMs);
  ASSERT_EQ(leader().counts().exposure_ms, 0u);
  site_.files.Crash({.mode = simfs::LossMode::kEverything});
  EXPECT_EQ(RestoreNewest(), "all");
}

TEST_F(ArchiverTest, AFolderThatADeadLeaderHasCreatedIsMadeDurable) {
  ASSERT_TRUE(site_.files.SyncDirectory("/").ok());
  ASSERT_TRUE(site_.files.CreateDirectory("/other/folder").ok());
  const auto folder = site_.Open("/other/folder");
  ASSERT_TRUE(folder->Prepare().ok() && folder->Put("object", "bytes").ok());
  site_.files.Crash({.mode = simfs::LossMode::kEverything});
  EXPECT_TRUE(folder->Get("object").ok());
}

TEST_F(ArchiverTest, AnUploadThatArrivesLateChangesNothing) {
  PutFor(1'000);
  int uploads = 0;
  site_.faults.delay_of_upload = [&](const std::string&) { return ++uploads % 3 == 0 ? 2'500 : 0; };
  for (int turn = 1; turn <= 6; ++turn) {
    PutFor(2'700);
    Lead(turn % 2);
  }
  site_.faults.delay_of_upload = nullptr;
  world_.RunFor(25'000 * kMs);
  EXPECT_EQ(site_.faults.changed_object, "");
  EXPECT_EQ(RestoreNewest(), "all");
  const backup::Catalogue catalogue = Verified();
  for (const std::string& path : Stored()) {
    const auto timeline = backup::ParseTimelineName(path.substr(0, path.find('/')));
    if (!timeline.has_value() || timeline == catalogue.timeline()) continue;
    EXPECT_TRUE(catalogue.Promises(*backup::ObjectId::Parse(*timeline, path.substr(17)))) << path;
  }
}

TEST_F(ArchiverTest, LateListingsCauseNoBaseAndNoAlert) {
  site_.faults.listing_lag_ms = 7'000;
  PutFor(15'000);
  EXPECT_GE(leader().counts().checks, 5u);
  EXPECT_EQ(leader().counts().bases, 1u);
  EXPECT_THAT(leader().lines, testing::Not(HasSubstr("lost")));
}

TEST_F(ArchiverTest, ALostBaseRaisesAnAlertUntilItIsBack) {
  PutFor(25'000);
  const std::string path = "/archive/5/" + Verified().bases.front().id().Path();
  ASSERT_TRUE(site_.files.Rename({path, "/other/kept"}).ok());
  PutFor(3'000);
  EXPECT_THAT(leader().lines, HasSubstr("archive_objects_lost"));
  EXPECT_EQ(Open()->catalogue().CountLost(), 1u);
  EXPECT_EQ(leader().counts().bases, 2u) << "the newest moment does not need it";
  ASSERT_TRUE(site_.files.Rename({"/other/kept", path}).ok());
  PutFor(3'000);
  EXPECT_EQ(Verified().CountLost(), 0u);
}

// The mount is missing for a while, and an empty directory stands in for it.
TEST_F(ArchiverTest, AnEmptiedArchiveGetsANewBaseAndTheOldOneIsNotGivenUp) {
  PutFor(1'000);
  world_.RunFor(7'000 * kMs);
  const backup::Base first = Verified().bases.front();
  ASSERT_TRUE(site_.files.Rename({"/archive/5", "/other/5"}).ok());
  world_.RunFor(8'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  restore::RemoveTree(&site_.files, "/archive/5");
  ASSERT_TRUE(site_.files.Rename({"/other/5", "/archive/5"}).ok());
  PutFor(15'000);
  world_.RunFor(1'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  const backup::Archive archive = Open().value();
  EXPECT_FALSE(archive.catalogue().bases.front().is_lost);
  EXPECT_TRUE(backup::OpenBase(archive, first).ok());
}

}  // namespace
}  // namespace keel::server
