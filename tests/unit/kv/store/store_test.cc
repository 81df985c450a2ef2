// Tests of store rules that the model does not cover: sessions, alarms, quotas and restarts.
#include "kv/store/store.h"

#include <gtest/gtest.h>

#include <string>

#include "kv/index/layout.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/hash_keys.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

Origin InSession(uint64_t sequence, uint64_t lowest = 0) {
  return {.session = SessionId(7), .sequence = sequence, .lowest_unacknowledged = lowest};
}

TEST(Store, EmptyStoreHasRevisionOne) {
  StoreWorld world;
  EXPECT_EQ(world.store().state().revision, Revision(1));
  const Outcome outcome = world.Apply(DeleteRangeOp{.keys = PrefixRange("")});
  EXPECT_EQ(outcome.revision, Revision(1));
  EXPECT_EQ(world.Put("a", "1").revision, Revision(2));
  EXPECT_EQ(world.Put("a", "1").revision, Revision(3));
}

TEST(Store, EntriesWithoutACommandRaiseOnlyTheAppliedIndex) {
  StoreWorld world;
  std::vector<Outcome> outcomes;
  const LogEntry entries[] = {
      {.kind = LogEntry::Kind::kNothing, .index = Index(1), .term = Term(3)},
      {.kind = LogEntry::Kind::kMembership, .index = Index(2), .term = Term(3), .payload = "abc"}};
  ASSERT_TRUE(world.store().Apply(entries, &outcomes).ok());
  world.Restart();
  EXPECT_EQ(world.store().state().applied, Index(2));
  EXPECT_EQ(world.store().state().applied_term, Term(3));
  EXPECT_EQ(world.store().membership(), "abc");
}

TEST(Store, StopsAtACommandThatItCannotDecode) {
  for (const std::string_view payload : {"", "\x01rubbish", "\x07rubbish"}) {
    StoreWorld world;
    const LogEntry entry{.index = Index(1), .term = Term(1), .payload = payload};
    std::vector<Outcome> outcomes;
    EXPECT_EQ(world.store().Apply({&entry, 1}, &outcomes).code(), Code::kFailedPrecondition);
    world.Restart();
    EXPECT_EQ(world.store().state().applied, Index());
  }
}

// Without the sentinel key, a search in an empty family would scan the compacted entries after it.
TEST(Store, EveryStoreHasASentinelKeyBeforeItsRevisions) {
  StoreWorld world;
  const std::string sentinel = layout::Prefix(Family::kSentinel);
  const std::string revisions = layout::Prefix(Family::kRevisions);
  EXPECT_LT(sentinel, revisions);
  for (const Family family : {Family::kLeases, Family::kSessions, Family::kOutcomes}) {
    EXPECT_LT(layout::Prefix(family), sentinel);
  }
  world.Put("a", "1");
  const auto next = [&] {
    const auto iterator = world.engine().Iterate({});
    iterator->Seek(layout::Prefix(Family::kOutcomes));
    return iterator->Valid() ? std::string(iterator->key()) : std::string();
  };
  EXPECT_EQ(next(), sentinel);
  // A store that lacks the sentinel key gets it when it is opened.
  WriteBatch batch;
  batch.Delete(sentinel);
  ASSERT_TRUE(world.engine().Write(batch, world.store().state().applied).ok());
  world.Restart();
  world.Put("a", "2");
  EXPECT_EQ(next(), sentinel);
}

TEST(Store, LogTimeStandsStillInsteadOfGoingBackALittle) {
  StoreWorld world;
  world.now_ms = 5'000;
  world.Put("a", "1");
  world.now_ms = 3'000;
  world.Put("a", "2");
  EXPECT_EQ(world.store().state().clock.time_ms, 5'000u);
}

TEST(Store, RestartKeepsTheWholeState) {
  StoreWorld world;
  world.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  world.Put("a", "1", LeaseId(1));
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  world.Apply(PutOp{.key = "b", .value = "2"}, InSession(1));
  world.Apply(AuthOp{.action = AuthAction::kUserAdd, .user = "root", .password_hash = "x"});
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kCorrupt, .member = NodeId(9)});
  // The archive goes on during the alarm.
  world.Apply(ArchiveRecord{.serial = 1, .through = Index(3), .body = "b", .tail = "t"});
  const StoreState before = world.store().state();
  world.Restart();
  EXPECT_EQ(world.store().state(), before);
  EXPECT_TRUE(world.store().leases().Contains(LeaseId(1)));
  EXPECT_TRUE(world.store().sessions().Contains(SessionId(7)));
  EXPECT_TRUE(world.store().auth().users().contains("root"));
  EXPECT_TRUE(world.store().alarms().IsRaised(AlarmKind::kCorrupt));
  EXPECT_EQ(world.store().archived(), Index(3));
}

TEST(Store, AReadOnlyClusterTakesOnlyTheWritesOfItsOperator) {
  StoreWorld world;
  world.Apply(SettingsOp{{{Setting::kReadOnly, SettingAction::kSet, "true"}}});
  const PutOp put{.key = "a", .value = "1"};
  for (const Operation& write : {Operation(put), Operation(DeleteRangeOp{.keys = PrefixRange("")}),
                                 Operation(TxnOp{.failure = {AddOp{.key = "n", .delta = 1}}})}) {
    EXPECT_EQ(world.Apply(write, {.note = "a release"}).error, KvError::kReadOnly);
    EXPECT_EQ(world.Apply(write, {.note = "recovery: counters"}).error, KvError::kNone);
  }
  EXPECT_EQ(world.Apply(TxnOp{.success = {RangeRequest{.keys = PrefixRange("a")}}}).error,
            KvError::kNone);
  const LeaseId lease(7);
  world.Apply(LeaseGrantOp{.id = lease, .ttl_s = 10});
  EXPECT_EQ(world.Apply(PutOp{.key = "services/a/b", .lease = lease}).error, KvError::kNone);
  EXPECT_EQ(world.Apply(PutOp{.key = "services/a/b"}).error, KvError::kReadOnly);
  EXPECT_EQ(world.Apply(PutOp{.key = "a", .lease = lease}).error, KvError::kReadOnly);
  world.Apply(SettingsOp{{{Setting::kReadOnly, SettingAction::kSet, "false"}}});
  EXPECT_EQ(world.Apply(put).error, KvError::kNone);
}

TEST(Store, OnlyTheNextRecordOfTheArchiveCounts) {
  StoreWorld world;
  const Revision before = world.store().state().revision;
  world.Apply(ArchiveRecord{.serial = 1, .through = Index(4), .body = "body", .tail = "first"});
  world.Apply(ArchiveRecord{.serial = 2, .through = Index(9), .tail = "second"});
  for (const uint64_t serial : {2, 4})
    world.Apply(ArchiveRecord{.serial = serial, .body = "rival"});
  world.Apply(ArchiveRecord{.slot = ArchiveSlot::kRehearsals, .serial = 1, .tail = "other"});
  world.Restart();
  const ArchiveRecords& records = *world.store().view()->archive();
  EXPECT_EQ(records.catalogue(),
            (ArchiveRecord{.serial = 2, .through = Index(9), .body = "body", .tail = "second"}));
  EXPECT_EQ(records.rehearsals().tail, "other");
  EXPECT_EQ(world.store().state().revision, before);
}

TEST(Store, ChainHashDiffersForDifferentLogs) {
  StoreWorld one;
  StoreWorld two;
  StoreWorld other;
  for (uint64_t i = 1; i <= kChainEvery; ++i) {
    one.Put("k", std::to_string(i));
    two.Put("k", std::to_string(i));
    other.Put("k", std::to_string(i == 500 ? 0 : i));
  }
  const Index at(kChainEvery);
  EXPECT_EQ(one.store().ChainHashAt(at).value(), two.store().ChainHashAt(at).value());
  EXPECT_NE(one.store().ChainHashAt(at).value(), other.store().ChainHashAt(at).value());
  EXPECT_EQ(one.store().ChainHashAt(Index(5)).status().code(), Code::kNotFound);
}

// etcd's compacted revision starts at -1, so a compaction at revision 0 succeeds once.
// etcd 17780.
TEST(Store, TheRevisionOutlastsTheRecordsThatACompactionRemoves) {
  StoreWorld world;
  world.Put("a", "1");
  world.Apply(DeleteRangeOp{.keys = PrefixRange("a")});
  world.Apply(CompactOp{.revision = Revision(3)});
  WriteBatch batch;
  const std::string family = layout::Prefix(Family::kRevisions);
  const auto at = world.engine().Iterate({});
  for (at->Seek(family); at->Valid() && at->key().starts_with(family); at->Next())
    batch.Delete(at->key());
  ASSERT_TRUE(world.engine().Write(batch, Index()).ok());
  world.Restart();
  EXPECT_EQ(world.store().state().revision, Revision(3));
}

TEST(Store, EmptyStoreAcceptsOneCompactionAtRevisionZero) {
  StoreWorld world;
  EXPECT_EQ(world.Apply(CompactOp{.revision = Revision(2)}).error, KvError::kFutureRevision);
  EXPECT_EQ(world.Apply(CompactOp{}).error, KvError::kNone);
  EXPECT_EQ(world.Apply(CompactOp{}).error, KvError::kCompacted);
  const StoreState before = world.store().state();
  world.Restart();
  EXPECT_EQ(world.store().state(), before);
  EXPECT_EQ(world.Apply(CompactOp{}).error, KvError::kCompacted);
  EXPECT_EQ(world.Apply(CompactOp{.revision = Revision(1)}).error, KvError::kNone);
  EXPECT_EQ(world.Apply(CompactOp{.revision = Revision(1)}).error, KvError::kCompacted);
  EXPECT_EQ(world.Apply(CompactOp{}).error, KvError::kCompacted);
}

// ---- the same key twice in one transaction ----
TxnOp Branches(std::vector<RequestOp> success, std::vector<RequestOp> failure = {}) {
  TxnOp txn;
  txn.success = std::move(success);
  txn.failure = std::move(failure);
  return txn;
}

RequestOp Nested(TxnOp txn) {
  NestedTxn nested;
  nested.txn.push_back(std::move(txn));
  return nested;
}

RequestOp PutOf(const std::string& key) { return PutOp{.key = key, .value = "v"}; }
RequestOp DeleteOf(const KeyRange& keys) { return DeleteRangeOp{.keys = keys}; }

TEST(Txn, RangeDeleteConflictsWithAPutInANestedTxn) {
  const RequestOp remove = DeleteOf({.begin = "a", .end = "c"});
  for (const bool in_success : {true, false}) {
    const RequestOp put = Nested(in_success ? Branches({PutOf("b")}) : Branches({}, {PutOf("b")}));
    for (const auto& ops : {std::vector{remove, put}, std::vector{put, remove}}) {
      StoreWorld world;
      EXPECT_EQ(world.Apply(Branches(ops)).error, KvError::kDuplicateKey);
      EXPECT_EQ(world.Apply(Branches({}, ops)).error, KvError::kDuplicateKey);
      EXPECT_EQ(world.Apply(Branches({Nested(Branches(ops))})).error, KvError::kDuplicateKey);
      EXPECT_EQ(world.store().state().revision, Revision(1));
    }
    const std::vector<RequestOp> both_nested = {Nested(Branches({remove})), put};
    EXPECT_EQ(StoreWorld().Apply(Branches(both_nested)).error, KvError::kDuplicateKey);
  }
  const std::vector<RequestOp> beside = {remove, Nested(Branches({PutOf("c")}))};
  EXPECT_EQ(StoreWorld().Apply(Branches(beside)).error, KvError::kNone);
}

TEST(Txn, APutThatIsTakenBackUsesUpARevisionWithATime) {
  StoreWorld world;
  const TxnOp txn =
      Branches({Nested(Branches({PutOf("a")})), Nested(Branches({DeleteOf({.begin = "a"})}))});
  EXPECT_EQ(world.Apply(txn).revision, Revision(2));
  world.Restart();
  EXPECT_EQ(world.store().state().revision, Revision(2));
  EXPECT_EQ(world.store().view()->Range({.keys = {.begin = "a"}})->count, 0u);
  // The search for the revision of a moment takes one without a time for a very old one.
  EXPECT_TRUE(world.store().view()->OriginOf(Revision(2))->has_value());
}

TEST(Txn, SuccessAndFailureBranchesMayChangeTheSameKey) {
  const RequestOp remove = DeleteOf(PrefixRange("a"));
  EXPECT_EQ(StoreWorld().Apply(Branches({PutOf("a")}, {PutOf("a"), PutOf("b")})).error,
            KvError::kNone);
  EXPECT_EQ(StoreWorld().Apply(Branches({Nested(Branches({PutOf("a")}, {remove}))})).error,
            KvError::kNone);
  EXPECT_EQ(StoreWorld()
                .Apply(Branches({Nested(Branches({PutOf("a")}, {PutOf("a")})), PutOf("a")}))
                .error,
            KvError::kDuplicateKey);
  const std::vector<RequestOp> siblings = {Nested(Branches({PutOf("a")}, {PutOf("b")})),
                                           Nested(Branches({PutOf("c")}, {PutOf("b")}))};
  EXPECT_EQ(StoreWorld().Apply(Branches(siblings)).error, KvError::kDuplicateKey);
}

TEST(HashKeys, DoesNotChangeDuringACompaction) {
  StoreWorld world;
  for (int i = 0; i < 60; ++i) {
    world.Put("k" + std::to_string(i % 7), std::to_string(i));
    if (i % 5 == 0) world.Apply(DeleteRangeOp{.keys = {.begin = "k3", .end = {}}});
  }
  const auto hash_at = [&world](uint64_t revision) {
    return HashKeys(*world.store().view(), Revision(revision)).value().hash;
  };
  const uint64_t at_30 = hash_at(30);
  const uint64_t at_40 = hash_at(40);
  EXPECT_NE(at_30, at_40);
  Compactor compactor(&world.engine());
  for (const uint64_t compacted : {uint64_t{12}, uint64_t{30}}) {
    world.Apply(CompactOp{.revision = Revision(compacted)});
    bool is_freed = false;
    while (!is_freed) {
      ASSERT_EQ(hash_at(30), at_30);
      ASSERT_EQ(hash_at(40), at_40);
      is_freed = compactor.Step(Revision(compacted), 3).value();
    }
  }
  world.Put("k1", "later");
  EXPECT_EQ(hash_at(30), at_30);
  EXPECT_NE(hash_at(0), at_40) << "revision 0 means the newest revision";
  EXPECT_EQ(HashKeys(*world.store().view(), Revision(29)).value().error, KvError::kCompacted);
  EXPECT_EQ(HashKeys(*world.store().view(), Revision(900)).value().error, KvError::kFutureRevision);
}

// ---- sessions ----
TEST(Sessions, RetryGetsTheFirstReplyAndChangesNothing) {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  world.Put("k", "old");
  const PutOp put{.key = "k", .value = "new", .prev_kv = true};
  const Outcome first = world.Apply(put, InSession(1));
  world.Put("k", "later");
  world.Restart();
  const Outcome again = world.Apply(put, InSession(1));
  EXPECT_EQ(again, first);
  EXPECT_EQ(std::get<PutResult>(again.answer).previous->value, "old");
  EXPECT_EQ(world.Get("k"), "later");
}

TEST(Sessions, CommandsOfUnknownAndExpiredSessionsAreRefused) {
  StoreWorld world(SessionLimits{.idle_max_ms = 100});
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "v"}, InSession(1)).error,
            KvError::kSessionUnknown);
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  world.now_ms += 100;
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "v"}, InSession(1)).error, KvError::kNone);
  world.now_ms += 101;
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "w"}, InSession(1)).error,
            KvError::kSessionUnknown);
  EXPECT_EQ(world.Get("k"), "v");
  EXPECT_EQ(world.store().sessions().answers_bytes(), 0u);
}

TEST(Sessions, AcknowledgedRepliesAreDropped) {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  for (uint64_t i = 1; i <= 3; ++i) world.Apply(PutOp{.key = "k", .value = "v"}, InSession(i));
  world.Apply(PutOp{.key = "k", .value = "v"}, InSession(4, 3));
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "w"}, InSession(2, 3)).error,
            KvError::kSessionAcknowledged);
  EXPECT_EQ(world.Get("k"), "v");
}

TEST(Sessions, NumberAndSizeOfRepliesAreLimited) {
  StoreWorld world(SessionLimits{.answers_max = 2, .answer_bytes_max = 64});
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  world.Put("big", std::string(1000, 'x'));
  const DeleteRangeOp remove{.keys = {.begin = "big", .end = {}}, .prev_kv = true};
  EXPECT_EQ(std::get<DeleteRangeResult>(world.Apply(remove, InSession(1)).answer).deleted, 1u);
  EXPECT_EQ(world.Apply(remove, InSession(1)).error, KvError::kSessionAnswerDropped);
  world.Apply(PutOp{.key = "k", .value = "v"}, InSession(2));
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "w"}, InSession(3)).error,
            KvError::kSessionFull);
}

TEST(Sessions, AUserWhoFillsTheTableLosesSessionsToOthers) {
  StoreWorld world(SessionLimits{.table_bytes_max = 10 * SessionTable::kSessionBytes});
  const auto open = [&](uint64_t id, const std::string& user) {
    return world.Apply(SessionOpenOp{.id = SessionId(id)}, {.user = user}).error;
  };
  for (uint64_t id = 1; id <= 10; ++id) ASSERT_EQ(open(id, "eve"), KvError::kNone);
  EXPECT_EQ(open(11, "eve"), KvError::kTooManySessions);
  world.Restart();
  for (uint64_t id = 21; id <= 24; ++id) EXPECT_EQ(open(id, "ann"), KvError::kNone);
  EXPECT_EQ(open(11, "eve"), KvError::kTooManySessions);
  Origin ann = {.session = SessionId(21), .sequence = 1, .user = "ann"};
  EXPECT_EQ(world.Apply(PutOp{.key = "k"}, ann).error, KvError::kNone);
  for (uint64_t id = 21; id <= 24; ++id)
    EXPECT_TRUE(world.store().sessions().Contains(SessionId(id)));
  EXPECT_LE(world.store().sessions().size(), 10u);
}

TEST(Sessions, IdleOnesMakeRoomInAFullTable) {
  StoreWorld world(SessionLimits{.table_bytes_max = 2 * SessionTable::kSessionBytes});
  world.Apply(SessionOpenOp{.id = SessionId(8)});
  world.now_ms += 60'001;
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  EXPECT_EQ(world.Apply(PutOp{.key = "k"}, InSession(1)).error, KvError::kNone);
  EXPECT_FALSE(world.store().sessions().Contains(SessionId(8)));
}

TEST(Sessions, OutcomesCountTowardsTheSizeOfTheTable) {
  StoreWorld world(SessionLimits{.table_bytes_max = 10'000});
  world.Apply(SessionOpenOp{.id = SessionId(7)});
  const PutOp put{.key = "k", .value = std::string(6'000, 'v'), .prev_kv = true};
  for (uint64_t i = 1; i <= 3; ++i) ASSERT_EQ(world.Apply(put, InSession(i)).error, KvError::kNone);
  EXPECT_EQ(world.Apply(put, InSession(4)).error, KvError::kSessionFull);
  EXPECT_EQ(world.Apply(put, InSession(3)).error, KvError::kNone) << "a retry needs no room";
  EXPECT_EQ(world.Apply(put, InSession(4, 4)).error, KvError::kNone);
}

TEST(Sessions, EndWithTheirUser) {
  StoreWorld world;
  world.Apply(AuthOp{.action = AuthAction::kUserAdd, .user = "ann"});
  for (const uint64_t id : {1, 2}) world.Apply(SessionOpenOp{.id = SessionId(id)}, {.user = "ann"});
  world.Apply(SessionOpenOp{.id = SessionId(3)}, {.user = "bob"});
  world.Apply(AuthOp{.action = AuthAction::kUserDelete, .user = "ann"});
  world.Restart();
  EXPECT_EQ(world.store().sessions().size(), 1u);
  EXPECT_TRUE(world.store().sessions().Contains(SessionId(3)));
}

TEST(Sessions, BelongToTheirUser) {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(7)}, {.user = "ann"});
  Origin bob = InSession(1);
  bob.user = "bob";
  EXPECT_EQ(world.Apply(PutOp{.key = "k", .value = "v"}, bob).error, KvError::kSessionWrongUser);
}

// ---- alarms and quotas ----
TEST(Alarms, NoSpaceAllowsDeletesCompactionAndRevokes) {
  StoreWorld world;
  world.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  world.Put("a", "1");
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace, .member = NodeId(1)});
  EXPECT_EQ(world.Put("a", "2").error, KvError::kNoSpace);
  EXPECT_EQ(world.Apply(LeaseGrantOp{.id = LeaseId(2), .ttl_s = 60}).error, KvError::kNoSpace);
  TxnOp txn;
  txn.success.emplace_back(PutOp{.key = "b", .value = "1"});
  EXPECT_EQ(world.Apply(txn).error, KvError::kNoSpace);
  EXPECT_EQ(world.Apply(DeleteRangeOp{.keys = PrefixRange("a")}).error, KvError::kNone);
  EXPECT_EQ(world.Apply(CompactOp{.revision = Revision(2)}).error, KvError::kNone);
  EXPECT_EQ(world.Apply(LeaseRevokeOp{.ids = {LeaseId(1)}}).error, KvError::kNone);
  world.Apply(AlarmOp{.kind = AlarmKind::kNoSpace, .member = NodeId(1)});
  EXPECT_EQ(world.Put("a", "2").error, KvError::kNone);
}

TEST(Alarms, NoSpaceRefusesTransactionsWithAPutInAnyBranch) {
  StoreWorld world;
  world.Put("a", "1");
  TxnOp guarded;  // deletes a key on success and puts one on failure
  guarded.success.emplace_back(DeleteRangeOp{.keys = PrefixRange("a")});
  NestedTxn nested;
  nested.txn.emplace_back();
  nested.txn.front().failure.emplace_back(PutOp{.key = "b", .value = "1"});
  TxnOp deep;
  deep.success.emplace_back(std::move(nested));
  TxnOp frees;
  frees.success.emplace_back(DeleteRangeOp{.keys = PrefixRange("a")});
  guarded.failure.emplace_back(PutOp{.key = "b", .value = "1"});
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace, .member = NodeId(1)});
  EXPECT_EQ(world.Apply(guarded).error, KvError::kNoSpace);
  EXPECT_EQ(world.Apply(deep).error, KvError::kNoSpace);
  // The quota error takes precedence over the missing lease.
  EXPECT_EQ(world.Put("b", "1", LeaseId(9)).error, KvError::kNoSpace);
  EXPECT_EQ(world.Get("a"), "1");
  EXPECT_EQ(world.Apply(frees).error, KvError::kNone);
  world.Apply(AlarmOp{.kind = AlarmKind::kNoSpace, .member = NodeId(1)});
  EXPECT_EQ(world.Apply(guarded).error, KvError::kNone);
}

TEST(Alarms, ClearingAnAlarmNeedsItsKindAndMember) {
  StoreWorld world;
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace});
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace, .member = NodeId(1)});
  world.Apply(AlarmOp{.kind = AlarmKind::kNoSpace});
  const Alarms::Raised left = {{AlarmKind::kNoSpace, NodeId(1)}};
  EXPECT_EQ(world.store().alarms().raised(), left);
}

TEST(Alarms, CorruptRefusesAllWrites) {
  StoreWorld world;
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kCorrupt, .member = NodeId(1)});
  EXPECT_EQ(world.Put("a", "2").error, KvError::kCorrupt);
  EXPECT_EQ(world.Apply(DeleteRangeOp{.keys = PrefixRange("a")}).error, KvError::kCorrupt);
}

// ---- leases ----
TEST(Leases, RevokeByAFormerLeaderIsRefused) {
  StoreWorld world;
  world.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  world.Put("a", "1", LeaseId(1));
  world.term = Term(2);
  const LeaseRevokeOp stale{.ids = {LeaseId(1)}, .leader_term = Term(1)};
  EXPECT_EQ(world.Apply(stale).error, KvError::kStaleLeader);
  EXPECT_EQ(world.Get("a"), "1");
  const LeaseRevokeOp fresh{.ids = {LeaseId(1)}, .leader_term = Term(2)};
  EXPECT_EQ(world.Apply(fresh).error, KvError::kNone);
  EXPECT_EQ(world.Get("a"), "(none)");
}

TEST(Leases, RevokeDeletesKeysAttachedInTheSameBatch) {
  StoreWorld world;
  world.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  const std::string put = EncodeCommand({{}, PutOp{.key = "a", .value = "1", .lease = LeaseId(1)}});
  const std::string revoke = EncodeCommand({{}, LeaseRevokeOp{.ids = {LeaseId(1)}}});
  const LogEntry entries[] = {{.index = Index(2), .term = Term(1), .payload = put},
                              {.index = Index(3), .term = Term(1), .payload = revoke}};
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(world.store().Apply(entries, &outcomes).ok());
  EXPECT_EQ(world.Get("a"), "(none)");
}

TEST(Store, CountsExecutedOperations) {
  StoreWorld world;
  world.Put("a", "12345");
  world.Put("b", "1", LeaseId(9));  // refused, because the lease does not exist
  world.Apply(DeleteRangeOp{.keys = PrefixRange("a")});
  world.Apply(DeleteRangeOp{.keys = PrefixRange("a")});
  TxnOp nested;
  nested.success = {PutOp{.key = "c", .value = "1"}, RangeRequest{.keys = PrefixRange("c")}};
  TxnOp txn;
  txn.success = {NestedTxn{{nested}}};
  world.Apply(txn);
  TxnOp single;
  single.success = {PutOp{.key = "d", .value = "1"}};
  world.Apply(single);
  EXPECT_EQ(world.counts.puts.value(), 3u);
  EXPECT_EQ(world.counts.put_bytes.value(), 6u + 2u + 2u);
  EXPECT_EQ(world.counts.deletes.value(), 2u);
  EXPECT_EQ(world.counts.ranges.value(), 1u);
  EXPECT_EQ(world.counts.txns.value(), 1u);
  world.Apply(LeaseGrantOp{.id = LeaseId(7), .ttl_s = 10});
  world.Apply(LeaseGrantOp{.id = LeaseId(7), .ttl_s = 10});
  world.Apply(LeaseRevokeOp{.ids = {LeaseId(7)}});
  EXPECT_EQ(world.counts.leases_granted.value(), 1u);
  EXPECT_EQ(world.counts.leases_revoked.value(), 1u);
}

}  // namespace
}  // namespace keel::kv
