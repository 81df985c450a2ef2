// Tests of the standby, and of the reader that lists a store's history for it.
#include "kv/store/standby.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "kv/read/key_history.h"
#include "kv/snapshot/history_reader.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/random_commands.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

std::vector<KeyValue> HistoryOf(StoreWorld* world, size_t memory_bytes_max = 1 << 20) {
  std::vector<KeyValue> versions;
  size_t found = 0;
  HistoryReader reader(world->store().view(), {.memory_bytes_max = memory_bytes_max,
                                               .on_found = [&](std::string_view, Revision,
                                                               const DataRecord&) { ++found; }});
  while (!reader.done()) {
    const Status stepped = reader.Step([&](KeyValue version, uint32_t /*sub*/) {
      versions.push_back(std::move(version));
      return Status();
    });
    KEEL_CHECK(stepped.ok()) << stepped;
  }
  EXPECT_EQ(found, versions.size());
  return versions;
}

KvError SendUpdate(StoreWorld* standby, const SourceUpdate& update, size_t part_bytes = SIZE_MAX) {
  for (CopyOp& part : EncodeUpdate(update, part_bytes)) {
    if (const KvError error = standby->Apply(std::move(part)).error; error != KvError::kNone)
      return error;
  }
  return KvError::kNone;
}

SourceUpdate UpdateOf(StoreWorld* standby, std::vector<KeyValue> changes) {
  const Revision after = standby->store().state().revision;
  const Revision through = changes.empty() ? after : changes.back().mod;
  return {.source_id = 7, .after = after, .through = through, .changes = std::move(changes)};
}

void BecomeStandby(StoreWorld* standby) {
  SourceUpdate begin = UpdateOf(standby, {});
  begin.is_loading = true;
  ASSERT_EQ(SendUpdate(standby, begin), KvError::kNone);
  ASSERT_EQ(SendUpdate(standby, UpdateOf(standby, {})), KvError::kNone);
}

KeyValue Created(const std::string& key, uint64_t revision, uint64_t lease = 0) {
  return {key, "value", Revision(revision), Revision(revision), 1, LeaseId(lease)};
}

void RunRandomCommands(StoreWorld* world, RandomCommands* random, int count) {
  for (int i = 0; i < count; ++i) {
    const StoreState& state = world->store().state();
    world->Apply(random->Next({state.revision, state.compacted, world->term}).operation);
  }
}

// Sends a few revisions at a time, in parts of any size, while the standby restarts and compacts.
void CopyHistory(StoreWorld* source, StoreWorld* standby, Prng* prng) {
  const std::vector<KeyValue> history = HistoryOf(source, 1 + prng->Below(2'000));
  ASSERT_EQ(history, HistoryOf(source));
  for (size_t begin = 0, end = 0; begin < history.size(); begin = end) {
    end = std::min<size_t>(history.size(), begin + 1 + prng->Below(5));
    while (end < history.size() && history[end].mod == history[end - 1].mod) ++end;
    SourceUpdate update = UpdateOf(standby, {history.data() + begin, history.data() + end});
    update.is_loading = true;
    update.compacted = source->store().state().compacted;
    ASSERT_EQ(SendUpdate(standby, update, 1 + prng->Below(300)), KvError::kNone);
    ASSERT_EQ(SendUpdate(standby, update), KvError::kStandbyHasMoved);
    if (prng->Below(8) == 0) standby->Restart();
    ASSERT_TRUE(Compactor(&standby->engine()).Step(standby->store().state().compacted, 3).ok());
  }
}

TEST(Standby, KeptHistoryBeginsWhereTheFirstCopyDoes) {
  StoreWorld source;
  for (int i = 0; i < 10; ++i) source.Put("app/a", std::to_string(i));
  source.Apply(CompactOp{Revision(8)});
  StoreWorld standby;
  ASSERT_EQ(standby.Apply(KeepHistoryOp{.prefix = "app/", .versions = 99}).error, KvError::kNone);
  BecomeStandby(&standby);
  Prng prng(1);
  ASSERT_NO_FATAL_FAILURE(CopyHistory(&source, &standby, &prng));
  EXPECT_EQ(HistoryExtent::Of(*standby.store().view(), {"app/a", ""}).value().start.revision,
            Revision(8));
  EXPECT_EQ(standby.Apply(KeepHistoryOp{.prefix = "more/", .versions = 1}).error, KvError::kNone);
}

TEST(Standby, ACopyAnswersLikeItsSourceAtEveryRevision) {
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    SCOPED_TRACE(seed);
    RandomCommands random(seed);
    StoreWorld source;
    StoreWorld standby;
    RunRandomCommands(&source, &random, 300);
    BecomeStandby(&standby);
    ASSERT_NO_FATAL_FAILURE(CopyHistory(&source, &standby, &random.prng()));
    const StoreState state = source.store().state();
    SourceUpdate last = UpdateOf(&standby, {});
    last.through = state.revision;
    last.has_all_leases = true;
    for (const auto& [id, lease] : source.store().leases().leases()) {
      last.leases.push_back({id, lease.ttl_s, lease.remaining_s});
    }
    ASSERT_EQ(SendUpdate(&standby, last), KvError::kNone);
    ASSERT_EQ(standby.Apply(PromoteOp()).error, KvError::kNone);
    EXPECT_EQ(standby.store().leases().leases(), source.store().leases().leases());
    EXPECT_EQ(standby.store().state().compacted, state.compacted);
    EXPECT_EQ(standby.store().state().live_bytes, state.live_bytes);
    EXPECT_EQ(HistoryOf(&standby), HistoryOf(&source));
    for (Revision at = std::max(state.compacted, Revision(1)); at <= state.revision;
         at = at.Next()) {
      const RangeRequest all{.keys = PrefixRange(""), .revision = at, .limit = at.value() % 3};
      ASSERT_EQ(*standby.store().view()->Range(all), *source.store().view()->Range(all));
    }
    standby.now_ms = source.now_ms += 150;
    ASSERT_EQ(standby.Apply(ExpireKeysOp()), source.Apply(ExpireKeysOp()));
    // Revoking a lease must delete the same keys in the source and in the copy.
    for (const auto& [id, lease] : std::map(source.store().leases().leases())) {
      ASSERT_EQ(standby.Apply(LeaseRevokeOp{{id}}), source.Apply(LeaseRevokeOp{{id}}));
    }
    EXPECT_EQ(HistoryOf(&standby), HistoryOf(&source));
  }
}

TEST(Standby, OnlyANewStoreBecomesOne) {
  for (const Operation& earlier : std::vector<Operation>{
           PutOp{.key = "a"}, LeaseGrantOp{LeaseId(1), 5}, AuthOp{AuthAction::kUserAdd, "ann"}}) {
    StoreWorld world;
    world.Apply(earlier);
    SourceUpdate begin = UpdateOf(&world, {});
    begin.is_loading = true;
    EXPECT_EQ(SendUpdate(&world, begin), KvError::kNotStandby);
    EXPECT_EQ(world.Apply(PromoteOp{5}).error, KvError::kNotStandby);
  }
}

TEST(Standby, RefusesClientsUntilItIsPromotedAndItsSourceAfterwards) {
  StoreWorld world;
  BecomeStandby(&world);
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("a", 2, 9)})), KvError::kNone);
  world.Restart();
  for (const Operation& write : std::vector<Operation>{
           PutOp{.key = "a"}, DeleteRangeOp{{"a"}}, TxnOp{}, LeaseGrantOp{LeaseId(1), 5},
           LeaseRevokeOp{{LeaseId(9)}, world.term}, AuthOp{AuthAction::kUserAdd, "ann"}}) {
    EXPECT_EQ(world.Apply(write).error, KvError::kStandby);
  }
  SourceUpdate foreign = UpdateOf(&world, {});
  foreign.source_id = 8;
  EXPECT_EQ(SendUpdate(&world, foreign), KvError::kOtherSource);
  EXPECT_EQ(world.Apply(PromoteOp{100}).revision, Revision(102));
  world.Restart();
  EXPECT_EQ(world.store().state().compacted, Revision(102));
  EXPECT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("b", 103)})), KvError::kNotStandby);
  EXPECT_EQ(world.Put("b", "1").revision, Revision(103));
  EXPECT_EQ(world.Get("a"), "value");
}

TEST(Standby, HalfACopyIsNotReadPromotedOrRestored) {
  StoreWorld world;
  SourceUpdate half = UpdateOf(&world, {Created("a", 2)});
  half.is_loading = true;
  ASSERT_EQ(SendUpdate(&world, half), KvError::kNone);
  EXPECT_EQ(world.Apply(PromoteOp()).error, KvError::kStandbyIsLoading);
  EXPECT_EQ(world.store().view()->Range({.keys = {"a"}})->error, KvError::kStandbyIsLoading);
  EXPECT_EQ(MakeRestored(&world.engine(), {}).code(), Code::kFailedPrecondition);
}

TEST(Standby, RefusesChangesThatDoNotContinueItsHistory) {
  StoreWorld world;
  BecomeStandby(&world);
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("a", 2)})), KvError::kNone);
  const std::vector<KeyValue> before = HistoryOf(&world);
  for (const KeyValue& wrong :
       std::vector<KeyValue>{{"a", "has another creation", Revision(3), Revision(4), 2},
                             Created("b", 3),
                             Created("", 4),
                             {"a", "skips a version", Revision(2), Revision(4), 3},
                             {"c", "lacks its creation", Revision(2), Revision(4), 2},
                             {.key = "c", .mod = Revision(4)}}) {
    EXPECT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("b", 3), wrong})),
              KvError::kUpdateDoesNotFit)
        << wrong.key;
  }
  EXPECT_EQ(HistoryOf(&world), before);
}

TEST(Standby, CountsAKeyOnceThatWasCreatedAgainWithoutADeletion) {
  StoreWorld world;
  BecomeStandby(&world);
  std::vector<KeyValue> changes;
  for (int i = 0; i < 2'000; ++i) changes.push_back(Created(std::to_string(i), 2));
  for (int i = 0; i < 2'000; ++i) changes.push_back(Created(std::to_string(i), 3));
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, changes)), KvError::kNone);
  for (int start = 0; start < 2; ++start) {
    for (const uint64_t at : {1, 2, 3}) {
      const RangeRequest count{
          .keys = PrefixRange(""), .revision = Revision(at), .count_only = true};
      EXPECT_EQ(world.store().view()->Range(count)->count, at == 1 ? 0u : 2'000u);
    }
    world.Restart();
  }
}

TEST(Standby, ALateUpdateDoesNotUndoNewerLeasesOrUsers) {
  StoreWorld world;
  BecomeStandby(&world);
  SourceUpdate update = UpdateOf(&world, {});
  update.has_all_leases = true;
  update.complete_at_ms = 10;
  update.auth.revision = Revision(2);
  const SourceUpdate late = update;
  update.leases = {{LeaseId(1), 5}};
  update.complete_at_ms = 20;
  update.auth = {Revision(3), {{AuthAction::kUserAdd, "ann"}}};
  ASSERT_EQ(SendUpdate(&world, update), KvError::kNone);
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("a", 2)})), KvError::kNone);
  ASSERT_EQ(SendUpdate(&world, late), KvError::kNone);
  EXPECT_TRUE(world.store().leases().Contains(LeaseId(1)));
  EXPECT_TRUE(world.store().auth().users().contains("ann"));
}

TEST(Standby, RefusesThePartsOfTwoUpdatesMixed) {
  StoreWorld world;
  BecomeStandby(&world);
  const std::vector<CopyOp> one = EncodeUpdate(UpdateOf(&world, {Created("a", 2)}), 15);
  const std::vector<CopyOp> other = EncodeUpdate(UpdateOf(&world, {Created("b", 2)}), 15);
  ASSERT_EQ(one.size(), 2u);
  EXPECT_EQ(world.Apply(one[0]).error, KvError::kNone);
  EXPECT_EQ(world.Apply(other[1]).error, KvError::kStandbyHasMoved);
  EXPECT_EQ(world.store().state().revision, Revision(1));
}

TEST(Standby, KeepsAnEndedLeaseUntilItsKeysAreDeleted) {
  StoreWorld world;
  BecomeStandby(&world);
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("a", 2, 9)})), KvError::kNone);
  const auto send_no_leases = [&] {
    SourceUpdate update = UpdateOf(&world, {});
    update.has_all_leases = true;
    EXPECT_EQ(SendUpdate(&world, update), KvError::kNone);
    return world.store().leases().Contains(LeaseId(9));
  };
  EXPECT_TRUE(send_no_leases());
  ASSERT_EQ(SendUpdate(&world, UpdateOf(&world, {{.key = "a", .mod = Revision(3)}})),
            KvError::kNone);
  EXPECT_FALSE(send_no_leases());
}

TEST(Standby, ObeysItsNoSpaceAlarm) {
  StoreWorld world;
  BecomeStandby(&world);
  world.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace});
  EXPECT_EQ(SendUpdate(&world, UpdateOf(&world, {Created("a", 2), Created("b", 2)})),
            KvError::kNoSpace);
}

TEST(Standby, ANewCopyOfTheUsersEndsOnlyTheLoginsWithOldPasswords) {
  StoreWorld source;
  StoreWorld standby;
  BecomeStandby(&standby);
  std::vector<AuthOp> changes;
  const auto copy = [&] {
    SourceUpdate update = UpdateOf(&standby, {});
    update.auth = {.revision = source.store().auth().revision(), .ops = changes};
    for (CopyOp& part : EncodeUpdate(update, SIZE_MAX)) {
      EXPECT_EQ(standby.Apply(part, Origin::OfCluster()).error, KvError::kNone);
    }
    standby.Restart();
    EXPECT_EQ(standby.store().auth().roles(), source.store().auth().roles());
  };
  const auto change = [&](const AuthOp& op) {
    ASSERT_EQ(source.Apply(op, Origin::OfCluster()).error, KvError::kNone);
    changes.push_back(op);
  };
  for (const char* user : {"root", "ann", "bob"}) change({AuthAction::kUserAdd, user, {}, "hash"});
  change({AuthAction::kUserGrantRole, "root", "root"});
  change({.action = AuthAction::kRoleAdd, .role = "reader"});
  change({AuthAction::kRoleGrantPermission, {}, "reader", {}, {.keys = {"a", "b"}}});
  change({AuthAction::kEnable});
  copy();
  const Revision login = standby.store().auth().revision();
  change({AuthAction::kUserSetPassword, "ann", {}, "other hash"});
  change({AuthAction::kUserDelete, "bob"});
  change({.action = AuthAction::kRoleDelete, .role = "reader"});
  copy();
  const AuthState& auth = standby.store().auth();
  EXPECT_EQ(auth.CheckRoot({.user = "root", .auth_revision = login}), KvError::kNone);
  EXPECT_EQ(auth.CheckUser({.user = "ann", .auth_revision = login}), KvError::kAuthOldRevision);
  EXPECT_EQ(auth.CheckUser({.user = "bob", .auth_revision = login}), KvError::kPermissionDenied);
  EXPECT_EQ(SendUpdate(&standby, UpdateOf(&standby, {})), KvError::kUserEmpty);
}

TEST(Switchover, AFenceIsForOneTargetAndAdvancesStepByStep) {
  StoreWorld world;
  const FenceOp first{Fence::kWrites, 7};
  const FenceOp second{Fence::kReadsAndWrites, 7};
  EXPECT_EQ(world.Apply(second).error, KvError::kFenceLifted);
  EXPECT_EQ(world.Apply(first).error, KvError::kNone);
  EXPECT_EQ(world.Apply(FenceOp{Fence::kWrites, 8}).error, KvError::kFenced);
  for (const Operation& write :
       std::vector<Operation>{PutOp{.key = "a"}, TxnOp{}, LeaseGrantOp{LeaseId(1), 5},
                              CompactOp{Revision(1)}, AuthOp{AuthAction::kUserAdd, "ann"}}) {
    EXPECT_EQ(world.Apply(write).error, KvError::kFenced);
  }
  EXPECT_EQ(world.Apply(second).error, KvError::kNone);
  EXPECT_EQ(world.Apply(first).error, KvError::kNone);
  world.Restart();
  EXPECT_EQ(world.store().view()->fence(), Fence::kReadsAndWrites);
  EXPECT_EQ(world.Apply(FenceOp()).error, KvError::kNone);
  world.Restart();
  EXPECT_EQ(world.Put("a", "1").error, KvError::kNone);
}

TEST(Switchover, OnlyAnOperatorFencesForARejectedTargetAgain) {
  StoreWorld world;
  const auto fence_itself = [&world](uint64_t successor) {
    return world.ApplyBytes(EncodeClusterCommand(FenceOp{Fence::kWrites, successor})).error;
  };
  EXPECT_EQ(fence_itself(7), KvError::kNone);
  world.Restart();
  EXPECT_EQ(world.store().view()->replaced_by(), 7U);
  world.Apply(FenceOp());
  world.Restart();
  EXPECT_EQ(fence_itself(7), KvError::kFenceLifted);
  EXPECT_EQ(fence_itself(8), KvError::kNone);
  world.Apply(FenceOp());
  EXPECT_EQ(world.Apply(FenceOp{Fence::kWrites, 7, "http://target"}).error, KvError::kNone);
  world.Restart();
  EXPECT_EQ(world.store().view()->rejected(), std::set<uint64_t>{8});
  EXPECT_EQ(world.store().view()->replaced_by(), 0U);
  EXPECT_EQ(world.store().switchover().target_urls(), "http://target");
}

TEST(Switchover, ARestoreLiftsTheFence) {
  StoreWorld world;
  world.Apply(FenceOp{Fence::kWrites, 7});
  ASSERT_TRUE(MakeRestored(&world.engine(), {}).ok());
  Switchover restored;
  ASSERT_TRUE(restored.Load(&world.engine()).ok());
  EXPECT_EQ(restored.fence(), Fence::kNone);
}

TEST(Switchover, ARestoreReleasesHeldLeases) {
  StoreWorld world;
  BecomeStandby(&world);
  ASSERT_EQ(world.Apply(PromoteOp{.holds_leases = true}).error, KvError::kNone);
  ASSERT_TRUE(MakeRestored(&world.engine(), {}).ok());
  world.Restart();
  EXPECT_FALSE(world.store().switchover().holds_leases());
}

TEST(Switchover, TheTargetNamesItsSourceUntilItIsRestored) {
  StoreWorld world;
  BecomeStandby(&world);
  EXPECT_EQ(world.store().switchover().predecessor_id(), 0u);
  ASSERT_EQ(world.Apply(PromoteOp()).error, KvError::kNone);
  world.Restart();
  EXPECT_EQ(world.store().switchover().predecessor_id(), 7u);
  ASSERT_TRUE(MakeRestored(&world.engine(), {}).ok());
  world.Restart();
  EXPECT_EQ(world.store().switchover().predecessor_id(), 0u);
}

TEST(Switchover, AStandbyThatMayLackWritesNamesNoPredecessor) {
  StoreWorld world;
  BecomeStandby(&world);
  ASSERT_EQ(world.Apply(PromoteOp{.bump_revision = 1'000}).error, KvError::kNone);
  EXPECT_EQ(world.store().switchover().predecessor_id(), 0u);
}

TEST(Switchover, HeldLeasesHaveTheirFullTimeUntilTheyAreReleased) {
  StoreWorld world;
  BecomeStandby(&world);
  SourceUpdate update = UpdateOf(&world, {});
  update.leases.push_back({.id = LeaseId(9), .ttl_s = 900, .remaining_s = 5});
  ASSERT_EQ(SendUpdate(&world, update), KvError::kNone);
  ASSERT_EQ(world.Apply(PromoteOp{.holds_leases = true}).error, KvError::kNone);
  world.Restart();
  EXPECT_TRUE(world.store().switchover().holds_leases());
  EXPECT_EQ(world.store().leases().leases().at(LeaseId(9)).remaining_s, 0u);
  world.Apply(ReleaseLeasesOp());
  // A promotion that is repeated late must not hold them again.
  EXPECT_EQ(world.Apply(PromoteOp{.holds_leases = true}).error, KvError::kNotStandby);
  world.Restart();
  EXPECT_FALSE(world.store().switchover().holds_leases());
}

}  // namespace
}  // namespace keel::kv
