// Tests what archivers ask of their store: how many requests they make, what they delete, and what
// they do about other histories and addresses.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/backup/archive/check.h"
#include "tests/unit/server/backup/archiver/archiver_world.h"

namespace keel::server {
namespace {

Archiver::Options OptionsAt(const std::string& address) {
  Archiver::Options options = UsualOptions();
  options.address = address;
  return options;
}

// The archiver has the settings that keeld uses for S3.
TEST_F(ArchiverTest, ARemoteStoreGetsOneRequestASecondAndTwoAMinuteWhileIdle) {
  site_.faults.is_remote = true;
  Restart({.cluster_id = kCluster,
           .address = "/archive",
           .interval_ms = 1'100,
           .manifest_every_ms = 65'000,
           .check_every_ms = 600'000});
  constexpr size_t kBusyS = 1'800;
  for (size_t i = 0; i < 2 * kBusyS; ++i) {
    Put();
    world_.RunFor(500 * kMs);
  }
  std::atomic<size_t>& requests = site_.faults.requests;
  EXPECT_THAT(requests.load(), testing::AllOf(testing::Gt(kBusyS / 2), testing::Le(kBusyS)));
  world_.RunFor(10'000 * kMs);
  requests = 0;
  constexpr size_t kIdleMinutes = 60;
  world_.RunFor(kIdleMinutes * 60'000 * kMs);
  EXPECT_THAT(requests.load(),
              testing::AllOf(testing::Gt(kIdleMinutes / 2), testing::Le(2 * kIdleMinutes)));
  EXPECT_LT(Stored().size(), 300u) << "old manifests and pieces must be deleted";
}

// A bucket with object lock refuses deletes for a long time.
TEST_F(ArchiverTest, RefusedDeletesRaiseNoAlarmAndAreTriedAgain) {
  Break(simfs::OperationKind::kRemove, PermissionDenied("locked"));
  PutFor(70'000);
  const ArchiveCounts counts = leader().counts();
  EXPECT_TRUE(counts.leader.is_cleaning_failing);
  EXPECT_FALSE(counts.leader.has_alarm);
  EXPECT_EQ(counts.failures, 0u);
  const std::string& lines = leader().lines;
  EXPECT_THAT(lines, HasSubstr("archive_cleaning_postponed"));
  EXPECT_EQ(lines.find("postponed"), lines.rfind("postponed")) << lines;
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
  const size_t refused = Stored().size();
  ClearFaults();
  PutFor(15'000);
  EXPECT_FALSE(leader().counts().leader.is_cleaning_failing);
  EXPECT_LT(Stored().size(), refused / 2);
}

TEST_F(ArchiverTest, ANewLeaderRemovesOnlyTheUnfinishedWritesOfEarlierTimelines) {
  PutFor(1'000);
  const auto begin = [this](const std::string& name) {
    const std::string timeline = backup::TimelineName(log_.catalogue().timeline());
    return site_.Open("/archive/5/" + timeline)->Create(name).value();
  };
  const std::string base = backup::ObjectId{0, backup::ObjectId::Kind::kBase, 7}.Name();
  const auto earlier = begin(base);
  const auto foreign = begin("saved.keel");
  Lead(1);
  PutFor(1'000);
  const auto current = begin(base);
  PutFor(10'000);
  EXPECT_FALSE(earlier->Complete().ok());
  EXPECT_TRUE(foreign->Complete().ok());
  EXPECT_TRUE(current->Complete().ok());
}

TEST_F(ArchiverTest, AReaderWithAnOldManifestSurvivesTheDeletionOfItsPieces) {
  PutFor(2'000);
  const backup::Archive opened = Open().value();
  const backup::Run& run = opened.catalogue().runs.back();
  ASSERT_GT(run.pieces, 2u);
  PutFor(5'000);
  ASSERT_TRUE(site_.files.Remove("/archive/5/" + run.ObjectAt(run.objects() - 2).Path()).ok());
  simfs::SimulatedFileSystem scratch;
  const auto state = restore::RestoreAndRead(
      opened, {}, {.files = &scratch, .clock = &leader().clock, .data_dir = "/state"});
  ASSERT_TRUE(state.ok()) << state.status();
  EXPECT_EQ(state->point.at.index, run.end.index);
  EXPECT_TRUE(log_.HadKeys(state->point.at.revision, state->kvs));
}

TEST_F(ArchiverTest, ACopyOfAQuietClustersDiskIsAForkAndDeletesNothing) {
  PutFor(25'000);
  world_.RunFor(8'000 * kMs);
  Log copy(&world_, log_.view(), &log_);
  world_.RunFor(11'000 * kMs);
  Archiver::Options options = UsualOptions();
  options.retention.retention_ms = 1'000;
  const Member test(&site_, &copy, 0, options);
  for (int i = 0; i < 10; ++i) {
    copy.Put("test", "key", test.source.TimeMs());
    world_.RunFor(1'000 * kMs);
  }
  EXPECT_THAT(RestoreNewest(), HasSubstr("has a fork"));
  EXPECT_TRUE(test.counts().leader.is_forked);
  EXPECT_TRUE(leader().counts().leader.is_forked);
  EXPECT_EQ(log_.catalogue().CountLost(), 0u);
  const auto place = site_.Open("/archive");
  const auto head =
      backup::ChooseHead(backup::ListHeads(place.get(), {}).value(), *place,
                         {.timeline = backup::TimelineName(copy.catalogue().timeline())});
  copy.leader = 1;
  ASSERT_TRUE(backup::DropFork(head.value()).ok());
  world_.RunFor(3'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_FALSE(leader().counts().leader.is_forked);
}

// Its log line would tell the operator to drop the living history.
TEST_F(ArchiverTest, ADeposedLeaderDoesNotTakeItsSuccessorForAFork) {
  PutFor(3'000);
  const auto place = site_.Open("/archive");
  backup::CheckRequest request{
      .place = place.get(),
      .newest = *backup::ListHeads(place.get(), {}).value().back().manifest,
      .committed = log_.catalogue().timelines.back()};
  Lead(1);
  PutFor(3'000);
  EXPECT_EQ(backup::CheckArchive(request).status().code(), Code::kCancelled);
  request.committed.last_serial += 100;  // the old leader has gone on, so the other one is a copy
  EXPECT_EQ(backup::CheckArchive(request).value().forks.size(), 1u);
}

TEST_F(ArchiverTest, AnOldCopyDoesNotHideTheLastWritesOfADeadCluster) {
  PutFor(3'000);
  const auto place = site_.Open("/archive");
  const auto newest_serial = [&] {
    return backup::ListHeads(place.get(), {}).value().back().catalogue().serial();
  };
  for (const uint64_t before = newest_serial(); newest_serial() == before;)
    world_.RunFor(100 * kMs);
  const uint64_t serial = newest_serial();
  Log copy(&world_, log_.view(), &log_);
  PutFor(1'000);
  world_.RunFor(500 * kMs);
  ASSERT_EQ(newest_serial(), serial) << "only segments may show that the cluster has gone on";
  log_.leader = 7;
  const Member test(&site_, &copy, 0);
  world_.RunFor(30'000 * kMs);
  EXPECT_THAT(RestoreNewest(), HasSubstr("has a fork"));
  EXPECT_TRUE(test.counts().leader.is_forked);
  copy.leader = 1;
  world_.RunFor(1'000 * kMs);
  const auto head =
      backup::ChooseHead(backup::ListHeads(place.get(), {}).value(), *place,
                         {.timeline = backup::TimelineName(copy.catalogue().timeline())});
  ASSERT_TRUE(backup::DropFork(head.value()).ok());
  EXPECT_EQ(RestoreNewest(), "all");
}

// Two runs of `snapshot restore` with the same file and flags give the same id.
TEST_F(ArchiverTest, ASecondClusterWithTheSameIdIsAFork) {
  Log other_log(&world_);
  const Member other(&site_, &other_log, 0);
  PutFor(5'000);
  EXPECT_THAT(RestoreNewest(), HasSubstr("has a fork"));
  EXPECT_THAT(other.lines, HasSubstr("archive_forked"));
}

TEST_F(ArchiverTest, AForcedClusterReplacesTheOldOneWithoutAGap) {
  PutFor(3'000);
  Archiver::Options options = UsualOptions();
  options.cluster_id = kCluster + 1;
  Restart(options);
  PutFor(1'000);
  world_.RunFor(5'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_EQ(Verified().ancestors.back().cluster_id, kCluster);
  EXPECT_EQ(leader().counts().gaps, 0u);
  EXPECT_FALSE(leader().counts().leader.has_rivals);
}

// The survivor, like a snapshot, knows none of the last manifests of its cluster.
TEST_F(ArchiverTest, ASuccessorThatBeginsWithAnOldStateStillReplacesItsParent) {
  PutFor(1'000);
  Log old_log(&world_, log_.view(), &log_);
  Lead(1);
  PutFor(3'000);
  members_.clear();
  Archiver::Options options = UsualOptions();
  options.cluster_id = kCluster + 1;
  const Member successor(&site_, &old_log, 0, options);
  world_.RunFor(5'000 * kMs);
  EXPECT_EQ(Verified().cluster_id, kCluster + 1);
  EXPECT_FALSE(successor.counts().leader.has_rivals);
}

// Only the copy's first manifest shows that it has begun before the cluster's last segments.
TEST_F(ArchiverTest, AnOldCopyOfADeadClusterStaysAFork) {
  PutFor(1'000);
  Log copy(&world_, log_.view(), &log_);
  PutFor(1'000);
  members_.clear();
  const Member other(&site_, &copy, 0);
  for (int i = 0; i < 300; ++i) {
    copy.Put("test", std::to_string(i), other.source.TimeMs());
    world_.RunFor(200 * kMs);
  }
  EXPECT_THAT(Open().status().ToString(), HasSubstr("has a fork"));
  EXPECT_TRUE(other.counts().leader.is_forked);
}

TEST_F(ArchiverTest, ACutOffBaseIsLostAndAnUnreadableManifestIsAFork) {
  PutFor(1'000);
  const auto folder = backup::DirectoryStore({.files = &site_.files, .directory = "/archive/5"});
  const backup::ObjectId base = Verified().bases.front().id();
  ASSERT_TRUE(folder.Folder(backup::TimelineName(base.timeline))->Put(base.Name(), "k").ok());
  ASSERT_TRUE(
      folder.Folder("")->Put(backup::ManifestId{{.id = 8, .last_serial = 1}}.Name(), "").ok());
  PutFor(5'000);
  EXPECT_EQ(log_.catalogue().CountLost(), 1u);
  EXPECT_TRUE(leader().counts().leader.is_forked);
}

TEST_F(ArchiverTest, OnlyTheDamageOfAnAncestorStopsNoRestore) {
  const auto remove_manifests = [this](const std::string& folder) {
    const std::vector<std::string> names = site_.files.List(folder).value();
    for (const std::string& name : names) {
      if (name.starts_with("manifest")) (void)site_.files.Remove(folder + name);
    }
  };
  Archiver::Options options = UsualOptions();
  for (int generation = 0; generation < 3; ++generation, ++options.cluster_id) {
    Restart(options);
    PutFor(2'000);
  }
  remove_manifests("/archive/5/");
  world_.RunFor(5'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_FALSE(leader().counts().leader.has_rivals);
  members_[0]->ship.SetStalled(true);
  remove_manifests("/archive/7/");
  EXPECT_THAT(RestoreNewest(), HasSubstr("has no manifest that can be read"));
}

TEST_F(ArchiverTest, AnOldAddressThatHangsDelaysNeitherWritesNorChecks) {
  PutFor(2'000);
  Restart(OptionsAt("/other"));
  leader().mark.SetStalled(true);
  PutFor(5'000);
  world_.RunFor(1'000 * kMs);
  EXPECT_THAT(log_.catalogue().former_addresses, testing::SizeIs(1));
  EXPECT_GT(leader().counts().checks, 0u);
  EXPECT_EQ(RestoreNewest("/other"), "all");
}

TEST_F(ArchiverTest, AMoveIsNotedEvenIfTheOldAddressFailsAndTheLeaderChanges) {
  for (const std::string address : {"/other", ""}) {
    Restart(UsualOptions());
    PutFor(2'000);
    FailWrites("/archive");
    Restart(OptionsAt(address));
    PutFor(2'000);
    EXPECT_THAT(leader().lines, HasSubstr("archive_move_not_noted"));
    ClearFaults();
    Lead(1 - log_.leader);
    world_.RunFor(3'000 * kMs);
    EXPECT_THAT(RestoreNewest(), HasSubstr("the cluster has left this archive"));
    EXPECT_THAT(log_.catalogue().former_addresses, IsEmpty());
  }
}

TEST_F(ArchiverTest, AClusterThatComesBackToAnAddressKeepsWhatIsThere) {
  PutFor(3'000);
  const backup::Base first = Verified().bases.front();
  Restart(OptionsAt("/other"));
  PutFor(3'000);
  world_.RunFor(1'000 * kMs);
  EXPECT_EQ(RestoreNewest("/other"), "all");
  Restart(UsualOptions());
  PutFor(12'000);
  world_.RunFor(1'000 * kMs);
  EXPECT_EQ(RestoreNewest(), "all");
  EXPECT_EQ(Verified().bases.front().id(), first.id());
  EXPECT_THAT(Verified().Gaps(), IsEmpty());
  EXPECT_THAT(RestoreNewest("/other"), HasSubstr("left this archive for /archive"));
}

}  // namespace
}  // namespace keel::server
