// Tests commands that delete more keys than one step of the store takes.
#include "kv/store/unfinished_command.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "kv/store/compactor.h"
#include "tests/support/kv/failing_engine.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

// Measures the batches, and refuses all after the first `writes_left`, as a crash would.
class CrashingEngine final : public FailingEngine {
 public:
  using FailingEngine::FailingEngine;
  Status Write(const WriteBatch& batch, Index applied) override {
    if (writes_left == 0) return Failure();
    --writes_left;
    largest_bytes = std::max(largest_bytes, batch.size_bytes());
    return FailingEngine::Write(batch, applied);
  }
  uint64_t writes_left = UINT64_MAX;
  size_t largest_bytes = 0;
};

// Returns the records that a snapshot would have, without the revision index, whose packing varies.
std::map<std::string, std::string> ReplicatedRecordsOf(Engine* engine) {
  std::map<std::string, std::string> records;
  const auto at = engine->Iterate({});
  for (at->Seek(""); at->Valid(); at->Next()) {
    const bool is_index = at->key().starts_with(static_cast<char>(Family::kRevisions));
    if (!is_index && !IsLocalRecord(at->key(), at->value()))
      records.emplace(at->key(), at->value());
  }
  return records;
}

void PutNumberedKeys(StoreWorld* world, int count) {
  world->Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  for (int i = 0; i < count; ++i) {
    world->Apply(PutOp{.key = "k" + std::to_string(i),
                       .lease = LeaseId(i % 2),
                       .ttl_ms = i % 4 == 0 ? 9'000u : 0u});
  }
}

Status ApplyInSteps(Engine* engine, const Operation& operation, size_t step_changes) {
  KEEL_ASSIGN_OR_RETURN(
      const auto store,
      Store::Open({.engine = engine, .sizes = {.step_changes_max = step_changes}}));
  const std::string payload = EncodeCommand({.operation = operation});
  const LogEntry entry{.index = store->state().applied.Next(),
                       .term = Term(1),
                       .stamped_ms = 1'000,
                       .monotonic_ms = 1'000,
                       .payload = payload};
  std::vector<Outcome> outcomes;
  return store->Apply({&entry, 1}, &outcomes);
}

class UnfinishedCommandTest : public testing::TestWithParam<Operation> {};

INSTANTIATE_TEST_SUITE_P(All, UnfinishedCommandTest,
                         testing::Values(DeleteRangeOp{.keys = PrefixRange("k")},
                                         LeaseRevokeOp{.ids = {LeaseId(1)}},
                                         TxnOp{.success = {PutOp{.key = "k0", .lease = LeaseId(1)},
                                                           PutOp{.key = "a", .ttl_ms = 5},
                                                           DeleteRangeOp{.keys = {"k1", "k5"}},
                                                           DeleteRangeOp{.keys = {"k2", "l"}}}}));

TEST_P(UnfinishedCommandTest, ACrashAfterAnyStepLeavesNothingEvenIfTheNextStartsCrashToo) {
  StoreWorld whole;
  PutNumberedKeys(&whole, 40);
  const auto before = ReplicatedRecordsOf(&whole.engine());
  whole.Apply(GetParam());
  for (uint64_t steps = 0;; ++steps) {
    StoreWorld world;
    PutNumberedKeys(&world, 40);
    CrashingEngine engine(&world.engine());
    engine.writes_left = steps;
    if (ApplyInSteps(&engine, GetParam(), 3).ok()) {
      EXPECT_GT(steps, 6u);
      return;
    }
    do {
      engine.writes_left = 2;
    } while (!Store::Open({.engine = &engine}).ok());
    ASSERT_EQ(ReplicatedRecordsOf(&world.engine()), before) << steps;
    ASSERT_TRUE(ApplyInSteps(&world.engine(), GetParam(), 5).ok());
    ASSERT_EQ(ReplicatedRecordsOf(&world.engine()), ReplicatedRecordsOf(&whole.engine())) << steps;
  }
}

TEST_P(UnfinishedCommandTest, NoBatchHasMoreThanOneStep) {
  StoreWorld world;
  PutNumberedKeys(&world, 5'000);
  CrashingEngine engine(&world.engine());
  ASSERT_TRUE(ApplyInSteps(&engine, GetParam(), 100).ok());
  EXPECT_LT(engine.largest_bytes, 100u * 100);
}

TEST(LongCommand, ReportsProgressAlsoWhileItOnlyReads) {
  StoreWorld world;
  PutNumberedKeys(&world, 10'000);
  EXPECT_EQ(world.counts.long_command_steps.value(), 0u);
  world.Apply(TxnOp{
      .success = {RangeRequest{.keys = PrefixRange("k"), .keys_only = true}, PutOp{.key = "a"}}});
  EXPECT_EQ(world.counts.long_command_steps.value(), 2u);
  world.Apply(LeaseRevokeOp{.ids = {LeaseId(1)}});
  EXPECT_EQ(world.counts.long_command_steps.value(), 3u);
}

TEST(Compaction, WritesAHugeRevisionInPartsAndContinuesAfterACrash) {
  StoreWorld world;
  for (int i = 0; i < 4'000; ++i) world.Put(std::to_string(i) + std::string(1'000, 'k'), "v");
  ASSERT_TRUE(Compactor(&world.engine()).Step(world.store().state().revision, SIZE_MAX).value());
  world.Apply(DeleteRangeOp{.keys = PrefixRange("")});
  const Revision target = world.Put("stays", "v").revision;
  CrashingEngine engine(&world.engine());
  engine.writes_left = 2;
  ASSERT_FALSE(Compactor(&engine).Step(target, 1).ok());
  engine.writes_left = UINT64_MAX;
  while (!Compactor(&engine).Step(target, 1).value()) {
  }
  EXPECT_LT(engine.largest_bytes, size_t{2} << 20);
  const auto is_version = [](const auto& record) {
    return record.first.starts_with(static_cast<char>(Family::kData));
  };
  EXPECT_EQ(std::ranges::count_if(ReplicatedRecordsOf(&world.engine()), is_version), 1);
}

}  // namespace
}  // namespace keel::kv
