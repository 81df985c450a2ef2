#include "server/node/member_recovery.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/node/parts.h"

namespace keel::node_test {
namespace {

// Lets the member vote in term 2, and write one entry.
void VoteAndAppend(BootstrappedDirectory* directory) {
  const node::RecoveredMember member = directory->Recover().value();
  ASSERT_TRUE(member.log.vote->Save({.term = Term(2), .vote = NodeId(3)}).ok());
  const wal::EntryView entry{
      .term = Term(2), .index = Index(1), .kind = static_cast<uint8_t>(raft::EntryKind::kNoop)};
  ASSERT_TRUE(member.log.log->Append({&entry, 1}).ok());
}

TEST(MemberRecovery, RestoresTheVoteTheLogAndTheConfig) {
  BootstrappedDirectory directory;
  VoteAndAppend(&directory);
  const node::RecoveredMember member = directory.Recover().value();
  EXPECT_EQ(member.options.raft.id, member.files->record().member);
  EXPECT_EQ(member.cluster_id, BootstrappedDirectory::kClusterId);
  EXPECT_EQ(member.core.vote.candidate, NodeId(3));
  EXPECT_EQ(member.core.log().last(), (raft::Position{Index(1), Term(2)}));
  EXPECT_EQ(member.core.configs().current().VoterCount(), 3u);
  EXPECT_FALSE(member.core.damaged);
}

TEST(MemberRecovery, AMemberWhoseLogIsGoneIsDamaged) {
  BootstrappedDirectory directory;
  VoteAndAppend(&directory);
  const auto names = directory.files.List("/data/wal");
  for (const std::string& name : names.value()) {
    ASSERT_TRUE(directory.files.Remove("/data/wal/" + name).ok());
  }
  EXPECT_TRUE(directory.Recover().value().core.damaged);
}

TEST(MemberRecovery, AStopMarkCountsOnceAndOnlyIfTheStateHasReachedIt) {
  BootstrappedDirectory directory;
  ASSERT_TRUE(directory.OpenFiles()->MarkStop(Index()).ok());
  EXPECT_TRUE(directory.Recover().value().has_kept_state);
  EXPECT_FALSE(directory.Recover().value().has_kept_state);
  ASSERT_TRUE(directory.OpenFiles()->MarkStop(Index(1)).ok());
  EXPECT_FALSE(directory.Recover().value().has_kept_state);
}

TEST(MemberRecovery, AForcedClusterHasANewIdAndOneVoterAfterTheOldLog) {
  BootstrappedDirectory directory;
  VoteAndAppend(&directory);
  const node::RecoveredMember member = directory.Recover({.force_new_cluster = true}).value();
  EXPECT_NE(member.cluster_id, BootstrappedDirectory::kClusterId);
  EXPECT_EQ(member.core.configs().current().VoterCount(), 1u);
  EXPECT_TRUE(member.configs.contains(Index(2)));
}

TEST(MemberRecovery, AMemberThatBeganWithTheFlagIsForcedOnlyAfterAStartWithoutIt) {
  BootstrappedDirectory directory;
  const auto start = [&directory](bool forces) {
    return directory.Recover({.force_new_cluster = forces}).value().cluster_id;
  };
  // A restore saves a term, although the member has never run.
  ASSERT_TRUE(directory.OpenFiles()->SaveTerm(Term(1)).ok());
  for (const bool forces : {true, true, false}) {
    EXPECT_EQ(start(forces), BootstrappedDirectory::kClusterId);
  }
  EXPECT_NE(start(true), BootstrappedDirectory::kClusterId);
}

}  // namespace
}  // namespace keel::node_test
