// The simulators show that the invariants hold. These tests show that a broken one is noticed.
#include <gtest/gtest.h>

#include "raft/raft.h"
#include "tests/support/raft/builders.h"

namespace keel::raft {
namespace {

TEST(CheckInvariants, AnAppendInFlightNeedsATimerAndAPlaceInTheWindow) {
  Progress peer{.id = 2_node, .match = 4_index};
  peer.BecomeReplicate();
  peer.flow.NoteAppendSent(4_index, /*entries=*/2, /*bytes=*/100);
  EXPECT_DEATH(peer.CheckInvariants(), "timer");
  peer.flow.timer.Start(Instant(1), 200);
  peer.CheckInvariants();
  peer.match = 6_index;
  EXPECT_DEATH(peer.CheckInvariants(), "append.last > end");
}

TEST(CheckInvariants, TheWritesInFlightLeadToTheLogAndOneVoteInATerm) {
  const Vote vote{3_term, 1_node};
  Durability writes(vote, 5_index);
  (void)writes.Issue(Instant(1), vote, 9_index);
  writes.CheckInvariants(vote, 9_index);
  EXPECT_DEATH(writes.CheckInvariants(vote, 7_index), "written == last");
  const Vote second{3_term, 2_node};
  (void)writes.Issue(Instant(2), second, 9_index);
  EXPECT_DEATH(writes.CheckInvariants(second, 9_index), "write.vote == written_vote");
}

TEST(CheckInvariants, TheConfigsAreCompactedWithTheLog) {
  ConfigHistory configs(Index(), Shared(kThreeVoters));
  configs.Append(4_index, Shared(Voters({1, 2})));
  EXPECT_DEATH(configs.CheckInvariants(At(6, 1)), "base.index");
  configs.CompactTo(6_index);
  configs.CheckInvariants(At(6, 1));
}

}  // namespace
}  // namespace keel::raft
