#include "tools/keelctl/commands/backup/source_choice.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace keel::ctl {
namespace {

using ::testing::HasSubstr;
using RestoreKind = RestoreSource::Kind;

// A source of the cluster 1, whose voters have the ids 1 to `voters`.
RestoreSource MakeSource(RestoreKind kind, uint64_t id, raft::Position last, uint64_t voters = 3) {
  RestoreSource source{.kind = kind,
                       .name = id == 0 ? "backup" : "m" + std::to_string(id),
                       .cluster_id = 1,
                       .id = NodeId(id),
                       .last = last,
                       .revision = Revision(last.index.value()),
                       .is_running = kind == RestoreKind::kOtherHost};
  for (uint64_t each = 1; each <= voters; ++each)
    source.members.push_back({.id = NodeId(each), .name = "", .url = "", .votes = true});
  source.catalogue = {.cluster_id = 1, .timelines = {{.id = 7, .last_serial = 5}}};
  return source;
}

raft::Position EndAt(uint64_t term, uint64_t index) { return {Index(index), Term(term)}; }
RestoreSource OwnDisk(raft::Position last) { return MakeSource(RestoreKind::kThisHost, 1, last); }
RestoreSource ArchiveTo(raft::Position last) { return MakeSource(RestoreKind::kArchive, 0, last); }
RestoreSource OtherHost(raft::Position last) {
  return MakeSource(RestoreKind::kOtherHost, 2, last);
}

// Returns the name of the best source, or the refusal.
std::string ChoiceAmong(const std::vector<RestoreSource>& sources,
                        const RestoreWishes& wishes = {}) {
  const auto best = ChooseSource(sources, wishes);
  return best.ok() ? (*best)->name : std::string(best.status().message());
}

TEST(SourceChoice, TheHigherTermWinsAndThenTheHigherIndex) {
  EXPECT_EQ(ChoiceAmong({OwnDisk(EndAt(2, 90)), ArchiveTo(EndAt(3, 50))}), "backup");
  EXPECT_EQ(ChoiceAmong({OwnDisk(EndAt(3, 51)), ArchiveTo(EndAt(3, 50))}), "m1");
  EXPECT_EQ(ChoiceAmong({OwnDisk(EndAt(3, 51)), OtherHost(EndAt(3, 52))}), "m2");
}

TEST(SourceChoice, AmongEqualLogsThisHostNeedsNoOtherOne) {
  EXPECT_EQ(ChoiceAmong({OtherHost(EndAt(3, 50)), OwnDisk(EndAt(3, 50))}), "m1");
  EXPECT_EQ(ChoiceAmong({OtherHost(EndAt(3, 50)), ArchiveTo(EndAt(3, 50))}), "backup");
}

TEST(SourceChoice, ForceTakesTheBestSourceThatThisHostCanRead) {
  EXPECT_EQ(ChoiceAmong({OwnDisk(EndAt(3, 51)), OtherHost(EndAt(3, 52))}, {.is_forced = true}),
            "m1");
}

TEST(SourceChoice, ANewerDamagedSourceIsGivenUpOnlyByForce) {
  std::vector sources = {OwnDisk(EndAt(3, 60)), ArchiveTo(EndAt(3, 50))};
  sources[0].problem = "its log is lost";
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("because its log is lost"));
  EXPECT_EQ(ChoiceAmong(sources, {.is_forced = true}), "backup");
  sources[0].last = EndAt(3, 50);
  EXPECT_EQ(ChoiceAmong(sources), "backup");
}

TEST(SourceChoice, ANewerLogThatLacksTheEndOfTheArchiveIsAFork) {
  std::vector sources = {OwnDisk(EndAt(4, 50)), ArchiveTo(EndAt(3, 50))};
  EXPECT_THAT(ChoiceAmong(sources, {.is_forced = true}), HasSubstr("are a fork"));
  EXPECT_EQ(ChoiceAmong(sources, {.at_fork = RestoreWishes::AtFork::kTakeDisk}), "m1");
  EXPECT_EQ(ChoiceAmong(sources, {.at_fork = RestoreWishes::AtFork::kTakeArchive}), "backup");
  sources[0].last = EndAt(4, 60);
  sources[0].log = raft::Log(EndAt(3, 55));
  EXPECT_EQ(ChoiceAmong(sources), "m1") << "the log begins after the archive's end";
  sources[0].log = raft::Log(EndAt(4, 50));
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("are a fork"));
}

TEST(SourceChoice, TimelinesThatDoNotIncludeEachOtherAreAFork) {
  std::vector sources = {OwnDisk(EndAt(4, 40)), ArchiveTo(EndAt(4, 50))};
  sources[1].catalogue.timelines.push_back({.id = 8, .last_serial = 9});
  EXPECT_EQ(ChoiceAmong(sources), "backup");
  sources[0].catalogue.timelines.push_back({.id = 9, .last_serial = 6});
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("are a fork"));
}

TEST(SourceChoice, ASuccessorWinsUnlessItsPredecessorHasGoneOn) {
  std::vector sources = {OwnDisk(EndAt(1, 3)), ArchiveTo(EndAt(9, 900))};
  sources[0].cluster_id = 2;
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("--cluster-id"));
  sources[0].replaces = {1};
  sources[0].catalogue = {.cluster_id = 2, .replaced = sources[1].catalogue.timelines};
  EXPECT_EQ(ChoiceAmong(sources), "m1");
  EXPECT_EQ(ChoiceAmong(sources, {.goes_back = true}), "backup");
  ++sources[1].catalogue.timelines.back().last_serial;
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("--cluster-id"));
  EXPECT_EQ(ChoiceAmong(sources, {.cluster_id = 1}), "backup");
}

TEST(SourceChoice, ARejectedSuccessorDoesNotWinOverTheDiskThatRejectsIt) {
  std::vector sources = {OwnDisk(EndAt(1, 3)), ArchiveTo(EndAt(9, 900))};
  sources[0].cluster_id = 2;
  sources[1].replaces = {2};
  EXPECT_EQ(ChoiceAmong(sources), "backup");
  sources[0].catalogue.rejected = {1};
  EXPECT_THAT(ChoiceAmong(sources), HasSubstr("--cluster-id"));
}

TEST(SourceChoice, AnOlderSnapshotIsRestoredOnlyOnRequest) {
  const std::vector sources = {OwnDisk(EndAt(3, 60)),
                               MakeSource(RestoreKind::kSnapshot, 0, EndAt(3, 50))};
  EXPECT_THAT(ChoiceAmong(sources, {.is_forced = true}), HasSubstr("add --to=50"));
  EXPECT_EQ(ChoiceAmong(sources, {.goes_back = true}), "backup");
}

TEST(SourceChoice, IntactVotersThatCouldElectALeaderAreAMajority) {
  std::vector sources = {OwnDisk(EndAt(3, 50)), OtherHost(EndAt(3, 50))};
  EXPECT_THAT(std::string(CheckHasNoMajority(sources, {}).message()), HasSubstr("2 of 3 voters"));
  EXPECT_TRUE(CheckHasNoMajority(sources, {.goes_back = true}).ok());
  sources[1].can_commit = true;
  EXPECT_FALSE(CheckHasNoMajority(sources, {.goes_back = true}).ok());
  sources[1].is_fenced = true;
  EXPECT_TRUE(CheckHasNoMajority(sources, {}).ok());
}

TEST(SourceChoice, OnlyHalfOfTheVotersProveThatNothingIsLost) {
  for (const uint64_t voters : {1, 2, 3}) {
    const std::vector sources = {MakeSource(RestoreKind::kThisHost, 1, EndAt(3, 50), voters)};
    EXPECT_EQ(CoversEveryMajority(sources[0], sources), voters == 2);
    EXPECT_EQ(FindSilentVoters(sources[0], sources).size(), voters - 1);
  }
}

}  // namespace
}  // namespace keel::ctl
