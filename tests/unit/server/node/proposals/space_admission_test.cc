#include "server/node/proposals/space_admission.h"

#include <gtest/gtest.h>

#include <map>

#include "server/node/messages/envelope.h"
#include "server/node/storage/own_disk.h"

namespace keel::node {
namespace {

// Member 1 leads. Each disk has a reserve of 32 MiB, so writes end at 24 MiB.
class SpaceAdmissionTest : public testing::Test {
 protected:
  static constexpr uint64_t kMiB = 1 << 20;

  [[nodiscard]] DiskReport Free(uint64_t mib) const {
    return {mib * kMiB, 32 * kMiB, last_, mib < 32};
  }
  NodeId Update(uint64_t after_ms = 500) {
    now_ms_ += after_ms;
    for (const auto& [id, report] : disks_) admission_.OnReport(NodeId(id), report, now_ms_);
    return admission_.Update(
        {config_, peers_, log_, disks_.at(1), alarms_, now_ms_, is_store_intact_, verified_});
  }
  // Returns how many commands of a MiB are admitted.
  int Flood(uint64_t after_ms = 500) {
    Update(after_ms);
    int count = 0;
    for (; count < 1'000 && admission_.TakeCredit(kMiB); ++count)
      log_.Append(last_ = last_.Next(), kMiB);
    admission_.OnStep(last_);
    return count;
  }
  Rejection Ask(const kv::Operation& operation, uint64_t bytes = 100,
                const kv::Origin& origin = {}) {
    return admission_.TakeReserve({origin, operation}, bytes);
  }
  [[nodiscard]] DiskNeed NeedOf(uint64_t id) const { return admission_.NeedOf(NodeId(id)); }

  raft::Config config_ = raft::Config::OfVoters({NodeId(1), NodeId(2), NodeId(3)});
  SpaceAdmission admission_{{.self = NodeId(1), .election_timeout_ms = 1'000}};
  LogSizes log_{LogSizes::Start()};
  std::vector<raft::Progress> peers_;
  kv::Alarms::Raised alarms_;
  bool is_store_intact_ = true;
  NodeId verified_;
  Index last_;
  uint64_t now_ms_ = 0;
  std::map<uint64_t, DiskReport> disks_ = {{1, Free(4'000)}, {2, Free(424)}, {3, Free(64)}};
};

TEST_F(SpaceAdmissionTest, TheBestQuorumSetsTheLimitAndAnOldReportGivesNothingBack) {
  EXPECT_EQ(Flood(), 25);
  EXPECT_EQ(Flood(), 0);
  EXPECT_EQ(Ask(kv::PutOp()), Rejection::kAwaitsSpace);
  disks_[2] = Free(324);
  EXPECT_EQ(Flood(), 19);
}

TEST_F(SpaceAdmissionTest, CommandsOnTheirWayToTheLogStayPaid) {
  Update();
  ASSERT_TRUE(admission_.TakeCredit(100 * kMiB));
  EXPECT_EQ(Flood(), 0);
}

TEST_F(SpaceAdmissionTest, TheRoomOfASilentMemberDoesNotCount) {
  Update();
  EXPECT_EQ(NeedOf(3), DiskNeed::kSpare);
  disks_.erase(2);
  EXPECT_EQ(Flood(1'000), 3);
  EXPECT_EQ(NeedOf(3), DiskNeed::kNeeded);
  disks_.erase(3);
  EXPECT_EQ(Flood(1'000), 0) << "without a quorum, the smallest disk counts";
}

TEST_F(SpaceAdmissionTest, ANewLeaderLimitsWritesAtOnceButWaitsBeforeItBlamesADisk) {
  disks_.erase(2);
  EXPECT_EQ(Flood(0), 3);
  EXPECT_EQ(NeedOf(3), DiskNeed::kUnknown);
}

TEST_F(SpaceAdmissionTest, ALearnerLimitsNothing) {
  config_ = raft::Config::OfMembers(
      {{.id = NodeId(1), .votes = true}, {.id = NodeId(3), .learns = true}});
  EXPECT_EQ(Flood(), 249);
  EXPECT_EQ(NeedOf(3), DiskNeed::kSpare);
}

TEST_F(SpaceAdmissionTest, AMemberThatWasLeftBehindCountsOnlyAsTheLastResort) {
  disks_[3] = Free(16);
  EXPECT_EQ(Flood(), 25);
  disks_[2] = Free(28);
  EXPECT_EQ(Flood(), 1);
  EXPECT_EQ(NeedOf(3), DiskNeed::kSpare);
  disks_.erase(2);
  Update(1'000);
  EXPECT_EQ(NeedOf(3), DiskNeed::kUnknown) << "its backlog does not fit";
  disks_[3].applied = Index(last_.value() - 5);
  Update();
  EXPECT_EQ(NeedOf(3), DiskNeed::kNeeded);
}

TEST_F(SpaceAdmissionTest, ALowLeaderHandsOverOnlyIfTheOthersHaveRoom) {
  disks_[1] = disks_[3] = Free(24);
  EXPECT_EQ(Update(), NodeId());
  EXPECT_EQ(Ask(kv::PutOp()), Rejection::kNoSpace);
  disks_[3] = Free(64);
  EXPECT_EQ(Update(), NodeId(2));
  EXPECT_EQ(Flood(), 0);
  EXPECT_EQ(Ask(kv::PutOp()), Rejection::kAwaitsSpace);
}

TEST_F(SpaceAdmissionTest, TheReserveIsForSmallCommandsThatStoreNothingAndComesBack) {
  disks_[2] = disks_[3] = Free(24);
  EXPECT_EQ(Flood(), 0);
  EXPECT_EQ(Ask(kv::LeaseGrantOp()), Rejection::kNoSpace);
  EXPECT_EQ(Ask(kv::TxnOp(), kMiB), Rejection::kNoSpace);
  EXPECT_EQ(Ask(kv::PutOp(), 100, {.session = kv::SessionId(1)}), Rejection::kShortOfSpace);
  EXPECT_EQ(Ask(kv::SessionOpenOp()), Rejection::kNone);
  for (int i = 0; i < 1'000; ++i) Ask(kv::DeleteRangeOp());
  EXPECT_EQ(Ask(kv::DeleteRangeOp()), Rejection::kAwaitsSpace);
  EXPECT_EQ(Ask(kv::CompactOp(), 100, kv::Origin::OfCluster()), Rejection::kNone);
  Update(50);
  EXPECT_EQ(Ask(kv::DeleteRangeOp()), Rejection::kNone);
}

TEST_F(SpaceAdmissionTest, TheReserveBuildsNoIndexButDeletesOne) {
  const kv::TableOp step{.action = kv::TableAction::kStep};
  disks_[2] = disks_[3] = Free(24);
  Update();
  EXPECT_EQ(Ask(kv::TableOp{.action = kv::TableAction::kCreate}), Rejection::kNoSpace);
  EXPECT_EQ(Ask(kv::TableOp{.action = kv::TableAction::kDrop}), Rejection::kNone);
  EXPECT_EQ(Ask(step, 100, kv::Origin::OfCluster()), Rejection::kNoSpace);
  alarms_ = {{kv::AlarmKind::kNoSpace, NodeId(3)}};
  Update();
  EXPECT_EQ(Ask(step, 100, kv::Origin::OfCluster()), Rejection::kNone);
}

TEST_F(SpaceAdmissionTest, LargeCommandsLeaveTheReserveToSmallOnes) {
  disks_[2] = disks_[3] = Free(24);
  Update();
  for (int i = 0; i < 10; ++i) Ask(kv::TxnOp(), 60'000);
  EXPECT_EQ(Ask(kv::DeleteRangeOp()), Rejection::kNone);
}

TEST_F(SpaceAdmissionTest, ValuesThatAreWrittenAgainStayPaidUntilAReportIncludesThem) {
  disks_[3] = Free(20);
  Update();
  ASSERT_TRUE(admission_.TakeCredit(10, 300 * kMiB));
  log_.Append(last_ = last_.Next(), 10);
  admission_.OnStep(last_);
  Update();
  EXPECT_FALSE(admission_.TakeCredit(10, 300 * kMiB));
  disks_[2] = Free(424);
  Update();
  EXPECT_TRUE(admission_.TakeCredit(10, 300 * kMiB));
}

TEST_F(SpaceAdmissionTest, TheAlarmOfAnAbsentMemberEndsIfTheOthersHaveRoom) {
  alarms_ = {{kv::AlarmKind::kNoSpace, NodeId(3)}};
  const auto orphaned_after = [&](uint64_t ms) {
    Update(ms);
    return admission_.TakeOrphanedAlarm();
  };
  EXPECT_EQ(orphaned_after(60'000), NodeId());
  disks_.erase(3);
  admission_.OnPeerLost(NodeId(3));
  EXPECT_EQ(orphaned_after(5'000), NodeId());
  disks_[2] = Free(24);
  EXPECT_EQ(orphaned_after(60'000), NodeId());
  disks_[2] = Free(64);
  EXPECT_EQ(orphaned_after(1), NodeId(3));
  EXPECT_EQ(orphaned_after(1), NodeId());
}

TEST_F(SpaceAdmissionTest, AReplyThatASessionStoresNeedsRoomOrTheAlarm) {
  const kv::DeleteRangeOp remove{.prev_kv = true};
  const kv::Origin session{.session = kv::SessionId(1)};
  disks_[2] = disks_[3] = Free(24);
  Update();
  EXPECT_EQ(Ask(remove), Rejection::kNone);
  EXPECT_EQ(Ask(remove, 100, session), Rejection::kShortOfSpace);
  alarms_ = {{kv::AlarmKind::kNoSpace, NodeId(3)}};
  Update();
  EXPECT_EQ(Ask(remove, 100, session), Rejection::kNone);
}

kv::Command ManyUpdates(uint64_t budget_bytes) {
  const kv::TxnOp txn{.failure = std::vector<kv::RequestOp>(20'000, kv::UpdateOp())};
  return {.operation = txn, .budget_bytes = budget_bytes};
}

TEST_F(SpaceAdmissionTest, TheBudgetBoundsAnEstimateAndOneThatNeverFitsDoesNotWait) {
  EXPECT_LT(RewrittenBytesMax(ManyUpdates(64 << 10)), kMiB);
  Update();
  EXPECT_FALSE(admission_.TakeCredit(100, 50 * kMiB)) << "it would leave member 3 behind";
  disks_[3] = Free(20);
  Flood();
  EXPECT_EQ(admission_.TakeReserve(ManyUpdates(64 * kMiB), 100), Rejection::kAwaitsSpace);
  EXPECT_EQ(admission_.TakeReserve(ManyUpdates(256 * kMiB), 100), Rejection::kShortOfSpace);
}

TEST_F(SpaceAdmissionTest, ClaimsMayUseAQuarterOfTheReserveBetweenTwoReports) {
  const kv::Command claim{.operation = kv::TxnOp{.success = {kv::ClaimOp()}}};
  disks_[2] = disks_[3] = Free(24);
  alarms_ = {{kv::AlarmKind::kNoSpace, NodeId(3)}};
  Update();
  for (int round = 0; round < 2; ++round) {
    disks_[2] = disks_[3] = Free(24);
    int count = 0;
    for (int i = 0; i < 20; ++i) {
      Update(10);
      count += admission_.TakeReserve(claim, 100) == Rejection::kNone;
      log_.Append(last_ = last_.Next(), 100);
      admission_.OnStep(last_);
    }
    EXPECT_EQ(count, 8) << "a task may have a MiB";
  }
  EXPECT_EQ(Ask(kv::TxnOp{.success = {kv::SettleOp()}}), Rejection::kNone) << "a finish";
}

// The leader's store has 100 MiB, of which 10 are live. Its log begins after entry 5.
class RecoveryPlanTest : public SpaceAdmissionTest {
 protected:
  RecoveryPlanTest() {
    for (int i = 0; i < 9; ++i) log_.Append(last_ = last_.Next(), kMiB);
    log_.CompactTo(Index(5));
    SetVoters(3);
  }
  void SetVoters(uint64_t count) {
    std::vector<NodeId> voters;
    peers_.clear();
    for (uint64_t id = 1; id <= count; ++id) {
      voters.emplace_back(id);
      disks_[id] = Free(400);
      if (id > 1)
        peers_.push_back({.id = NodeId(id), .match = last_, .flow = {.next = last_.Next()}});
    }
    config_ = raft::Config::OfVoters(voters);
    disks_[1].store_bytes = 100 * kMiB;
    disks_[1].live_bytes = 10 * kMiB;
  }
  raft::Progress& Peer(uint64_t id) { return peers_.at(id - 2); }
  void MakeFull(uint64_t id, uint64_t match, uint64_t capacity_mib) {
    disks_[id] = {16 * kMiB, 32 * kMiB, Index(match), true, true, capacity_mib * kMiB};
    Peer(id).match = Index(match);
    Peer(id).flow.next = Index(match + 1);
  }
  bool MayDrop(uint64_t id, uint64_t after_ms = 500) {
    verified_ = NodeId(id);
    Update(after_ms);
    return NeedOf(id) == DiskNeed::kMayDropStore;
  }
};

TEST_F(RecoveryPlanTest, HistoryIsShortenedOnlyIfThatGivesAVoterRoom) {
  const auto shortens = [&](uint64_t capacity_mib) {
    MakeFull(3, 7, capacity_mib);
    Update();
    return admission_.must_shorten_history();
  };
  EXPECT_TRUE(shortens(11));
  EXPECT_TRUE(shortens(120));
  EXPECT_FALSE(shortens(9)) << "the live data does not fit";
  EXPECT_FALSE(shortens(140)) << "the history fits too";
  ASSERT_TRUE(shortens(50));
  disks_.erase(3);
  Update(1'000);
  EXPECT_FALSE(admission_.must_shorten_history()) << "the member is down";
  for (const bool joins : {false, true}) {
    config_ = raft::Config::OfMembers(
        {{.id = NodeId(1), .votes = true},
         {.id = NodeId(2), .votes = true},
         {.id = NodeId(3), .learns = true, .promote_when_caught_up = joins}});
    EXPECT_EQ(shortens(50), joins);
  }
}

TEST_F(RecoveryPlanTest, AFullMemberGetsASnapshotOnlyIfItIsStuckAndTheSnapshotFits) {
  MakeFull(3, 7, 90);
  Update(60'000);
  EXPECT_EQ(admission_.skipped(), Index());
  MakeFull(3, 7, 110);
  Update(1'000);
  EXPECT_EQ(admission_.skipped(), Index()) << "the time without room does not count";
  EXPECT_FALSE(MayDrop(3, 5'000)) << "the log still has its entries";
  EXPECT_EQ(admission_.skipped(), Index(8));
  disks_.erase(2);
  Update(1'000);
  EXPECT_EQ(admission_.skipped(), Index(8)) << "also while the quorum waits for it";
}

TEST_F(RecoveryPlanTest, AStoreIsDroppedOnlyIfTheSnapshotFitsThenAndNotBefore) {
  MakeFull(3, 2, 90);
  EXPECT_FALSE(MayDrop(3));
  MakeFull(3, 2, 110);
  EXPECT_TRUE(MayDrop(3));
  disks_[3].available_bytes = 110 * kMiB;
  EXPECT_FALSE(MayDrop(3));
}

TEST_F(RecoveryPlanTest, AStoreIsDroppedOnlyForAVerifiedSnapshotOfAnIntactLeader) {
  MakeFull(3, 2, 110);
  disks_.erase(2);
  Update(1'000);
  EXPECT_EQ(admission_.must_drop_store(), NodeId(3));
  EXPECT_NE(NeedOf(3), DiskNeed::kMayDropStore);
  EXPECT_TRUE(MayDrop(3));
  is_store_intact_ = false;
  EXPECT_FALSE(MayDrop(3));
}

TEST_F(RecoveryPlanTest, OnlyAVoterThatTheQuorumWaitsForGivesHalfOfItsReserveToASnapshot) {
  MakeFull(3, 2, 90);
  EXPECT_FALSE(MayDrop(3));
  disks_.erase(2);
  EXPECT_TRUE(MayDrop(3, 1'000));
  EXPECT_FALSE(admission_.must_shorten_history());
  MakeFull(3, 2, 80);
  EXPECT_FALSE(MayDrop(3));
  EXPECT_TRUE(admission_.must_shorten_history());
  MakeFull(3, 2, 110);
  config_ = raft::Config::OfMembers({{.id = NodeId(1), .votes = true},
                                     {.id = NodeId(2), .votes = true},
                                     {.id = NodeId(3), .learns = true}});
  EXPECT_FALSE(MayDrop(3));
}

TEST_F(RecoveryPlanTest, OneMemberAtATimeIsWithoutAStore) {
  SetVoters(5);
  MakeFull(5, 2, 110);
  ASSERT_TRUE(MayDrop(5));
  MakeFull(4, 2, 110);
  EXPECT_FALSE(MayDrop(4));
  disks_.erase(5);
  EXPECT_FALSE(MayDrop(4, 3'000)) << "member 5 starts again";
  disks_[5] = Free(140);
  Peer(5).status.state_health = raft::StateHealth::kLost;
  admission_.OnLeaderChanged(now_ms_);
  EXPECT_FALSE(MayDrop(4, 60'000)) << "member 5 receives its snapshot";
  MakeFull(5, 2, 0);
  EXPECT_TRUE(MayDrop(4)) << "other files have filled the disk of member 5";
}

using OwnDiskTest = SpaceAdmissionTest;

TEST_F(OwnDiskTest, OnlyANeededMemberUsesTheLowerHalfOfItsReserve) {
  const auto takes = [&](DiskNeed need, const DiskReport& measured, size_t bytes) {
    OwnDisk disk;
    disk.OnMeasured(measured);
    disk.SetNeed(need);
    const raft::Entry entry{.index = Index(1), .payload = Payload::Of(std::string(bytes, 'v'))};
    raft::Message append{.body = raft::AppendRequest{.entries = {entry}}};
    return disk.TakeMessage(&append, log_, 0);
  };
  EXPECT_TRUE(takes(DiskNeed::kSpare, Free(20), kMiB));
  EXPECT_FALSE(takes(DiskNeed::kSpare, Free(16), 1));
  EXPECT_TRUE(takes(DiskNeed::kNeeded, Free(16), kMiB));
  EXPECT_FALSE(takes(DiskNeed::kNeeded, Free(4), kMiB));
  EXPECT_TRUE(takes(DiskNeed::kNeeded, Free(0), 100));
}

// Offers the command as two committed entries.
size_t CountTaken(const kv::Command& offered, DiskNeed need, const DiskReport& measured) {
  const std::string command = kv::EncodeCommand(offered);
  const Envelope envelope{.id = {NodeId(1), raft::BootId(1), 1}, .command = command};
  const Payload payload = EncodeEnvelopes({&envelope, 1}).front();
  OwnDisk disk;
  disk.OnMeasured(measured);
  disk.SetNeed(need);
  raft::AppendRequest request{.commit = Index(2)};
  for (const Index index : {Index(1), Index(2)}) {
    request.entries.push_back(
        {.index = index, .kind = raft::EntryKind::kCommand, .payload = payload});
  }
  raft::Message append{.body = request};
  if (!disk.TakeMessage(&append, LogSizes(LogSizes::Start()), 0)) return 0;
  return std::get<raft::AppendRequest>(append.body).entries.size();
}

TEST_F(OwnDiskTest, NoEstimateHoldsBackAMemberThatTheQuorumNeeds) {
  const kv::Command huge = ManyUpdates(64 * kMiB);  // estimated at more than the whole disk
  EXPECT_EQ(CountTaken(huge, DiskNeed::kNeeded, Free(40)), 1U);
  EXPECT_EQ(CountTaken(huge, DiskNeed::kNeeded, Free(15)), 0U);
  EXPECT_EQ(CountTaken(huge, DiskNeed::kSpare, Free(40)), 0U);
}

TEST_F(OwnDiskTest, ABacklogLeavesRoomToCompactItsOwnRecords) {
  const kv::Command command = ManyUpdates(64 * kMiB);
  const uint64_t mib = RewrittenBytesMax(command) / kMiB + 1;
  EXPECT_EQ(CountTaken(command, DiskNeed::kSpare, Free(16 + 2 * mib)), 1U);
  EXPECT_EQ(CountTaken(command, DiskNeed::kSpare, Free(16 + 3 * mib)), 2U);
}

TEST_F(OwnDiskTest, AFullMemberWaitsForItsWholeReserve) {
  OwnDisk disk;
  disk.SetNeed(DiskNeed::kSpare);
  for (const uint64_t mib : {16, 30, 40}) {
    raft::Message append{.body = raft::AppendRequest{.entries = {{.index = Index(1)}}}};
    disk.OnMeasured(Free(mib));
    EXPECT_EQ(disk.TakeMessage(&append, log_, now_ms_ += 1'000), mib == 40);
  }
}

TEST_F(OwnDiskTest, ASnapshotEndsBeforeTheDiskIsFullAndIsTriedAgainLater) {
  OwnDisk disk;
  disk.OnMeasured(Free(16));
  EXPECT_TRUE(disk.TakeSnapshotChunk(6 * kMiB, false, 0));
  EXPECT_FALSE(disk.TakeSnapshotChunk(1, false, 0));
  disk.OnMeasured(Free(16));
  EXPECT_FALSE(disk.TakeSnapshotChunk(1, false, 1'000));
  EXPECT_TRUE(disk.TakeSnapshotChunk(1, false, 10'000));
}

TEST_F(OwnDiskTest, TheRepairOfANeededMemberLeavesItsReserveAlone) {
  for (const DiskNeed need : {DiskNeed::kSpare, DiskNeed::kNeeded}) {
    OwnDisk disk;
    disk.SetNeed(need);
    disk.OnMeasured(Free(40));
    EXPECT_EQ(disk.TakeSnapshotChunk(6 * kMiB, /*can_wait=*/true, 0), need == DiskNeed::kSpare);
    EXPECT_FALSE(disk.is_full());
  }
}

}  // namespace
}  // namespace keel::node
