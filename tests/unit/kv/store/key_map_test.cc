// Tests that counts are cheap for many keys. The model test checks that they are right.
#include "kv/store/key_map.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "kv/read/range_reader.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class KeyMapTest : public testing::Test {
 protected:
  static constexpr uint64_t kKeys = 20'000;

  KeyMapTest() {
    for (uint64_t i = 0; i < kKeys; ++i) world_.Put(KeyOf(i * 7919 % kKeys), "v");
  }
  static std::string KeyOf(uint64_t number) { return "k" + std::to_string(100'000 + number); }
  uint64_t Count(const KeyRange& keys, Revision at) {
    return world_.store().view()->Range({.keys = keys, .revision = at, .count_only = true})->count;
  }
  // Expects that the blocks know all keys but those at the two ends of the range.
  void ExpectCheapCount(const KeyRange& keys, Revision at, uint64_t count) {
    EXPECT_EQ(Count(keys, at), count);
    EXPECT_GE(blocks().Count(keys, at).count, count - 2 * 3 * 64);
  }
  const KeyBlocks& blocks() { return world_.store().view()->blocks(); }

  StoreWorld world_;
};

TEST_F(KeyMapTest, ACountWalksOnlyTheEndsOfItsRangeAtEveryRevision) {
  const Revision loaded = world_.store().state().revision;
  for (uint64_t i = 0; i < kKeys; i += 4) world_.Apply(DeleteRangeOp{{KeyOf(i)}});
  const Revision now = world_.store().state().revision;
  const KeyRange keys{KeyOf(1'000), KeyOf(19'000)};
  ExpectCheapCount(keys, loaded, 18'000);
  ExpectCheapCount(keys, now, 13'500);
  world_.Restart();
  ExpectCheapCount(keys, now, 13'500);
  EXPECT_EQ(Count(keys, loaded), 18'000u);
}

TEST_F(KeyMapTest, AMapThatIsMissingIsBuiltFromTheKeys) {
  WriteBatch batch;
  batch.Delete(layout::NumberKey(Family::kKeyMap, 0));
  ASSERT_TRUE(world_.engine().Write(batch, Index()).ok());
  world_.Restart();
  ExpectCheapCount(PrefixRange("k"), world_.store().state().revision, kKeys);
}

TEST_F(KeyMapTest, AMapThatIsDamagedIsNotUsed) {
  const std::string key = layout::NumberKey(Family::kKeyMap, 1);
  std::string part;
  ASSERT_TRUE(world_.engine().Get(key, &part, nullptr).value());
  ++part[part.size() / 2];
  WriteBatch batch;
  batch.Put(key, part);
  ASSERT_TRUE(world_.engine().Write(batch, Index()).ok());
  world_.Restart();
  ExpectCheapCount(PrefixRange("k"), world_.store().state().revision, kKeys);
}

TEST_F(KeyMapTest, AMapWithAWrongCountIsNotUsed) {
  const Revision revision = world_.store().state().revision;
  ASSERT_TRUE(KeyMap({.engine = &world_.engine()}).Save(revision).ok());
  world_.Restart();
  ExpectCheapCount(PrefixRange("k"), revision, kKeys);
}

TEST_F(KeyMapTest, AReadOfAnOldRevisionPausesAmongKeysThatItDoesNotSee) {
  const auto view = world_.store().view();
  for (const SortOrder order : {SortOrder::kAscend, SortOrder::kDescend}) {
    const RangeRequest request{
        .keys = PrefixRange("k"), .revision = Revision(1), .sort_order = order};
    RangeReader reader(*view, request, 0);
    uint64_t pauses = 0;
    while (reader.Next() == RangeReader::Step::kWorking) ++pauses;
    EXPECT_EQ(pauses, kKeys / KeyCursor::kKeysPerPause);
    EXPECT_EQ(reader.count(), 0u);
  }
}

TEST_F(KeyMapTest, FiltersKnowMostMissingKeysOnceTheyAreWorthBuilding) {
  const StoreState& state = world_.store().state();
  KeyMap map({.engine = &world_.engine(), .revision = state.revision, .filter_bytes_max = 1 << 20});
  ASSERT_TRUE(map.Load(state).ok());
  size_t searches = 0;
  for (uint64_t i = 0; i < kKeys; ++i) {
    ASSERT_TRUE(map.MayExist(KeyOf(i)));
    if (!map.MayExist(KeyOf(i) + "x")) continue;
    ++searches;
    map.CountMiss(KeyOf(i) + "x");
  }
  EXPECT_LT(searches, kKeys / 16);
}

TEST_F(KeyMapTest, BlocksOfCompactedKeysAreMerged) {
  EXPECT_GT(blocks().size(), kKeys / (3 * 64));
  world_.Apply(DeleteRangeOp{.keys = {KeyOf(10), KeyOf(kKeys)}});
  world_.Put("other", "v");
  world_.Apply(CompactOp{world_.store().state().revision});
  EXPECT_EQ(blocks().size(), 1u);
  EXPECT_EQ(Count({"a", "z"}, Revision()), 11u);
}

TEST(DeletedKeys, ARunOfThirtyOneIsFoundWithEverySecret) {
  std::vector<std::string> keys;
  for (int i = 0; i < 31; ++i) keys.push_back("k" + std::to_string(i));
  for (uint64_t secret = 0; secret < 100; ++secret) {
    StoreWorld world;
    for (const std::string& key : keys) world.Put(key, "v");
    const StoreState before = world.store().state();
    KeyMap map({.engine = &world.engine(), .revision = before.revision, .secret = secret});
    ASSERT_TRUE(map.Load(before).ok());
    world.Apply(DeleteRangeOp{PrefixRange("k")});
    for (const std::string& key : keys) {
      const EventView event{.kind = EventKind::kDelete,
                            .kv = {.key = key, .mod = before.revision.Next()}};
      map.Update({&event, 1}, Revision());
    }
    EXPECT_EQ(map.dead_ranges()->size(), 1u) << secret;
  }
}

TEST(Compaction, GetsPastLargeRevisionsThatShareARecordOfTheIndex) {
  StoreWorld world;
  TxnOp txn;
  for (int i = 0; i < 120; ++i) txn.success.emplace_back(PutOp{.key = std::to_string(i)});
  const std::string payload = EncodeCommand({.operation = txn});
  std::vector<LogEntry> entries;
  for (uint64_t i = 1; i <= 4; ++i) {
    entries.push_back({.index = Index(i), .term = Term(1), .payload = payload});
  }
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(world.store().Apply(entries, &outcomes).ok());
  Compactor compactor(&world.engine());
  for (int step = 0; !compactor.Step(Revision(5), 100).value(); ++step) ASSERT_LT(step, 5);
}

TEST(RevisionTimes, EachRevisionKnowsItsTimeAndUserUntilItIsCompacted) {
  StoreWorld world;
  std::vector<std::string> payloads;
  for (const char* user : {"ann", "ann", "bob", ""}) {
    payloads.push_back(EncodeCommand({{.user = user}, PutOp{.key = "k"}}));
  }
  std::vector<LogEntry> entries;
  for (const uint64_t time_ms : {500, 500, 500, 900}) {
    entries.push_back({.index = Index(entries.size() + 1),
                       .term = Term(1),
                       .stamped_ms = time_ms,
                       .payload = payloads[entries.size()]});
  }
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(world.store().Apply(entries, &outcomes).ok());
  world.Put("k", "later");
  const auto origin_of = [&](uint64_t revision) {
    return world.store().view()->OriginOf(Revision(revision)).value();
  };
  EXPECT_EQ(origin_of(1), std::nullopt);
  EXPECT_EQ(origin_of(2), (RevisionOrigin{500, "ann"}));
  EXPECT_EQ(origin_of(3), (RevisionOrigin{500, "ann"}));
  EXPECT_EQ(origin_of(4), (RevisionOrigin{500, "bob"}));
  EXPECT_EQ(origin_of(5), (RevisionOrigin{900, ""}));
  EXPECT_EQ(origin_of(7), std::nullopt);
  ASSERT_TRUE(Compactor(&world.engine()).Step(Revision(6), 100).value());
  world.Restart();
  EXPECT_EQ(origin_of(5), std::nullopt);
  EXPECT_EQ(origin_of(6), (RevisionOrigin{.time_ms = world.now_ms, .elapsed_ms = world.now_ms}));
}

}  // namespace
}  // namespace keel::kv
