// Sends a snapshot from a leader to a follower whose disk or connection fails for a while.
#include "server/node/snapshots/snapshot_sender.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/command/command.h"
#include "kv/store/store.h"
#include "server/node/snapshots/snapshot_receiver.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/node/sim_engine_storage.h"
#include "tests/support/node/world.h"

namespace keel::node_test {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kMinuteUs = 60 * kSecondUs;
constexpr raft::Position kLast{Index(50), Term(1)};
constexpr uint64_t kInFlightMax = 4;

class SnapshotSenderTest : public testing::Test {
 protected:
  SnapshotSenderTest() {
    auto opened = kv::Store::Open({.engine = &engine_});
    EXPECT_TRUE(opened.ok());
    store_ = std::move(*opened);
    for (Index i{1}; i <= kLast.index; i = i.Next()) {
      const std::string put = kv::EncodeCommand(
          {.operation = kv::PutOp{.key = "key" + std::to_string(i.value()), .value = "value"}});
      const kv::LogEntry entry{.index = i, .term = Term(1), .payload = put};
      std::vector<kv::Outcome> outcomes;
      EXPECT_TRUE(store_->Apply({&entry, 1}, &outcomes).ok());
    }
    kv::SnapshotReader reader(store_->view(), {.chunk_bytes = kChunkBytes});
    for (auto chunk = reader.Next(); chunk.ok() && !chunk->empty(); chunk = reader.Next()) {
      ++chunk_count_;
    }
    EXPECT_GT(chunk_count_, 3 * kInFlightMax);
  }

  void Begin() { sender_.Begin(NodeId(2), {.last = kLast}, store_->view()); }
  // The leader's periodic tasks run meanwhile.
  void RunFor(uint64_t duration_us) {
    for (uint64_t passed_us = 0; passed_us < duration_us; passed_us += kSecondUs / 10) {
      world_.RunFor(kSecondUs / 10);
      sender_.RunPeriodicTasks();
    }
  }
  void RunUntilSent(uint64_t chunks) {
    ASSERT_TRUE(world_.RunUntil([&] { return chunks_sent_ >= chunks; }, kMinuteUs));
  }

  static constexpr size_t kChunkBytes = 64;
  World world_{1};
  SimExecutor role_{&world_, {}};
  SimExecutor follower_disk_{&world_, {}};
  SimClock clock_{&world_, 0};
  kv::MemoryEngine engine_;
  std::unique_ptr<kv::Store> store_;
  uint64_t chunk_count_ = 0;

  bool is_connected_ = true;
  uint64_t chunks_sent_ = 0;
  uint64_t progress_reports_ = 0;
  bool has_arrived_ = false;
  bool has_failed_ = false;

  SimEngineStorage states_{{}};
  node::SnapshotReceiver receiver_{{.roles = {.node = &role_, .transfer = &follower_disk_},
                                    .states = &states_,
                                    .answer = [this](NodeId, const node::SnapshotAck& ack) {
                                      role_.PostAfter(1'000, [this, ack] {
                                        if (is_connected_) sender_.OnAck(NodeId(2), ack);
                                      });
                                    }}};
  node::SnapshotSender sender_{
      {.roles = {.node = &role_, .transfer = &role_},
       .clock = &clock_,
       .chunk_bytes = kChunkBytes,
       .chunks_in_flight_max = kInFlightMax,
       .send =
           [this](NodeId, const node::SnapshotChunk& chunk) {
             if (!chunk.bytes.empty()) ++chunks_sent_;
             role_.PostAfter(1'000, [this, chunk] {
               if (is_connected_) receiver_.OnChunk(NodeId(1), chunk, Index());
             });
           },
       .on_progress = [this](NodeId, Index) { ++progress_reports_; },
       .on_arrived = [this](NodeId, const raft::SnapshotMeta&) { has_arrived_ = true; },
       .on_failed = [this](const raft::SnapshotFailed&) { has_failed_ = true; }}};
};

TEST_F(SnapshotSenderTest, TheTimeForReadingDoesNotLowerTheRate) {
  constexpr uint64_t kByteUs = 1'000;
  constexpr uint64_t kReadUs = 10'000;
  SimExecutor leader_disk(&world_, {.least_us = kReadUs, .most_us = kReadUs});
  uint64_t due_us = world_.now_us() + kReadUs;
  const auto send = [&](NodeId, const node::SnapshotChunk& chunk) {
    EXPECT_EQ(world_.now_us(), due_us) << "chunk " << chunk.number;
    due_us += chunk.bytes.size() * kByteUs;
    ++chunks_sent_;
  };
  node::SnapshotSender sender({.roles = {.node = &role_, .transfer = &leader_disk},
                               .clock = &clock_,
                               .chunk_bytes = kChunkBytes,
                               .chunks_in_flight_max = chunk_count_,
                               .bytes_per_s = kSecondUs / kByteUs,
                               .send = send,
                               .on_progress = [](NodeId, Index) {}});
  sender.Begin(NodeId(2), {.last = kLast}, store_->view());
  RunUntilSent(chunk_count_);
}

TEST_F(SnapshotSenderTest, ChunksThatWaitForAFrozenDiskAreNotSentAgain) {
  Begin();
  RunUntilSent(kInFlightMax);
  follower_disk_.SetStalled(true);
  RunFor(20 * kSecondUs);
  EXPECT_LT(chunks_sent_, chunk_count_);
  follower_disk_.SetStalled(false);
  RunFor(kSecondUs);
  EXPECT_TRUE(has_arrived_);
  EXPECT_EQ(chunks_sent_, chunk_count_);
}

TEST_F(SnapshotSenderTest, ChunksThatTheReceiverDropsAreSentAgainLessAndLessOften) {
  // The receiver is still busy with an earlier snapshot.
  receiver_.Hold();
  Begin();
  RunFor(kMinuteUs);
  const uint64_t chunks_sent_before = chunks_sent_;
  EXPECT_GT(chunks_sent_before, kInFlightMax);
  RunFor(kMinuteUs);
  EXPECT_LE(chunks_sent_ - chunks_sent_before, 2 * kInFlightMax);
  receiver_.Release();
  RunFor(2 * kMinuteUs);
  EXPECT_TRUE(has_arrived_);
}

TEST_F(SnapshotSenderTest, ATransferGoesOnWhenTheConnectionIsBackAfterMinutes) {
  Begin();
  RunUntilSent(2 * kInFlightMax);
  is_connected_ = false;
  RunFor(4 * kMinuteUs);
  is_connected_ = true;
  RunFor(5 * kSecondUs);
  EXPECT_FALSE(has_failed_);
  EXPECT_TRUE(has_arrived_);
  EXPECT_LE(chunks_sent_, chunk_count_ + kInFlightMax) << "only what was lost is sent again";
}

TEST_F(SnapshotSenderTest, OnlyAStalledTransferIsGivenUpForTheRoomThatItTakes) {
  Begin();
  RunUntilSent(kInFlightMax);
  is_connected_ = false;
  sender_.FreeStalled();
  EXPECT_FALSE(has_failed_) << "it has just made progress";
  RunFor(kMinuteUs);
  sender_.FreeStalled();
  EXPECT_TRUE(has_failed_);
}

TEST_F(SnapshotSenderTest, ATransferIsGivenUpOnceTheLogCannotContinueIt) {
  Begin();
  RunUntilSent(kInFlightMax);
  sender_.OnLogCompacted(kLast.index);
  EXPECT_FALSE(has_failed_);
  sender_.OnLogCompacted(kLast.index.Next());
  EXPECT_TRUE(has_failed_);
}

TEST_F(SnapshotSenderTest, AReceiverThatBeginsAgainAndAgainMakesNoProgress) {
  is_connected_ = false;
  Begin();
  for (int start = 0; start < 12; ++start) {
    for (uint64_t count = 0; count <= kInFlightMax; ++count) {
      sender_.OnAck(NodeId(2), {.transfer = 1, .chunk_count = count});
    }
    RunFor(5 * kSecondUs);
  }
  EXPECT_EQ(progress_reports_, 1 + kInFlightMax);
  sender_.FreeStalled();
  EXPECT_TRUE(has_failed_);
}

TEST_F(SnapshotSenderTest, ASnapshotIsVerifiedWithoutBeingSentAndThenGoesOn) {
  is_connected_ = false;
  Begin();
  RunUntilSent(kInFlightMax);
  sender_.VerifyFor(NodeId(2));
  EXPECT_EQ(sender_.verified(), NodeId());
  RunFor(5 * kSecondUs);
  EXPECT_EQ(sender_.verified(), NodeId(2));
  EXPECT_EQ(chunks_sent_, kInFlightMax);
  is_connected_ = true;
  RunFor(5 * kSecondUs);
  EXPECT_TRUE(has_arrived_ && !has_failed_);
  EXPECT_EQ(sender_.verified(), NodeId());
}

}  // namespace
}  // namespace keel::node_test
