// Tests how members compare their chain hashes: which member has diverged, and when that cannot be
// decided.
#include "server/node/integrity/corruption_checker.h"

#include <gtest/gtest.h>

#include <vector>

namespace keel::node {
namespace {

using CorruptionResult = CorruptionChecker::CorruptionResult;

const NodeId kSelfInCorruptionChecker(1);
const NodeId kSecond(2);
const NodeId kThird(3);
const Index kAt(1024);

raft::Config Three() { return raft::Config::OfVoters({kSelfInCorruptionChecker, kSecond, kThird}); }

TEST(CorruptionChecker, EqualStatesAreNotReported) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  for (const NodeId member : {kSelfInCorruptionChecker, kSecond, kThird}) {
    EXPECT_EQ(checker.Note(member, {kAt, 7}, Three()), CorruptionResult::kNone);
  }
}

TEST(CorruptionChecker, AMemberThatDiffersFromAMajorityHasDiverged) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSecond, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 7}, Three()), CorruptionResult::kDiverged);
}

TEST(CorruptionChecker, AMemberThatIsBehindIsCheckedWhenItReachesTheIndex) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSecond, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, Three()), CorruptionResult::kDiverged);
}

TEST(CorruptionChecker, ADivergedPeerIsNotReportedHere) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSecond, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 8}, Three()), CorruptionResult::kNone);
}

TEST(CorruptionChecker, ReportsThatThereIsNoMajority) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSecond, {kAt, 8}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 9}, Three()), CorruptionResult::kNoMajority);
}

TEST(CorruptionChecker, ALearnerIsCheckedButDoesNotCount) {
  const raft::Config config =
      raft::Config::OfMembers({{.id = kSelfInCorruptionChecker, .learns = true},
                               {.id = kSecond, .votes = true},
                               {.id = kThird, .votes = true}});
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, config), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSecond, {kAt, 7}, config), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 7}, config), CorruptionResult::kDiverged);
}

TEST(CorruptionChecker, IgnoresNonMembers) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, Three()), CorruptionResult::kNone);
  for (uint64_t id = 10; id < 20; ++id) {
    EXPECT_EQ(checker.Note(NodeId(id), {kAt, 7}, Three()), CorruptionResult::kNone);
  }
}

TEST(CorruptionChecker, KeepsOnlyTheNewestRounds) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  for (uint64_t round = 1; round <= CorruptionChecker::kRoundsMax + 1; ++round) {
    EXPECT_EQ(checker.Note(kSecond, {Index(1024 * round), 7}, Three()), CorruptionResult::kNone);
  }
  // The first round was dropped, so the hash of the third member makes no majority there.
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {Index(2048), 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {Index(2048), 8}, Three()),
            CorruptionResult::kDiverged);
}

TEST(CorruptionChecker, AReplacedStateIsNotComparedWithItsOldHash) {
  CorruptionChecker checker(kSelfInCorruptionChecker);
  EXPECT_EQ(checker.Note(kSelfInCorruptionChecker, {kAt, 8}, Three()), CorruptionResult::kNone);
  checker.ForgetOwn();
  EXPECT_EQ(checker.Note(kSecond, {kAt, 7}, Three()), CorruptionResult::kNone);
  EXPECT_EQ(checker.Note(kThird, {kAt, 7}, Three()), CorruptionResult::kNone);
}

}  // namespace
}  // namespace keel::node
