#include "server/node/apply/maintenance.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/engine/level_engine.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node {
namespace {

constexpr int kManyKeys = 40'000;

std::string KeyNumber(int number) { return "/registry/pods/" + std::to_string(number); }

void Apply(kv::Store* store, const kv::Command& command) {
  const std::string payload = kv::EncodeCommand(command);
  const kv::LogEntry entry{
      .index = store->state().applied.Next(), .term = Term(1), .payload = payload};
  std::vector<kv::Outcome> outcomes;
  EXPECT_EQ(store->Apply({&entry, 1}, &outcomes), Status::Ok());
}

std::unique_ptr<kv::Engine> EngineWithManyKeys() {
  auto engine = std::make_unique<kv::MemoryEngine>();
  const auto store = kv::Store::Open({.engine = engine.get()}).value();
  for (int first = 0; first < kManyKeys; first += 100) {
    kv::TxnOp txn;
    for (int i = first; i < first + 100; ++i) txn.success.emplace_back(kv::PutOp{KeyNumber(i)});
    Apply(store.get(), {.operation = std::move(txn)});
  }
  return engine;
}

TEST(MaintenanceLoop, FillsTheKeyCacheOnlyAfterManyMisses) {
  const auto machine = StateMachine::Open({.self = NodeId(1)}, EngineWithManyKeys()).value();
  node_test::World world(1);
  node_test::SimExecutor role(&world, {});
  MaintenanceLoop loop({.roles = {.node = &role, .apply = &role, .pool = &role},
                        .machine = machine.get(),
                        .on_failed = [](const Status& failure) { ADD_FAILURE() << failure; }});
  // Lets the loop work, reads the keys, and returns how many of them were not cached.
  const auto misses_of = [&](int first, int end) {
    loop.Advance();
    world.RunFor(1'000'000);
    const uint64_t before = machine->store().key_cache().misses();
    const auto view = machine->view();
    for (int i = first; i < end; ++i) {
      EXPECT_EQ(view->Get(KeyNumber(i), view->revision()).value()->key, KeyNumber(i));
    }
    return machine->store().key_cache().misses() - before;
  };
  EXPECT_EQ(misses_of(0, 10'000), 10'000u);
  EXPECT_EQ(misses_of(10'000, 25'000), 15'000u);
  EXPECT_LT(misses_of(0, kManyKeys), 100u);
}

// The deletions are too few to start a sync, and no write follows that would renew the view.
TEST(MaintenanceLoop, TheStoresOwnViewKeepsNothingFromADefragmentation) {
  simfs::SimulatedFileSystem disk;
  auto engine =
      kv::LevelEngine::Open({.files = &disk, .directory = "/kv", .compress = false}).value();
  {
    const auto store = kv::Store::Open({.engine = engine.get()}).value();
    kv::TxnOp txn;
    for (int i = 0; i < 50; ++i)
      txn.success.emplace_back(kv::PutOp{KeyNumber(i) + std::string(4'000, 'k')});
    Apply(store.get(), {.operation = std::move(txn)});
    Apply(store.get(), {.operation = kv::DeleteRangeOp{.keys = {"/", "0"}}});
    Apply(store.get(), {.operation = kv::PutOp{"short"}});
    Apply(store.get(), {.operation = kv::CompactOp{store->state().revision}});
    ASSERT_EQ(engine->Sync(), Status::Ok());
  }
  const auto machine = StateMachine::Open({.self = NodeId(1)}, std::move(engine)).value();
  node_test::World world(1);
  node_test::SimExecutor role(&world, {});
  MaintenanceLoop loop({.roles = {.node = &role, .apply = &role, .pool = &role},
                        .machine = machine.get(),
                        .on_failed = [](const Status& failure) { ADD_FAILURE() << failure; }});
  std::optional<Status> freed;
  loop.AwaitCompaction([&](const Status& /*compacted*/) {
    loop.FreeSpace([&](const Status& status) { freed = status; });
  });
  ASSERT_TRUE(world.RunUntil([&] { return freed.has_value(); }, 1'000'000));
  ASSERT_EQ(*freed, Status::Ok());
  std::string from;
  ASSERT_EQ(machine->Defragment(&from), Status::Ok());
  ASSERT_EQ(from, "");
  EXPECT_LT(machine->SizeBytes(), 50'000u);
}

TEST(MaintenanceLoop, EmptiesTheWriteBufferWhenTheWritesPause) {
  node_test::SimCluster cluster({.members = 1, .level_engine = true});
  ASSERT_TRUE(cluster.RunUntilSettled());
  const auto bytes_in = [&](const std::string& ending) {
    size_t size_bytes = 0;
    for (const auto& [path, bytes] : cluster.at(0).files().ImageNow().files) {
      if (path.ends_with(ending)) size_bytes += bytes->size();
    }
    return size_bytes;
  };
  for (int i = 0; i < 100; ++i) {
    cluster.at(0).node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = kv::PutOp{KeyNumber(i)}})),
         .done = [](const ProposalOutcome&) {}});
    cluster.world().RunFor(10'000);
  }
  EXPECT_EQ(bytes_in(".ldb"), 0u);
  cluster.world().RunFor(6'000'000);
  EXPECT_GT(bytes_in(".ldb"), 0u);
  EXPECT_LT(bytes_in(".log"), 1'000u);
}

}  // namespace
}  // namespace keel::node
