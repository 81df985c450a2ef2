// Tests how a member receives a snapshot, and what may replace it before it is installed.
#include "server/node/snapshots/snapshot_receiver.h"

#include <gtest/gtest.h>

#include "kv/snapshot/snapshot_reader.h"
#include "kv/store/store.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/node/sim_engine_storage.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

constexpr NodeId kLeader{1};
constexpr NodeId kNextLeader{2};

// Returns all chunks of a small state at `index`.
std::vector<std::string> ChunksOfState(Index index) {
  kv::MemoryEngine engine;
  auto store = kv::Store::Open({.engine = &engine});
  EXPECT_TRUE(store.ok());
  for (Index i{1}; i <= index; i = i.Next()) {
    const kv::LogEntry entry{.kind = kv::LogEntry::Kind::kNothing, .index = i, .term = Term(1)};
    std::vector<kv::Outcome> outcomes;
    EXPECT_TRUE((*store)->Apply({&entry, 1}, &outcomes).ok());
  }
  kv::SnapshotReader reader((*store)->view(), {.chunk_bytes = 64});
  std::vector<std::string> chunks;
  for (auto chunk = reader.Next(); chunk.ok() && !chunk->empty(); chunk = reader.Next()) {
    chunks.push_back(*chunk);
  }
  return chunks;
}

class SnapshotReceiverTest : public testing::Test {
 protected:
  void Give(NodeId from, uint64_t transfer, Index at, uint64_t number, const std::string& bytes) {
    receiver_.OnChunk(from,
                      {.transfer = transfer,
                       .last = {at, Term(1)},
                       .number = number,
                       .bytes = Payload::Of(bytes)},
                      Index());
    world_.RunFor(10'000);
  }
  void GiveAll(NodeId from, uint64_t transfer, Index at) {
    const std::vector<std::string> chunks = ChunksOfState(at);
    for (size_t i = 0; i < chunks.size(); ++i) Give(from, transfer, at, i, chunks[i]);
  }

  World world_{1};
  SimExecutor role_{&world_, {}};
  SimEngineStorage states_{{}};
  node::SnapshotReceiver receiver_{{.roles = {.node = &role_, .transfer = &role_},
                                    .states = &states_,
                                    .answer = [](NodeId, const node::SnapshotAck&) {}}};
};

TEST_F(SnapshotReceiverTest, ANewSnapshotReplacesAnUnusedOne) {
  GiveAll(kLeader, 7, Index(3));
  ASSERT_TRUE(receiver_.Has({Index(3), Term(1)}));
  Give(kNextLeader, 8, Index(5), 0, ChunksOfState(Index(5))[0]);
  EXPECT_FALSE(receiver_.Has({Index(3), Term(1)}));
}

// Found by keel-sim-node, seeds 10 and 23: before a member installs a snapshot it saves its vote.
// Meanwhile a snapshot from the next leader replaced the one that was to be installed.
TEST_F(SnapshotReceiverTest, ASnapshotThatIsToBeInstalledIsNotReplaced) {
  GiveAll(kLeader, 7, Index(3));
  receiver_.Hold();
  Give(kNextLeader, 8, Index(5), 0, ChunksOfState(Index(5))[0]);
  ASSERT_TRUE(receiver_.Has({Index(3), Term(1)}));
  bool is_installed = false;
  receiver_.Finish(
      [&](const Result<std::unique_ptr<kv::Engine>>& engine) { is_installed = engine.ok(); });
  world_.RunFor(10'000);
  EXPECT_TRUE(is_installed);
  // After the installation, the next snapshot is accepted.
  GiveAll(kNextLeader, 8, Index(5));
  EXPECT_TRUE(receiver_.Has({Index(5), Term(1)}));
}

TEST_F(SnapshotReceiverTest, ASnapshotThatTheCoreDeclinedMayBeReplaced) {
  GiveAll(kLeader, 7, Index(3));
  receiver_.Hold();
  receiver_.Release();
  GiveAll(kNextLeader, 8, Index(5));
  EXPECT_TRUE(receiver_.Has({Index(5), Term(1)}));
}

TEST_F(SnapshotReceiverTest, ASilentSenderIsAwaitedUntilTheClusterHasMovedOn) {
  const auto survives = [this](uint64_t silent_ms, NodeId leader, Index applied) {
    GiveAll(kLeader, world_.now_us(), Index(3));
    for (const uint64_t now_ms : {uint64_t{0}, silent_ms}) {
      receiver_.RunPeriodicTasks({.now_ms = now_ms, .leader = leader, .applied = applied});
    }
    return receiver_.Has({Index(3), Term(1)});
  };
  EXPECT_TRUE(survives(600'000, kLeader, Index(2)));
  EXPECT_TRUE(survives(600'000, NodeId(), Index(2)));
  EXPECT_FALSE(survives(3'600'000, NodeId(), Index(2)));
  EXPECT_TRUE(survives(1'000, kNextLeader, Index(2)));
  EXPECT_FALSE(survives(10'000, kNextLeader, Index(2)));
  EXPECT_FALSE(survives(10'000, kLeader, Index(3)));
}

TEST_F(SnapshotReceiverTest, ASnapshotThatIsToBeInstalledIsNeverAbandoned) {
  GiveAll(kLeader, 7, Index(3));
  receiver_.Hold();
  for (const uint64_t now_ms : {0, 9'000'000}) receiver_.RunPeriodicTasks({.now_ms = now_ms});
  EXPECT_TRUE(receiver_.Has({Index(3), Term(1)}));
}

}  // namespace
}  // namespace keel::node_test
