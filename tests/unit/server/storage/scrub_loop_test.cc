#include "server/storage/scrub_loop.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <variant>

#include "tests/support/kv/values_fixture.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/node/world.h"

namespace keel::server {
namespace {

class ScrubLoopTest : public kv::ValuesTest {
 protected:
  static constexpr uint64_t kBytesPerS = 1 << 20;

  // Runs a process with a scrubber for this long. Returns the number of its passes.
  uint64_t RunProcess(uint64_t seconds, uint64_t bytes_per_s = kBytesPerS) {
    node_test::SimExecutor executor(&world_, {});
    ScrubLoop loop(
        {.executor = &executor, .clock = &clock_, .bytes_per_s = bytes_per_s, .view = [this] {
           return store_->view();
         }});
    CountBytes(simfs::OperationKind::kRead);
    loop.Start();
    world_.RunFor(seconds * kUsPerSecond);
    return loop.passes();
  }

  ScrubLoopTest() {
    for (uint64_t key = 0; key < 100; ++key) Put(key, 100 << 10);
  }

  node_test::World world_{1};
  node_test::SimClock clock_{&world_, 0};
};

TEST_F(ScrubLoopTest, KeepsItsPaceAndRestsAfterASmallStore) {
  EXPECT_EQ(RunProcess(100, 0), 0u);
  EXPECT_EQ(counted_bytes_, 0u);
  EXPECT_EQ(RunProcess(5), 0u);
  EXPECT_GT(counted_bytes_, 3 * kBytesPerS);
  EXPECT_LT(counted_bytes_, 6 * kBytesPerS);
  EXPECT_EQ(RunProcess(5 * ScrubLoop::kPassBytesMin / kBytesPerS / 2), 3u);
}

TEST_F(ScrubLoopTest, ShortRunsAddUpToAPass) {
  int runs = 1;
  while (RunProcess(2) == 0) ASSERT_LT(++runs, 20);
  EXPECT_GT(runs, 3);
}

// The members keep their whole logs, and their values are too small for value files.
class LogScrubTest : public testing::Test {
 protected:
  static constexpr uint64_t kTimeoutUs = 60 * kUsPerSecond;
  static constexpr int kKeys = 100;

  void MakeCluster(size_t members) {
    node_test::SimCluster::Options options{.members = members, .level_engine = true};
    options.node.segment_bytes = 8 << 10;
    options.node.log_kept_bytes_min = options.node.log_kept_bytes_max = 1 << 20;
    cluster_ = std::make_unique<node_test::SimCluster>(options);
    ASSERT_TRUE(cluster_->RunUntilSettled());
    for (int i = 0; i < kKeys; ++i) Put("<" + std::to_string(i) + ">");
    ASSERT_TRUE(cluster_->RunUntilEqual());
  }
  void Put(const std::string& key) {
    bool is_applied = false;
    cluster_->Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = kv::PutOp{.key = key}})),
         .done = [&](const node::ProposalOutcome& outcome) {
           is_applied = std::holds_alternative<node::Applied>(outcome);
         }});
    ASSERT_TRUE(cluster_->world().RunUntil([&] { return is_applied; }, kTimeoutUs));
  }
  static void Flip(node_test::SimMember* member, const std::string& key) {
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      const size_t at = bytes->find(key);
      if (!path.ends_with(".wal") || at == std::string::npos) continue;
      ASSERT_EQ(member->files().FlipBit(path, 8 * at), Status::Ok());
    }
  }
  // Runs four passes, with a second between two of them. Returns the number of findings in the log.
  int Scrub(node_test::SimMember* member) {
    node::Node* const node = &member->node();
    node_test::SimExecutor executor(&cluster_->world(), {});
    int findings = 0;
    ScrubLoop loop({.executor = &executor,
                    .clock = &member->clock(),
                    .bytes_per_s = ScrubLoop::kPassBytesMin,
                    .view = [node] { return node->view(); },
                    .find_log_extent = std::bind_front(&node::Node::FindLogExtent, node),
                    .drop_damaged_log =
                        [&](Index last) {
                          ++findings;
                          node->DropDamagedLog(last);
                        }});
    loop.Start();
    EXPECT_TRUE(cluster_->world().RunUntil([&] { return loop.passes() == 4; }, kTimeoutUs));
    cluster_->world().RunFor(kUsPerSecond / 10);  // the last request of an extent is answered
    return findings;
  }

  std::unique_ptr<node_test::SimCluster> cluster_;
};

TEST_F(LogScrubTest, DamageOnAllMembersIsDroppedAndStopsNone) {
  for (const size_t members : {1U, 3U}) {
    for (const char* key : {"<3>", "<99>"}) {  // in a closed segment, and in the open one
      ASSERT_NO_FATAL_FAILURE(MakeCluster(members));
      EXPECT_EQ(Scrub(&cluster_->at(0)), 0);
      for (size_t i = 0; i < members; ++i) Flip(&cluster_->at(i), key);
      for (size_t i = 0; i < members; ++i) {
        EXPECT_GT(Scrub(&cluster_->at(i)), 0);
        EXPECT_EQ(Scrub(&cluster_->at(i)), 0);
      }
      Put("after");
      for (size_t i = 0; i < members; ++i) {
        EXPECT_EQ(cluster_->at(i).failure(), Status::Ok());
        cluster_->at(i).KillWith({.mode = simfs::LossMode::kEverything});
      }
      cluster_->StartAll();
      ASSERT_TRUE(cluster_->RunUntilEqual());
      EXPECT_EQ(cluster_->at(0).node().view()->revision(), Revision(kKeys + 2));
    }
  }
}

TEST_F(LogScrubTest, AnErrorThatProvesNoDamageDropsNothingAndHidesNoLaterDamage) {
  ASSERT_NO_FATAL_FAILURE(MakeCluster(1));
  node_test::SimMember& member = cluster_->at(0);
  int failures = 0;
  member.files().SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kRead || !operation.path.ends_with("01.wal")) {
      return {};
    }
    ++failures;
    return {.kind = simfs::Fault::Kind::kError, .status = ResourceExhausted("out of memory")};
  });
  EXPECT_EQ(Scrub(&member), 0);
  EXPECT_GT(failures, 1);
  EXPECT_EQ(member.node().status().log_base, Index());
  Flip(&member, "<99>");
  EXPECT_GT(Scrub(&member), 0);
  EXPECT_EQ(member.failure(), Status::Ok());
  member.files().SetHook(nullptr);
}

}  // namespace
}  // namespace keel::server
