// Tests of whole nodes whose majority needs stale members, on disks that have no room for a
// snapshot beside the stale store.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "tests/support/kv/hash_keys.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

// A minority has missed many writes. Then as many others have died, and the stale ones have
// started.
class StaleMajority : public testing::TestWithParam<uint64_t> {
 protected:
  static constexpr uint64_t kSecondUs = 1'000'000;
  static constexpr uint64_t kStoreBytes = 1 << 20;
  static constexpr char kLastValue[] = "this value is the last one in every snapshot";

  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    ASSERT_TRUE(Put("early"));
    ASSERT_TRUE(cluster_.RunUntilEqual());
    leader_ = cluster_.Leader();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (&cluster_.at(i) == leader_) continue;
      (stale_.size() < cluster_.size() / 2 ? stale_ : dead_).push_back(&cluster_.at(i));
    }
    const Index missed = leader_->node().status().last.Next();
    for (SimMember* member : stale_) ASSERT_EQ(member->StopCleanly(), Status());
    leader_->node().SetLogRoom(0);
    ASSERT_TRUE(Put("zzz", kLastValue));
    while (leader_->node().status().log_base < missed + 20) {
      ASSERT_TRUE(Put("k" + std::to_string(keys_.size()), std::string(4'000, 'v')));
    }
    for (SimMember* member : dead_) member->Kill();
    for (SimMember* member : stale_) ASSERT_EQ(member->Start(), Status());
  }

  // Does what keeld does for its node: it measures the disk, and opens the node again after a drop.
  void Tend(SimMember* member) {
    if (member->IsUp() && node::WasStoreDropped(member->failure())) {
      dropped_.insert(member);
      cluster_.world().prng().OneIn(2) ? member->KillProcess() : member->Kill();
      cluster_.world().RunFor(cluster_.world().prng().Below(kSecondUs));
      EXPECT_EQ(member->Start(), Status());
    }
    if (!member->IsUp()) return;
    const node::NodeStatus status = member->node().status();
    const bool is_tight = std::ranges::count(stale_, member) > 0 && !dropped_.contains(member);
    member->node().ReportDisk({.available_bytes = is_tight ? 16 : 1'000 * kStoreBytes,
                               .reserve_bytes = 8,
                               .applied = status.applied,
                               .capacity_bytes = status.is_disk_full ? capacity_bytes_ : 0,
                               .store_bytes = kStoreBytes});
  }
  bool Await(const auto& holds, uint64_t timeout_us = 60 * kSecondUs) {
    for (const uint64_t end_us = cluster_.world().now_us() + timeout_us; !holds();) {
      if (cluster_.world().now_us() >= end_us) return false;
      for (size_t i = 0; i < cluster_.size(); ++i) Tend(&cluster_.at(i));
      cluster_.world().RunFor(10'000);
    }
    return true;
  }
  // Repeats the write until it is acknowledged.
  bool Put(const std::string& key, const std::string& value = "v") {
    const auto is_done = std::make_shared<bool>();
    const std::string put = kv::EncodeCommand({.operation = kv::PutOp{.key = key, .value = value}});
    for (int attempt = 0; attempt < 60 && !*is_done; ++attempt) {
      if (SimMember* const leader = cluster_.Leader()) {
        leader->node().Propose({.command = Payload::Of(std::string(put)),
                                .done = [is_done](const node::ProposalOutcome& outcome) {
                                  *is_done |= std::holds_alternative<node::Applied>(outcome);
                                }});
      }
      Await([&] { return *is_done; }, kSecondUs);
    }
    if (*is_done) keys_.push_back(key);
    return *is_done;
  }
  void ExpectToWaitWithoutElections() {
    ASSERT_TRUE(Await([&] { return stale_.front()->node().status().is_disk_full; }));
    const Term term = leader_->node().term();
    EXPECT_FALSE(Put("waits"));
    EXPECT_EQ(leader_->node().term(), term);
    EXPECT_TRUE(dropped_.empty());
  }
  void ExpectThatAllGetEveryWrite() {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      ASSERT_TRUE(cluster_.at(i).IsUp() || cluster_.at(i).Start().ok());
    }
    ASSERT_TRUE(Put("late"));
    ASSERT_TRUE(Await([&] { return dropped_.size() == stale_.size(); }));
    ASSERT_TRUE(cluster_.RunUntilEqual());
    for (size_t i = 0; i < cluster_.size(); ++i) {
      const auto view = cluster_.at(i).node().view();
      for (const std::string& key : keys_)
        EXPECT_TRUE(view->Get(key, view->revision())->has_value());
      EXPECT_EQ(kv::HashKeys(*view, {}).value(), kv::HashKeys(*leader_->node().view(), {}).value());
    }
  }

  SimCluster cluster_{
      {.seed = GetParam(), .members = 3 + GetParam() % 2 * 2, .level_engine = true}};
  SimMember* leader_ = nullptr;
  std::vector<SimMember*> stale_;
  std::vector<SimMember*> dead_;
  std::set<SimMember*> dropped_;
  std::vector<std::string> keys_;  // of the acknowledged writes
  uint64_t capacity_bytes_ = 2 * kStoreBytes;
};

INSTANTIATE_TEST_SUITE_P(Seeds, StaleMajority, testing::Range<uint64_t>(1, 5));

TEST_P(StaleMajority, Serves) {
  const Term term = leader_->node().term();
  ASSERT_TRUE(Put("without the dead"));
  EXPECT_EQ(dropped_.size(), stale_.size());
  // The leader lacks a majority while a member starts again, and a vote may split.
  EXPECT_LE(leader_->node().term().value(), term.value() + 2 * (1 + stale_.size()));
  ExpectThatAllGetEveryWrite();
}

TEST_P(StaleMajority, ServesDespiteCrashes) {
  for (int crash = 0; crash < 6; ++crash) {
    Prng& prng = cluster_.world().prng();
    Await([] { return false; }, prng.Below(2 * kSecondUs));
    SimMember* const member = prng.OneIn(2) ? leader_ : stale_[prng.Below(stale_.size())];
    Tend(member);
    member->Kill();
    ASSERT_EQ(member->Start(), Status());
  }
  ASSERT_TRUE(Put("without the dead"));
  ExpectThatAllGetEveryWrite();
}

TEST_P(StaleMajority, LosesNothingIfTheLeaderDiesAfterADrop) {
  ASSERT_TRUE(Await([&] { return !dropped_.empty(); }));
  leader_->Kill();
  for (SimMember* member : dead_) ASSERT_EQ(member->Start(), Status());
  ASSERT_TRUE(Put("without the leader"));
  ExpectThatAllGetEveryWrite();
}

TEST_P(StaleMajority, LosesNothingIfTheLeadersStoreIsDamagedAfterADrop) {
  ASSERT_TRUE(Await([&] { return !dropped_.empty(); }));
  leader_->KillProcess();
  ASSERT_EQ(leader_->files().FlipBit("/data/kv/store-1/CURRENT", 1), Status());
  ASSERT_EQ(leader_->Start(), Status());
  Await([] { return false; }, 5 * kSecondUs);
  EXPECT_EQ(dropped_.size(), 1U);
  ExpectThatAllGetEveryWrite();
}

TEST_P(StaleMajority, DropsNothingIfTheSnapshotCannotBeReadToItsEnd) {
  for (const auto& [path, bytes] : leader_->files().ImageNow().files) {
    const size_t at = bytes->find(kLastValue);
    if (at == std::string::npos || !path.starts_with("/data/kv/")) continue;
    ASSERT_EQ(leader_->files().FlipBit(path, 8 * at), Status());
  }
  ExpectToWaitWithoutElections();
}

TEST_P(StaleMajority, WaitsWithoutElectionsUntilTheSnapshotCanFit) {
  capacity_bytes_ = kStoreBytes / 2;
  ExpectToWaitWithoutElections();
  capacity_bytes_ = 2 * kStoreBytes;
  EXPECT_TRUE(Put("without the dead"));
}

}  // namespace
}  // namespace keel::node_test
