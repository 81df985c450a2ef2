// Tests what archivers ask of their store: how many requests they make, what they delete, and that
// they leave the archive of another cluster alone.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/unit/backup/remote_store.h"
#include "tests/unit/server/archive/archiver_world.h"

namespace keel::server {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;

// The archiver has the settings that keeld uses for S3.
TEST_F(ArchiverTest, ARemoteStoreGetsOneRequestASecondAndOneAMinuteWhileIdle) {
  log_.leader = 2;
  members_.clear();
  MemberContext member(&world_, &log_, &files_, 2);
  backup::RemoteStore store(&member.store);
  const node_test::SimArchiver remote(
      {.world = &world_, .clock = &member.clock, .store = &store, .source = &member.source},
      {.cluster_id = kCluster,
       .member = NodeId(3),
       .interval_ms = 1'100,
       .tip_every_ms = 65'000,
       .owner_check_ms = 1'200'000});
  constexpr size_t kBusyS = 1'200;
  for (size_t i = 0; i < 2 * kBusyS; ++i) {
    log_.Append(kv::PutOp{.key = "k", .value = "v"}, member.clock.WallMs());
    world_.RunFor(500 * kMs);
  }
  EXPECT_THAT(store.requests.load(), testing::AllOf(testing::Gt(kBusyS / 2), testing::Le(kBusyS)));
  EXPECT_LT(member.store.List()->size(), remote.archiver.counts().segments) << "nothing is deleted";
  world_.RunFor(10'000 * kMs);
  store.requests = 0;
  constexpr size_t kIdleMinutes = 300;
  world_.RunFor(kIdleMinutes * 60'000 * kMs);
  EXPECT_THAT(store.requests.load(),
              testing::AllOf(testing::Gt(kIdleMinutes / 2), testing::Le(kIdleMinutes)));
  EXPECT_LT(member.store.List()->size(), 200u) << "old tips and merged parts must be deleted";
}

// A bucket with object lock refuses deletes for a long time.
TEST_F(ArchiverTest, RefusedDeletesRaiseNoAlarmAndAreTriedAgain) {
  Break(simfs::OperationKind::kRemove, PermissionDenied("locked"));
  PutFor(90'000);
  const ArchiveCounts counts = leader().archiver.counts();
  EXPECT_TRUE(counts.is_cleaning_failing);
  EXPECT_FALSE(counts.has_alarm);
  EXPECT_EQ(counts.failures, 0u);
  const std::string& lines = leader().lines;
  EXPECT_THAT(lines, HasSubstr("archive_cleaning_postponed"));
  EXPECT_EQ(lines.find("postponed"), lines.rfind("postponed")) << lines;
  EXPECT_THAT(Verified().gaps, IsEmpty());
  const std::vector<std::string> refused = Listed().obsolete_names;
  ASSERT_THAT(refused, testing::Not(IsEmpty()));
  ASSERT_THAT(Listed().old_bases, testing::Not(IsEmpty()));
  ClearFaults();
  PutFor(20'000);
  EXPECT_FALSE(leader().archiver.counts().is_cleaning_failing);
  for (const std::string& name : refused) EXPECT_FALSE(leader().store.Get(name).ok()) << name;
  EXPECT_THAT(Listed().old_bases, IsEmpty());
}

TEST_F(ArchiverTest, ANewLeaderRemovesOnlyTheUnfinishedWritesOfEarlierTerms) {
  PutFor(1'000);
  const auto begin = [this](Term term) {
    const std::string name = backup::BaseName({.index = Index(1)}, {term, 5});
    return members_[0]->store.Create(name).value();
  };
  const auto earlier = begin(log_.term);
  Lead(1);
  const std::unique_ptr<backup::ObjectWriter> others[] = {
      begin(log_.term), begin(log_.term.Next()), begin(Term()),
      members_[0]->store.Create("saved.keel").value()};
  PutFor(2'000);
  EXPECT_FALSE(earlier->Complete().ok());
  for (const auto& writer : others) EXPECT_TRUE(writer->Complete().ok());
}

// Two restores of one backup have the same id, and then go different ways.
TEST_F(ArchiverTest, ASecondClusterWithTheSameIdRefusesTheArchive) {
  PutFor(1'000);
  world_.RunFor(2'000 * kMs);
  members_[0]->ship.SetStalled(true);
  const auto before = members_[0]->store.List().value();
  Log other_log(&world_);
  Archiver::Options options = Member::UsualOptions(0);
  options.new_owner = 77;
  const Member other(&world_, &other_log, &files_, 0, options);
  // At first its log is shorter than the archive, and later it is longer.
  for (const int puts : {10, 200}) {
    for (int i = 0; i < puts; ++i) {
      other_log.Append(kv::PutOp{.key = "other", .value = "v"}, other.clock.WallMs());
    }
    world_.RunFor(30'000 * kMs);
    EXPECT_TRUE(other.archiver.counts().has_alarm);
    EXPECT_THAT(other.lines, HasSubstr("another cluster with the same id"));
    EXPECT_EQ(members_[0]->store.List().value(), before);
  }
}

TEST_F(ArchiverTest, ASecondClusterWithTheSameIdRefusesBeforeTheFirstBaseIsComplete) {
  members_[0]->base.SetStalled(true);
  PutFor(1'000);
  ASSERT_EQ(leader().archiver.counts().bases, 0u);
  Log other_log(&world_);
  other_log.Append(kv::PutOp{.key = "other", .value = "v"}, leader().clock.WallMs());
  Archiver::Options options = Member::UsualOptions(0);
  options.new_owner = 77;
  const Member other(&world_, &other_log, &files_, 0, options);
  PutFor(2'000);
  members_[0]->base.SetStalled(false);
  PutFor(2'000);
  EXPECT_THAT(other.lines, HasSubstr("another cluster with the same id"));
  EXPECT_FALSE(leader().archiver.counts().has_alarm);
  EXPECT_EQ(Verified().bases, 1u);
}

TEST_F(ArchiverTest, AnIdleLeaderNoticesThatItsArchiveWasEmptied) {
  PutFor(1'000);
  world_.RunFor(2'000 * kMs);
  ASSERT_TRUE(leader().store.Remove(leader().store.ListNames().value()).ok());
  world_.RunFor(12'000 * kMs);
  EXPECT_THAT(leader().lines, HasSubstr("the archive is empty"));
  EXPECT_EQ(Verified().bases, 1u);
}

TEST_F(ArchiverTest, AClusterOnOlderCopiesOfItsDisksSaysWhyItCannotArchive) {
  PutFor(1'000);
  world_.RunFor(2'000 * kMs);
  members_[0]->ship.SetStalled(true);
  Log older_log(&world_);
  older_log.Append(kv::PutOp{.key = "other", .value = "v"}, leader().clock.WallMs());
  const Member older(&world_, &older_log, &files_, 0);
  world_.RunFor(10'000 * kMs);
  EXPECT_THAT(older.lines, HasSubstr("older copies"));
}

TEST_F(ArchiverTest, ABaseIsWrittenOnRequest) {
  PutFor(1'000);
  leader().archiver.RequestBase();
  PutFor(2'000);
  EXPECT_EQ(Verified().bases, 2u);
}

}  // namespace
}  // namespace keel::server
