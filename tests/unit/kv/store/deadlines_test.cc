// Tests of keys that expire, in the store. The model test covers their combinations.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "kv/index/layout.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/snapshot/snapshot_reader.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class DeadlinesTest : public testing::Test {
 protected:
  // Returns the number of keys that one command deletes at this time.
  static uint64_t ExpireIn(StoreWorld* world, uint64_t now_ms) {
    world->now_ms = now_ms;
    const Outcome outcome = world->Apply(ExpireKeysOp(), Origin::OfCluster());
    return std::get<DeleteRangeResult>(outcome.answer).deleted;
  }
  uint64_t ExpireAt(uint64_t now_ms) { return ExpireIn(&world_, now_ms); }
  std::optional<uint64_t> NextExpiryMs() { return world_.store().view()->next_expiry_ms(); }

  StoreWorld world_;  // its time is 1,000
};

TEST_F(DeadlinesTest, AKeyExpiresAtItsDeadlineByAnOrdinaryDelete) {
  EXPECT_EQ(NextExpiryMs(), std::nullopt);
  world_.Apply(PutOp{.key = "a", .value = "v", .ttl_ms = 500});
  EXPECT_EQ(NextExpiryMs(), 1'500u);
  EXPECT_EQ(ExpireAt(1'499), 0u);
  EXPECT_EQ(world_.store().state().revision, Revision(2));
  EXPECT_EQ(ExpireAt(1'500), 1u);
  EXPECT_EQ(world_.events.back(),
            (Event{EventKind::kDelete, {.key = "a", .mod = Revision(3)}, Revision(2)}));
  EXPECT_EQ(NextExpiryMs(), std::nullopt);
}

TEST_F(DeadlinesTest, APutRenewsKeepsOrRemovesTheDeadline) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  for (const char* key : {"renewed", "kept", "plain", "leased", "deleted"}) {
    world_.Apply(PutOp{.key = key, .value = "v", .ttl_ms = 500});
  }
  world_.Apply(PutOp{.key = "renewed", .ignore_value = true, .ttl_ms = 100'000});
  world_.Apply(PutOp{.key = "kept", .value = "new", .ignore_lease = true});
  world_.Put("plain", "v");
  world_.Put("leased", "v", LeaseId(1));
  world_.Apply(DeleteRangeOp{PrefixRange("del")});
  EXPECT_EQ(ExpireAt(1'500), 1u);
  EXPECT_EQ(world_.Get("kept"), "(none)");
  EXPECT_EQ(world_.Get("renewed"), "v");
  EXPECT_EQ(NextExpiryMs(), 61'500u) << "a search looks a minute ahead";
  EXPECT_EQ(ExpireAt(100'999), 0u);
  EXPECT_EQ(ExpireAt(101'000), 1u);
  EXPECT_EQ(world_.Apply(PutOp{.key = "renewed", .ignore_value = true, .ttl_ms = 1}).error,
            KvError::kKeyNotFound);
}

TEST_F(DeadlinesTest, APutHasOneKindOfLifetime) {
  for (const PutOp& put : {PutOp{.key = "a", .lease = LeaseId(1), .ttl_ms = 1},
                           PutOp{.key = "a", .ignore_lease = true, .expires_at_ms = 1},
                           PutOp{.key = "a", .ttl_ms = 1, .expires_at_ms = 1},
                           PutOp{.key = "a", .ttl_ms = UINT64_MAX}}) {
    EXPECT_EQ(world_.Apply(put).error, KvError::kBadTtl);
  }
}

TEST_F(DeadlinesTest, TheDeadlineOfTheLongestTtlCanBeCopied) {
  constexpr uint64_t kYear2100Ms = 4'102'444'800'000;
  const PutOp copy{.key = "a", .expires_at_ms = kYear2100Ms + kLeaseTtlMax * 1'000};
  EXPECT_EQ(world_.Apply(copy).error, KvError::kNone);
}

TEST_F(DeadlinesTest, ATimeThatWasFarAheadOnceDoesNotAffectLaterKeys) {
  world_.Apply(PutOp{.key = "distant", .ttl_ms = 9'000'000});
  EXPECT_EQ(ExpireAt(8'000'000), 0u);
  world_.now_ms = 2'000;
  world_.Apply(PutOp{.key = "a", .ttl_ms = 500});
  EXPECT_EQ(ExpireAt(2'499), 0u);
  EXPECT_EQ(ExpireAt(2'500), 1u);
}

// One of the two stores starts again and again, so it never knows where its last search ended.
TEST_F(DeadlinesTest, ManyKeysExpireInTheSameBatchesOnAllMembersAndEqualDeadlinesTogether) {
  StoreWorld other;
  // Rows of three keys, and then more keys with one deadline than a command deletes.
  for (uint64_t row = 1; row <= 501; ++row) {
    TxnOp txn;
    for (int i = 0; i < (row <= 500 ? 3 : 5'000); ++i) {
      txn.success.emplace_back(
          PutOp{.key = std::to_string(i) + "/" + std::to_string(row), .ttl_ms = row});
    }
    for (StoreWorld* world : {&world_, &other}) world->Apply(txn);
  }
  std::vector<uint64_t> batches;
  while (NextExpiryMs().has_value() && batches.size() < 10) {
    other.Restart();
    batches.push_back(ExpireAt(5'000));
    EXPECT_EQ(ExpireIn(&other, 5'000), batches.back());
    EXPECT_EQ(other.store().state(), world_.store().state());
  }
  ASSERT_EQ(batches.size(), 3u);
  EXPECT_EQ(batches[0] % 3, 0u);
  EXPECT_LT(*std::ranges::max_element(batches), 4'100u);
  EXPECT_EQ(world_.store().state().live_keys, 0u);
}

TEST_F(DeadlinesTest, LongKeysExpireOneByOne) {
  for (const char letter : {'a', 'b'}) {
    world_.Apply(PutOp{.key = std::string(1'200'000, letter), .ttl_ms = 1});
  }
  EXPECT_EQ(ExpireAt(2'000), 1u);
  EXPECT_EQ(ExpireAt(2'000), 1u);
}

TEST_F(DeadlinesTest, KeysExpireInAFullStoreButNotBehindAFenceOrInACorruptStore) {
  world_.Apply(PutOp{.key = "a", .ttl_ms = 1});
  world_.now_ms = 2'000;
  world_.Apply(FenceOp{.fence = Fence::kWrites, .target_id = 7});
  EXPECT_EQ(NextExpiryMs(), std::nullopt);
  EXPECT_EQ(world_.Apply(ExpireKeysOp()).error, KvError::kFenced);
  world_.Apply(FenceOp{.fence = Fence::kNone});
  world_.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kCorrupt});
  EXPECT_EQ(NextExpiryMs(), std::nullopt);
  EXPECT_EQ(world_.Apply(ExpireKeysOp()).error, KvError::kCorrupt);
  world_.Apply(AlarmOp{.raise = false, .kind = AlarmKind::kCorrupt});
  world_.Apply(AlarmOp{.raise = true, .kind = AlarmKind::kNoSpace});
  EXPECT_EQ(NextExpiryMs(), 1'001u);
  EXPECT_EQ(ExpireAt(3'000), 1u);
}

TEST_F(DeadlinesTest, AStandbyExpiresNothingUntilItIsPromoted) {
  const KeyValue due{"a", "v", Revision(2), Revision(2), 1, LeaseId(), 500};
  for (const SourceUpdate& update : std::vector<SourceUpdate>{
           {.after = Revision(1), .through = Revision(1), .is_loading = true},
           {.after = Revision(1), .through = Revision(2), .changes = {due}}}) {
    ASSERT_EQ(world_.Apply(EncodeUpdate(update, SIZE_MAX).front()).error, KvError::kNone);
  }
  EXPECT_EQ(NextExpiryMs(), std::nullopt);
  EXPECT_EQ(world_.Apply(ExpireKeysOp()).error, KvError::kStandby);
  world_.Apply(PromoteOp());
  EXPECT_EQ(NextExpiryMs(), 500u);
  EXPECT_EQ(ExpireAt(1'000), 1u);
}

TEST_F(DeadlinesTest, ASnapshotAndARestoreKeepTheDeadlines) {
  world_.Apply(PutOp{.key = "a", .ttl_ms = 500});
  world_.Apply(PutOp{.key = "b", .ttl_ms = 900});
  SnapshotReader reader(world_.store().view(), {});
  SnapshotInstaller installer({.engine = std::make_unique<MemoryEngine>()});
  for (std::string chunk; !(chunk = reader.Next().value()).empty();) {
    ASSERT_TRUE(installer.Add(chunk).ok());
  }
  const std::unique_ptr<Engine> engine = installer.Finish().value();
  ASSERT_TRUE(MakeRestored(engine.get(), {}).ok());
  const std::unique_ptr<Store> store = Store::Open({.engine = engine.get()}).value();
  const std::string expire = EncodeClusterCommand(ExpireKeysOp());
  const LogEntry entry{
      .index = store->state().applied.Next(), .stamped_ms = 1'500, .payload = expire};
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(store->Apply({&entry, 1}, &outcomes).ok());
  EXPECT_EQ(store->state().live_keys, 1u);
  EXPECT_EQ(store->view()->next_expiry_ms(), 1'900u);
}

TEST_F(DeadlinesTest, AWrongRecordInTheIndexDeletesNoKey) {
  world_.Put("plain", "v");
  world_.Apply(PutOp{.key = "a", .ttl_ms = 1});
  WriteBatch batch;
  batch.Put(layout::DeadlineKey(1'002, "plain"), {});
  ASSERT_TRUE(world_.engine().Write(batch, world_.store().state().applied).ok());
  const std::string expire = EncodeClusterCommand(ExpireKeysOp());
  const LogEntry entry{
      .index = world_.store().state().applied.Next(), .stamped_ms = 2'000, .payload = expire};
  std::vector<Outcome> outcomes;
  EXPECT_EQ(world_.store().Apply({&entry, 1}, &outcomes).code(), Code::kDataLoss);
  world_.Restart();
  EXPECT_EQ(world_.Get("plain"), "v");
}

}  // namespace
}  // namespace keel::kv
