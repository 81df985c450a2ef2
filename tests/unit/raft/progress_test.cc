#include "raft/progress.h"

#include <gtest/gtest.h>

namespace keel::raft {
namespace {

Progress Probing(uint64_t match, uint64_t next) {
  Progress peer{.id = NodeId(2), .match = Index(match)};
  peer.BecomeProbe(Index(next));
  return peer;
}

TEST(Inflight, FreesAcknowledgedMessagesAndTheirBytes) {
  Inflight inflight;
  inflight.Add(Index(3), 100);
  inflight.Add(Index(5), 10);
  inflight.Add(Index(9), 1);
  inflight.FreeUpTo(Index(4));
  EXPECT_EQ(inflight.messages(), 2u);
  EXPECT_EQ(inflight.bytes(), 11u);
  inflight.FreeUpTo(Index(9));
  EXPECT_EQ(inflight.messages(), 0u);
  EXPECT_EQ(inflight.bytes(), 0u);
}

TEST(Inflight, ClearRemovesAllMessages) {
  Inflight inflight;
  inflight.Add(Index(3), 100);
  inflight.Clear();
  EXPECT_EQ(inflight.messages(), 0u);
  EXPECT_EQ(inflight.bytes(), 0u);
}

TEST(Progress, AProbeWaitsForItsReply) {
  Progress peer = Probing(0, 5);
  EXPECT_FALSE(peer.flow.IsPaused(1, 1));
  peer.flow.probing = true;
  EXPECT_TRUE(peer.flow.IsPaused(1, 1));
}

TEST(Progress, ReplicationPausesAtEitherLimit) {
  Progress peer = Probing(0, 1);
  peer.BecomeReplicate();
  peer.flow.inflight.Add(Index(1), 10);
  EXPECT_FALSE(peer.flow.IsPaused(2, 11));
  EXPECT_TRUE(peer.flow.IsPaused(1, 11));
  EXPECT_TRUE(peer.flow.IsPaused(2, 10));
}

TEST(Progress, PeerThatWaitsForASnapshotGetsNoEntries) {
  Progress peer = Probing(0, 1);
  peer.BecomeSnapshot(Instant(70), Index(4));
  EXPECT_TRUE(peer.flow.IsPaused(1'000, 1'000));
  EXPECT_EQ(peer.snapshot.requested_at, Instant(70));
  EXPECT_FALSE(peer.snapshot.offer.has_value());
}

TEST(Progress, AcknowledgementRaisesMatchAndFreesInflightMessages) {
  Progress peer = Probing(0, 1);
  peer.BecomeReplicate();
  peer.flow.inflight.Add(Index(3), 10);
  peer.flow.next = Index(4);
  EXPECT_TRUE(peer.Acknowledge(Index(3)));
  EXPECT_EQ(peer.match, Index(3));
  EXPECT_EQ(peer.flow.next, Index(4));
  EXPECT_EQ(peer.flow.inflight.messages(), 0u);
}

TEST(Progress, LateAcknowledgementIsIgnored) {
  Progress peer = Probing(7, 8);
  EXPECT_FALSE(peer.Acknowledge(Index(5)));
  EXPECT_FALSE(peer.Acknowledge(Index(7)));
  EXPECT_EQ(peer.match, Index(7));
  EXPECT_EQ(peer.flow.next, Index(8));
}

TEST(Progress, RefusalMovesTheProbeToTheHint) {
  Progress peer = Probing(0, 20);
  peer.flow.probing = true;
  EXPECT_TRUE(peer.Refuse(Index(19), Index(6)));
  EXPECT_EQ(peer.flow.next, Index(7));
  EXPECT_FALSE(peer.flow.probing);
}

TEST(Progress, ARefusalAlwaysMovesTheProbeBack) {
  Progress peer = Probing(0, 20);
  EXPECT_TRUE(peer.Refuse(Index(19), Index(19)));
  EXPECT_EQ(peer.flow.next, Index(19));
}

TEST(Progress, AStaleRefusalOfAProbeIsIgnored) {
  Progress peer = Probing(0, 20);
  EXPECT_FALSE(peer.Refuse(Index(12), Index(3)));
  EXPECT_EQ(peer.flow.next, Index(20));
}

TEST(Progress, RefusalOfAnAcknowledgedEntryIsStale) {
  Progress peer = Probing(9, 10);
  peer.BecomeReplicate();
  EXPECT_FALSE(peer.Refuse(Index(9), Index(2)));
  EXPECT_EQ(peer.flow.state, FlowState::kReplicate);
}

TEST(Progress, RefusalNeverMovesTheProbeBelowMatch) {
  Progress peer = Probing(4, 5);
  peer.BecomeReplicate();
  peer.flow.next = Index(30);
  EXPECT_TRUE(peer.Refuse(Index(29), Index(1)));
  EXPECT_EQ(peer.flow.state, FlowState::kProbe);
  EXPECT_EQ(peer.flow.next, Index(5));
}

TEST(Progress, EntriesOfADamagedPeerDoNotCount) {
  Progress peer = Probing(9, 10);
  EXPECT_EQ(peer.CountedMatch(), Index(9));
  peer.repair.NoteReportedHealth(Health::kDamaged, /*is_new_boot=*/true);
  EXPECT_EQ(peer.CountedMatch(), Index());
  peer.repair.NoteReportedHealth(Health::kEmpty, /*is_new_boot=*/true);
  EXPECT_EQ(peer.CountedMatch(), Index());
}

TEST(Repair, APeerThatLostAcknowledgedEntriesIsDamagedAlthoughItReportsNoDamage) {
  Repair repair;
  repair.NoteRestart(BootId(2), Index(9));
  EXPECT_FALSE(repair.DetectLostEntries(Index(10)));
  EXPECT_TRUE(repair.DetectLostEntries(Index(9)));
  repair.NoteReportedHealth(Health::kWhole, /*is_new_boot=*/false);
  EXPECT_EQ(repair.health(), Health::kDamaged);
  HeartbeatRequest heartbeat;
  repair.FillHeartbeat(Index(1), Index(20), &heartbeat);
  EXPECT_EQ(heartbeat.damaged_boot, BootId(2));
}

TEST(Liveness, APauseOfTheLeaderDoesNotMakeAReplyOverdue) {
  Liveness liveness;
  liveness.NoteHeartbeatSent(Instant(1'000), 100);
  EXPECT_TRUE(liveness.IsUnanswered(Instant(1'500), 100));
  liveness.NoteLeaderPause(400);
  EXPECT_FALSE(liveness.IsUnanswered(Instant(1'500), 100));
}

}  // namespace
}  // namespace keel::raft
