// Tests how MaintenanceLoop deletes compacted versions.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/index/layout.h"
#include "server/node/apply/maintenance.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/node/world.h"

namespace keel::node {
namespace {

constexpr uint64_t kPuts = 20;
const Revision kCompacted(kPuts);

// Returns a store with `kPuts` puts of one key, compacted up to the last one, with nothing freed
// yet.
std::unique_ptr<kv::MemoryEngine> Uncompacted() {
  auto engine = std::make_unique<kv::MemoryEngine>();
  auto store = kv::Store::Open({.engine = engine.get()});
  EXPECT_TRUE(store.ok()) << store.status();
  uint64_t index = 0;
  const auto apply = [&](kv::Operation operation) {
    const std::string payload = kv::EncodeCommand({.operation = std::move(operation)});
    const kv::LogEntry entry{.index = Index(++index), .term = Term(1), .payload = payload};
    std::vector<kv::Outcome> outcomes;
    EXPECT_TRUE((*store)->Apply(std::span(&entry, 1), &outcomes).ok());
  };
  for (uint64_t i = 0; i < kPuts; ++i) apply(kv::PutOp{.key = "a", .value = "v"});
  apply(kv::CompactOp{kCompacted});
  return engine;
}

// Counts the records of changes. Two are left when everything compacted has been freed.
size_t RecordsIn(kv::Engine* engine) {
  const std::string family = kv::layout::Prefix(kv::Family::kRevisions);
  const auto iterator = engine->Iterate({});
  size_t records = 0;
  for (iterator->Seek(family); iterator->Valid() && iterator->key().starts_with(family);
       iterator->Next()) {
    ++records;
  }
  return records;
}

class CompactionJobTest : public testing::Test {
 protected:
  std::unique_ptr<StateMachine> OpenMachine() {
    auto engine = Uncompacted();
    engine_ = engine.get();
    return StateMachine::Open({.self = NodeId(1)}, std::move(engine)).value();
  }

  node_test::World world_{1};
  node_test::SimExecutor node_{&world_, {}};
  node_test::SimExecutor pool_{&world_, {}};
  kv::Engine* engine_ = nullptr;  // owned by machine_
  std::unique_ptr<StateMachine> machine_ = OpenMachine();
  MaintenanceLoop loop_{
      {.roles = {.node = &node_, .apply = &pool_, .pool = &pool_},
       .machine = machine_.get(),
       .on_failed = [](const Status& failure) { ADD_FAILURE() << failure.ToString(); }}};
};

TEST_F(CompactionJobTest, FreesCompactedRecordsAndThenCallsTheWaiters) {
  ASSERT_EQ(RecordsIn(engine_), kPuts);
  std::optional<Status> result;
  loop_.AwaitCompaction([&](const Status& status) { result = status; });
  world_.RunFor(1'000'000);
  EXPECT_EQ(RecordsIn(engine_), 2u);
  ASSERT_TRUE(result.has_value());
  EXPECT_TRUE(result->ok()) << *result;
}

TEST_F(CompactionJobTest, RunsInOneLoopWithThoroughCleanup) {
  std::vector<Status> results;
  loop_.FreeSpace([&](const Status& status) { results.push_back(status); });
  loop_.AwaitCompaction([&](const Status& status) { results.push_back(status); });
  world_.RunFor(1'000'000);
  EXPECT_EQ(results, std::vector<Status>(2));
  EXPECT_EQ(RecordsIn(engine_), 2u);
  EXPECT_FALSE(world_.RunOne()) << "the loop must end when it has no job";
}

// A view holds a snapshot of the engine, which would keep the old data on disk while nobody writes.
TEST_F(CompactionJobTest, TheViewDoesNotKeepFreedRecords) {
  loop_.Advance();
  world_.RunFor(1'000'000);
  size_t records = 0;
  const auto iterator = engine_->Iterate({});
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++records;
  EXPECT_EQ(static_cast<kv::MemoryEngine*>(engine_)->version_count(), records);
}

// A snapshot replaces the state after the last step of a compaction, before the node has learned
// that the step has ended.
TEST_F(CompactionJobTest, CompactsAStateThatIsInstalledDuringAStep) {
  std::optional<Status> result;
  loop_.AwaitCompaction([&](const Status& status) {
    result = status;
    EXPECT_EQ(RecordsIn(engine_), 2u) << "the callback ran before the records were freed";
  });
  node_.SetStalled(true);
  world_.RunFor(1'000'000);
  ASSERT_EQ(RecordsIn(engine_), 2u);
  auto other = Uncompacted();
  engine_ = other.get();
  ASSERT_TRUE(machine_->Install(std::move(other)).ok());
  loop_.OnStateReplaced();
  ASSERT_EQ(RecordsIn(engine_), kPuts);
  node_.SetStalled(false);
  world_.RunFor(1'000'000);
  loop_.Advance();
  world_.RunFor(1'000'000);
  EXPECT_EQ(RecordsIn(engine_), 2u);
  ASSERT_TRUE(result.has_value());
  EXPECT_TRUE(result->ok()) << *result;
}

}  // namespace
}  // namespace keel::node
