// Lets each kind of operation on each kind of file of a member fail in turn. The member must go on
// by itself, or stop with that error and start again; and it must keep every acknowledged write.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cctype>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

class FailingDiskTest : public testing::TestWithParam<Code> {
 protected:
  static constexpr char kMessage[] = "the test has failed this operation";
  static constexpr uint64_t kTimeoutUs = 20'000'000;
  // Later operations of the same kind on the same kind of file mostly come from the same code.
  static constexpr int kRepeatsMax = 4;

  void MakeCluster(size_t members) {
    SimCluster::Options options{.members = members, .level_engine = true};
    options.node.segment_bytes = 16 << 10;
    options.node.raft.cache_bytes_max = 4 << 10;
    options.node.log_kept_bytes_max = 12 << 10;
    cluster_ = std::make_unique<SimCluster>(options);
    acknowledged_.clear();
    ASSERT_TRUE(cluster_->RunUntilSettled());
  }

  // Repeats the story until it has no operation left that has never failed.
  void Sweep(size_t faults_min, const std::function<void()>& story) {
    do {
      fault_.clear();
      story();
      ASSERT_FALSE(HasFailure()) << "the fault was: " << fault_;
    } while (!fault_.empty());
    EXPECT_GE(tried_.size(), faults_min);
  }
  // From now on, the first operation of the member that has never failed before does so.
  void Arm(SimMember* member, const std::string& phase = "") {
    member->files().SetHook([this, phase, counts = std::make_shared<std::map<std::string, int>>()](
                                const simfs::Operation& operation) -> simfs::Fault {
      if (!fault_.empty()) return {};
      std::string name = phase + " " + simfs::OperationName(operation.kind) + " " + operation.path;
      std::erase_if(name, [](unsigned char letter) { return std::isdigit(letter) != 0; });
      const int count = ++(*counts)[name];
      name += ", number " + std::to_string(count);
      if (count > kRepeatsMax || !tried_.insert(name).second) return {};
      fault_ = name;
      return {.kind = simfs::Fault::Kind::kError, .status = {GetParam(), kMessage}};
    });
  }
  // Returns whether the member may go on.
  static bool IsOkOrTheFault(const Status& status) {
    if (!status.ok()) {
      EXPECT_THAT(status.ToString(), testing::HasSubstr(kMessage));
    }
    return status.ok();
  }
  // Returns false if the member stops instead.
  bool Await(SimMember* member, const std::function<bool()>& is_done) {
    const bool has_ended = cluster_->world().RunUntil(
        [&] { return !member->failure().ok() || is_done(); }, kTimeoutUs);
    EXPECT_TRUE(has_ended) << "the member is stuck";
    return has_ended && IsOkOrTheFault(member->failure());
  }
  bool Start(SimMember* member) {
    return IsOkOrTheFault(member->Start()) && Await(member, [&] { return IsUpToDate(member); });
  }
  bool IsUpToDate(SimMember* member) {
    return cluster_->HasSettled() && !member->node().is_installing() &&
           member->node().view()->applied() == cluster_->Leader()->node().core().log().last().index;
  }

  bool Apply(kv::Operation operation) {
    SimMember* const leader = cluster_->Leader();
    const auto outcome = std::make_shared<std::optional<node::ProposalOutcome>>();
    leader->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = std::move(operation)})),
         .done = [outcome](node::ProposalOutcome ended) { *outcome = std::move(ended); }});
    const bool goes_on = Await(leader, [&] { return outcome->has_value(); });
    const bool is_applied =
        outcome->has_value() && std::holds_alternative<node::Applied>(**outcome);
    EXPECT_TRUE(is_applied || !goes_on);
    return is_applied;
  }
  bool Put(int count) {
    for (int i = 0; i < count; ++i) {
      const std::string key = "k" + std::to_string(i % 4 == 0 ? i : 1);
      const std::string value = std::to_string(++puts_) + std::string(2'000, '.');
      // A write without an acknowledgement may or may not have its effect.
      acknowledged_[key].insert(value);
      if (!Apply(kv::PutOp{.key = key, .value = value})) return false;
      acknowledged_[key] = {value};
    }
    return true;
  }
  bool CompactAndDefragment(SimMember* member) {
    if (!Apply(kv::CompactOp{member->node().view()->revision()})) return false;
    SimExecutor executor(&cluster_->world(), {});
    const auto is_done = std::make_shared<bool>();
    member->node().Defragment(&executor, [is_done](const Status&) { *is_done = true; });
    return Await(member, [&] { return *is_done; });
  }

  SimMember* StartLateFollower(bool needs_snapshot) {
    MakeCluster(3);
    SimMember* const leader = cluster_->Leader();
    SimMember* const follower = &cluster_->at(leader == &cluster_->at(0) ? 1 : 0);
    const Index last = leader->node().core().log().last().index;
    follower->KillProcess();
    EXPECT_TRUE(Put(needs_snapshot ? 9 : 4));
    const auto is_cut = [&] { return leader->node().core().log().base().index > last; };
    EXPECT_TRUE(!needs_snapshot || Await(leader, is_cut));
    EXPECT_EQ(follower->Start(), Status::Ok());
    return follower;
  }

  // A crash of the process leaves the data of a failed sync in the page cache. The power failure
  // afterwards shows whether the member has relied on that.
  void ExpectRecovery(SimMember* member) {
    member->files().SetHook(nullptr);
    for (const auto mode : {simfs::LossMode::kNothing, simfs::LossMode::kEverything}) {
      if (member->IsUp()) member->KillWith({.mode = mode});
      ASSERT_TRUE(Start(member));
      ExpectAcknowledgedWrites(member);
    }
  }
  void ExpectAcknowledgedWrites(SimMember* member) {
    const auto view = member->node().view();
    for (const auto& [key, values] : acknowledged_) {
      const auto found = view->Get(key, view->revision());
      ASSERT_TRUE(found.ok()) << found.status();
      EXPECT_TRUE(found->has_value() && values.contains((*found)->value)) << key;
    }
  }

  std::unique_ptr<SimCluster> cluster_;
  std::map<std::string, std::set<std::string>> acknowledged_;  // the possible values of each key
  int puts_ = 0;
  std::set<std::string> tried_;
  std::string fault_;  // of the current run; empty until it has occurred
};

// These are the codes of EIO and ENOSPC.
INSTANTIATE_TEST_SUITE_P(Errors, FailingDiskTest,
                         testing::Values(Code::kDataLoss, Code::kResourceExhausted));

TEST_P(FailingDiskTest, AFirstStartCanBeRepeated) {
  Sweep(20, [&] {
    SimCluster cluster({.members = 1, .starts = false});
    SimMember& member = cluster.Add();
    Arm(&member);
    IsOkOrTheFault(member.OpenFiles().status());
    member.files().SetHook(nullptr);
    EXPECT_EQ(member.InstallAsJoiner(), Status::Ok());
    EXPECT_EQ(member.Start(), Status::Ok());
  });
}

// No peer can hide a loss of the only member.
TEST_P(FailingDiskTest, TheOnlyMemberKeepsItsWrites) {
  Sweep(40, [&] {
    MakeCluster(1);
    SimMember* const member = &cluster_->at(0);
    ASSERT_TRUE(Put(13));
    const auto is_log_cut = [&] { return member->node().status().log_base > Index(15); };
    const std::pair<std::string, std::function<bool()>> phases[] = {
        {"writes", [&] { return Put(13); }},
        {"compaction", [&] { return CompactAndDefragment(member); }},
        {"cut of the log", [&] { return Await(member, is_log_cut); }},
        {"reuse of segments", [&] { return Put(9); }},
        {"stop", [&] { return IsOkOrTheFault(member->StopCleanly()); }}};
    for (const auto& [name, run] : phases) {
      Arm(member, name);
      if (!run()) break;
    }
    ExpectRecovery(member);
  });
}

TEST_P(FailingDiskTest, AFailedStartLosesNothing) {
  const auto tear_the_log_of_the_store = [](SimMember* member) {
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      if (!path.starts_with("/data/kv/") || !path.ends_with(".log")) continue;
      const auto file = member->files().OpenAppendable(path, OpenMode::kExisting).value();
      ASSERT_EQ(file->Append("half of a record"), Status::Ok());
    }
  };
  const auto lose_the_store = [](SimMember* member) { ASSERT_TRUE(member->LoseState().ok()); };
  for (const auto damage : {+tear_the_log_of_the_store, +lose_the_store}) {
    Sweep(60, [&] {
      MakeCluster(1);
      SimMember* const member = &cluster_->at(0);
      ASSERT_TRUE(Put(2));
      ASSERT_EQ(member->StopCleanly(), Status::Ok());
      ASSERT_TRUE(Start(member) && Put(1));
      member->KillProcess();
      damage(member);
      Arm(member);
      if (Start(member)) Put(1);
      ExpectRecovery(member);
    });
  }
}

TEST_P(FailingDiskTest, AMemberThatFailsToInstallASnapshotCatchesUpLater) {
  Sweep(40, [&] {
    SimMember* const follower = StartLateFollower(/*needs_snapshot=*/true);
    Arm(follower);
    if (Await(follower, [&] { return IsUpToDate(follower); })) {
      cluster_->world().RunFor(1'100'000);  // the old store is removed after a second
      follower->files().SetHook(nullptr);
      ExpectAcknowledgedWrites(follower);
    }
    ExpectRecovery(follower);
  });
}

TEST_P(FailingDiskTest, ALeaderThatFailsToReadForAFollowerTriesAgain) {
  for (const bool needs_snapshot : {false, true}) {
    Sweep(2, [&] {
      SimMember* const follower = StartLateFollower(needs_snapshot);
      SimMember* const leader = cluster_->Leader();
      Arm(leader);
      if (!Await(leader, [&] { return IsUpToDate(follower); })) ExpectRecovery(leader);
      ASSERT_TRUE(cluster_->RunUntilEqual());
      ExpectAcknowledgedWrites(follower);
    });
  }
}

}  // namespace
}  // namespace keel::node_test
