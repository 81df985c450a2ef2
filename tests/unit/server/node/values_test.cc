// Tests of whole nodes whose values stay in the segments of their logs.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/engine/level_purge.h"
#include "kv/snapshot/snapshot_reader.h"
#include "tests/support/kv/hash_keys.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

class NodeValuesTest : public testing::Test {
 protected:
  static constexpr uint64_t kTimeoutUs = 60'000'000;

  NodeValuesTest() : cluster_({.seed = 3, .level_engine = true}) {
    EXPECT_TRUE(cluster_.RunUntilSettled());
  }

  static std::string ValueOf(int number) {
    return "<" + std::to_string(number) + ">" +
           std::string(1'000, static_cast<char>('a' + number % 26));
  }
  std::optional<kv::Outcome> Apply(kv::Operation operation) {
    std::optional<node::ProposalOutcome> outcome;
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = std::move(operation)})),
         .done = [&](node::ProposalOutcome ended) { outcome = std::move(ended); }});
    EXPECT_TRUE(cluster_.world().RunUntil([&] { return outcome.has_value(); }, kTimeoutUs));
    const auto* applied = std::get_if<node::Applied>(&*outcome);
    return applied == nullptr ? std::nullopt : std::optional(applied->outcome);
  }
  void Put(int first, int count, int keys) {
    for (int i = first; i < first + count; ++i) {
      ASSERT_TRUE(Apply(kv::PutOp{.key = "k" + std::to_string(i % keys), .value = ValueOf(i)}));
    }
  }
  static void Damage(SimMember* member, int number) {
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      const size_t at = bytes->find(ValueOf(number));
      if (!path.ends_with(".values") || at == std::string::npos) continue;
      ASSERT_TRUE(member->files().FlipBit(path, 8 * (at + 500)).ok());
      return;
    }
    FAIL() << "no value file has the value";
  }
  SimMember& Follower() { return cluster_.at(cluster_.Leader() == &cluster_.at(0) ? 1 : 0); }
  static Result<kv::KeysHash> HashOf(SimMember& member) {
    return kv::HashKeys(*member.node().view(), {});
  }
  void ExpectEqualKeys() {
    ASSERT_TRUE(cluster_.RunUntilEqual());
    for (size_t i = 0; i < cluster_.size(); ++i) {
      const auto hash = HashOf(cluster_.at(i));
      ASSERT_TRUE(hash.ok()) << hash.status();
      EXPECT_EQ(*hash, HashOf(*cluster_.Leader()).value());
    }
  }

  SimCluster cluster_;
};

TEST_F(NodeValuesTest, AReadOfAnIdleMemberDoesNotPassTheRecordsOfItsLastSync) {
  constexpr int kSmallKeys = 60;  // a larger write would sync the store at once
  // The restart makes an SSTable. Without one, LevelDB passes records without comparing them.
  SimMember& member = Follower();
  ASSERT_TRUE(Apply(kv::PutOp{.key = "z", .value = "v"}));
  ASSERT_TRUE(cluster_.RunUntilEqual());
  ASSERT_TRUE(member.StopCleanly().ok());
  ASSERT_TRUE(member.Start().ok());
  ASSERT_TRUE(cluster_.RunUntilEqual());
  cluster_.world().RunFor(400'000);  // the first idle moment renews the view in any case
  kv::TxnOp txn;
  for (int i = 0; i < kSmallKeys; ++i) {
    txn.success.emplace_back(kv::PutOp{.key = "k" + std::to_string(i), .value = "v"});
  }
  ASSERT_TRUE(Apply(txn));
  cluster_.world().RunFor(400'000);
  const auto cost_of_read = [&] {
    const uint64_t before = kv::CountingComparator::count();
    EXPECT_EQ(member.node().view()->Range({.keys = kv::PrefixRange("k0")}).value().count, 1);
    return kv::CountingComparator::count() - before;
  };
  const uint64_t while_idle = cost_of_read();
  ASSERT_TRUE(Apply(kv::PutOp{.key = "z", .value = "v"}));  // each write makes a new view
  ASSERT_TRUE(cluster_.RunUntilEqual());
  EXPECT_LT(while_idle, cost_of_read() + kSmallKeys / 2);
}

TEST_F(NodeValuesTest, ValuesOutliveTheLogAndAreWrittenOnce) {
  SimMember& member = Follower();
  uint64_t copied_bytes = 0;
  member.files().SetHook([&](const simfs::Operation& operation) {
    const bool copies =
        operation.kind == simfs::OperationKind::kWrite && operation.path.ends_with(".values");
    if (copies) copied_bytes += operation.size_bytes;
    return simfs::Fault();
  });
  Put(0, 1'000, 1'000);
  ASSERT_TRUE(cluster_.world().RunUntil(
      [&] { return member.node().status().log_base > Index(800); }, kTimeoutUs));
  member.files().SetHook(nullptr);
  EXPECT_EQ(copied_bytes, 0u);
  ExpectEqualKeys();
  member.Kill();
  ASSERT_TRUE(member.Start().ok());
  ExpectEqualKeys();
}

TEST_F(NodeValuesTest, CompactedValuesLeaveTheDiskByThemselves) {
  Put(0, 1'000, 10);
  SimMember& member = Follower();
  EXPECT_GT(member.node().StateBytes(), 900'000u);
  ASSERT_TRUE(Apply(kv::CompactOp{Revision(1'001)}));
  EXPECT_TRUE(
      cluster_.world().RunUntil([&] { return member.node().StateBytes() < 400'000; }, kTimeoutUs));
  ExpectEqualKeys();
}

TEST_F(NodeValuesTest, AReadOfADamagedValueStartsItsRepair) {
  Put(0, 100, 100);
  ASSERT_TRUE(cluster_.RunUntilEqual());
  SimMember& member = Follower();
  Damage(&member, 7);
  EXPECT_EQ(HashOf(member).status().code(), Code::kDataLoss);
  const auto is_repaired = [&] { return member.node().view()->Get("k7", Revision(101)).ok(); };
  EXPECT_TRUE(cluster_.world().RunUntil(is_repaired, kTimeoutUs));
  ExpectEqualKeys();
}

TEST_F(NodeValuesTest, OneReadRepairsAllDamageInTheNewestSegment) {
  Put(0, 10, 10);
  ASSERT_TRUE(cluster_.RunUntilEqual());
  SimMember& member = Follower();
  for (int i = 0; i < 10; ++i) Damage(&member, i);
  const kv::ValueFiles* const values = member.node().view()->engine()->values();
  EXPECT_FALSE(member.node().view()->Get("k9", Revision(11)).ok());
  EXPECT_EQ(values->FindDamagedFiles().count, 1u);
  EXPECT_TRUE(
      cluster_.world().RunUntil([&] { return values->FindDamagedFiles().count == 0; }, kTimeoutUs));
  ExpectEqualKeys();
}

TEST_F(NodeValuesTest, ACommandThatNeedsADamagedValueWaitsForItsRepair) {
  Put(0, 100, 100);
  Damage(cluster_.Leader(), 7);
  const auto outcome = Apply(kv::PutOp{.key = "k7", .value = "new", .prev_kv = true});
  ASSERT_TRUE(outcome.has_value());
  EXPECT_EQ(std::get<kv::PutResult>(outcome->answer).previous->value, ValueOf(7));
  ExpectEqualKeys();
}

TEST_F(NodeValuesTest, ALeaderThatWaitsForARepairDoesNotDenyANewLease) {
  Put(0, 10, 10);
  ASSERT_TRUE(cluster_.RunUntilEqual());
  Damage(cluster_.Leader(), 7);
  node::Node& follower = Follower().node();
  const auto propose = [&](kv::Operation operation, node::ProposalDone done) {
    follower.Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = std::move(operation)})),
         .done = std::move(done)});
  };
  std::optional<node::LeaseQueryResult> renewal;
  propose(kv::PutOp{.key = "k7", .prev_kv = true}, [](const node::ProposalOutcome&) {});
  propose(kv::LeaseGrantOp{.id = kv::LeaseId(1), .ttl_s = 60}, [&](const node::ProposalOutcome&) {
    follower.RenewLease(kv::LeaseId(1), [&](node::LeaseQueryResult result) { renewal = result; });
  });
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return renewal.has_value(); }, kTimeoutUs));
  EXPECT_TRUE(renewal->found || !renewal->led);
}

TEST_F(NodeValuesTest, AMemberGetsANewStoreIfNoPeerHasAValueThatItNeeds) {
  Put(0, 10, 10);
  ASSERT_TRUE(cluster_.RunUntilEqual());
  SimMember& member = Follower();
  Damage(&member, 7);
  member.SetApplyStalled(true);
  ASSERT_TRUE(Apply(kv::PutOp{.key = "k7", .value = "new", .prev_kv = true}));
  ASSERT_TRUE(Apply(kv::CompactOp{Revision(12)}));
  (void)cluster_.world().RunUntil([] { return false; }, 1'000'000);
  member.SetApplyStalled(false);
  ExpectEqualKeys();
  EXPECT_EQ(member.failure(), Status());
  EXPECT_TRUE(member.files().Exists("/data/kv/store-2").value());
}

TEST_F(NodeValuesTest, AStateThatASnapshotHasReplacedIsDeleted) {
  Put(0, 10, 10);
  SimMember& member = Follower();
  member.Kill();
  Put(10, 1'000, 100);
  ASSERT_TRUE(cluster_.world().RunUntil(
      [&] { return cluster_.Leader()->node().status().log_base > Index(100); }, kTimeoutUs));
  ASSERT_TRUE(member.Start().ok());
  ExpectEqualKeys();
  const std::vector<std::string> expected{"ACTIVE", "store-2"};
  EXPECT_TRUE(cluster_.world().RunUntil(
      [&] { return member.files().List("/data/kv").value() == expected; }, kTimeoutUs));
}

TEST_F(NodeValuesTest, ASnapshotThatIsAbandonedOrInvalidIsDeleted) {
  Put(0, 100, 100);
  SimMember& member = Follower();
  member.SetApplyStalled(true);
  Put(100, 1, 100);
  kv::SnapshotReader reader(cluster_.Leader()->node().view(), {.chunk_bytes = 4'000});
  const std::vector<std::string> chunks{reader.Next().value(), reader.Next().value()};
  const auto has_incoming = [&] { return member.files().Exists("/data/kv/store-2").value(); };
  const auto send = [&](uint64_t transfer, uint64_t number, const std::string& bytes) {
    member.node().OnPeerMessage(cluster_.Leader()->id(),
                                node::SnapshotChunk{.transfer = transfer,
                                                    .last = {Index(1'000), Term(1)},
                                                    .number = number,
                                                    .bytes = Payload::Of(bytes)});
    cluster_.world().RunFor(50'000);
  };
  for (const uint64_t number : {0, 1}) send(7, number, chunks[number]);
  ASSERT_TRUE(has_incoming());
  send(7, 2, "no chunk");
  EXPECT_FALSE(has_incoming());
  for (const uint64_t number : {0, 1}) send(8, number, chunks[number]);
  ASSERT_TRUE(has_incoming());
  EXPECT_TRUE(cluster_.world().RunUntil([&] { return !has_incoming(); }, kTimeoutUs));
  member.SetApplyStalled(false);
  ExpectEqualKeys();
}

}  // namespace
}  // namespace keel::node_test
