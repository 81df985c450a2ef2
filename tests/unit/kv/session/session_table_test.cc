// Tests sessions that several processes share, and progress at the limits of the table.
#include "kv/session/session_table.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

TEST(Sessions, AnEqualCallOfACloneIsRefusedAndAcknowledgesNothing) {
  StoreWorld world;
  const SessionId id(7);
  world.Apply(SessionOpenOp{id});
  const TxnOp add{.success = {AddOp{.key = "n", .delta = 1}}};
  const Outcome first = world.Apply(add, {.session = id, .sequence = 1, .nonce = 11});
  world.Apply(add, {.session = id, .sequence = 2, .nonce = 12});
  world.Restart();
  const Origin clone{.session = id, .sequence = 2, .lowest_unacknowledged = 2, .nonce = 13};
  EXPECT_EQ(world.Apply(add, clone).error, KvError::kSessionShared);
  EXPECT_EQ(world.Apply(add, {.session = id, .sequence = 1, .nonce = 11}), first);
  EXPECT_EQ(world.Get("n"), "2");
}

TEST(Sessions, APurgeEmptiesOlderRepliesAndARetryStillTakesEffectOnce) {
  StoreWorld world;
  world.Apply(SessionOpenOp{SessionId(7)});
  world.Put("k", "secret");
  const PutOp put{.key = "k", .value = "v", .prev_kv = true};
  const Origin older{.session = SessionId(7), .sequence = 1, .nonce = 11};
  const Origin newer{.session = SessionId(7), .sequence = 2, .nonce = 12};
  const Revision written = world.Apply(put, older).revision;
  const Revision revision = world.Apply(NewRevisionOp()).revision;
  EXPECT_EQ(revision, written.Next());
  const Outcome kept = world.Apply(put, newer);
  EXPECT_EQ(world.Apply(PurgeOp{kept.revision.Next()}).error, KvError::kFutureRevision);
  EXPECT_EQ(world.Apply(PurgeOp{revision}).error, KvError::kNone);
  EXPECT_EQ(world.store().state().compacted, revision);
  const size_t size_bytes = world.store().sessions().size_bytes();
  world.Restart();
  EXPECT_EQ(world.store().sessions().size_bytes(), size_bytes);
  EXPECT_EQ(world.Apply(put, older),
            (Outcome{.error = KvError::kSessionAnswerDropped, .revision = written}));
  EXPECT_EQ(world.Apply(put, newer), kept);
  EXPECT_EQ(world.store().state().revision, kept.revision);
}

TEST(Sessions, EveryLimitAdmitsTheOldestWriteAndNoOther) {
  const PutOp put{.key = "k", .value = std::string(1'000, 'v'), .prev_kv = true};
  for (const SessionLimits& limits :
       {SessionLimits{.answers_max = 2}, SessionLimits{.answers_bytes_max = 2'000},
        SessionLimits{.table_bytes_max = 2'000}}) {
    StoreWorld world(limits);
    world.Apply(put);
    world.Apply(SessionOpenOp{SessionId(7)});
    uint64_t oldest = 1;
    const auto write = [&](uint64_t sequence) {
      const Origin origin{
          .session = SessionId(7), .sequence = sequence, .lowest_unacknowledged = oldest};
      return world.Apply(put, origin).error;
    };
    ASSERT_EQ(write(20), KvError::kNone);
    ASSERT_EQ(write(21), KvError::kNone);
    for (; oldest < 10; ++oldest) {
      EXPECT_EQ(write(oldest + 1), KvError::kSessionFull);
      EXPECT_EQ(write(oldest), KvError::kNone);
      EXPECT_LT(world.store().sessions().answers_bytes(), 4'000u);
    }
  }
}

TEST(Sessions, AFullTableServesAllItsSessionsAndKeepsOnlySmallReplies) {
  constexpr uint64_t kCount = 10;
  StoreWorld world(SessionLimits{.table_bytes_max = kCount * SessionTable::kSessionBytes});
  PutOp put{.key = "k", .value = std::string(1'000, 'v')};
  for (uint64_t id = 1; id <= kCount; ++id) world.Apply(SessionOpenOp{SessionId(id)});
  for (uint64_t id = 1; id <= kCount; ++id) {
    put.prev_kv = id % 2 == 0;
    const Origin origin{.session = SessionId(id), .sequence = 1, .lowest_unacknowledged = 1};
    EXPECT_EQ(world.Apply(put, origin).error, KvError::kNone);
    EXPECT_EQ(world.Apply(put, origin).error,
              put.prev_kv ? KvError::kSessionAnswerDropped : KvError::kNone);
  }
  EXPECT_EQ(world.store().state().revision, Revision(1 + kCount));
  EXPECT_LE(world.store().sessions().answers_bytes(), kCount * SessionTable::kSmallAnswerBytes);
  EXPECT_EQ(world.Apply(SessionCloseOp{SessionId(1)}).error, KvError::kNone);
}

}  // namespace
}  // namespace keel::kv
