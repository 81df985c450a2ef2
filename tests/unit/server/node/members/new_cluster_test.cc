// Tests of --force-new-cluster, which makes a new cluster of one member with all its data.
#include <gtest/gtest.h>

#include <string>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

constexpr uint64_t kOldCluster = 7;  // the cluster id that SimMember::Install sets
constexpr int kKeys = 20;

bool ApplyOperation(SimCluster* cluster, SimMember* member, kv::Operation operation) {
  const kv::Command command{.operation = std::move(operation)};
  bool is_applied = false;
  member->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                          .done = [&](const node::ProposalOutcome& outcome) {
                            is_applied = std::holds_alternative<node::Applied>(outcome);
                          }});
  return cluster->world().RunUntil([&] { return is_applied; }, 5'000'000);
}

bool PutKey(SimCluster* cluster, SimMember* member, const std::string& key) {
  return ApplyOperation(cluster, member, kv::PutOp{.key = key, .value = "v"});
}

bool HasAllKeys(SimMember& member) {
  const auto view = member.node().view();
  for (int i = 0; i < kKeys; ++i) {
    const auto found = view->Get("k" + std::to_string(i), view->revision());
    if (!found.ok() || !found->has_value()) return false;
  }
  return true;
}

// Returns a stopped cluster whose members have applied the same keys.
std::unique_ptr<SimCluster> StoppedCluster(uint64_t seed) {
  auto cluster = std::make_unique<SimCluster>(SimCluster::Options{.seed = seed});
  EXPECT_TRUE(cluster->RunUntilSettled());
  for (int i = 0; i < kKeys; ++i) {
    EXPECT_TRUE(PutKey(cluster.get(), cluster->Leader(), "k" + std::to_string(i)));
  }
  EXPECT_TRUE(cluster->RunUntilEqual());
  for (size_t i = 0; i < cluster->size(); ++i) cluster->at(i).KillProcess();
  return cluster;
}

bool IsAlone(SimMember& member) {
  const raft::Config& config = member.node().core().config();
  return config.members().size() == 1 && config.IsVoter(member.id());
}

TEST(NewCluster, HasOneVoterAndAllDataAndItsRevision) {
  const auto cluster = StoppedCluster(61);
  SimMember& last = cluster->at(1);
  ASSERT_TRUE(last.Start().ok());
  const Revision before = last.node().view()->revision();
  last.KillProcess();
  last.SetForcesNewCluster(true);
  ASSERT_TRUE(last.Start().ok());
  EXPECT_TRUE(IsAlone(last));
  ASSERT_TRUE(PutKey(cluster.get(), &last, "new")) << "the new cluster must need no other member";
  EXPECT_TRUE(HasAllKeys(last));
  EXPECT_EQ(last.node().view()->revision(), before + 1);
  EXPECT_TRUE(cluster->world().RunUntil(
      [&] { return last.node().status().membership->members().size() == 1; }, 5'000'000));
  const node::NodeStatus status = last.node().status();
  EXPECT_NE(status.cluster_id, kOldCluster) << "the old members must refuse this one";
  EXPECT_EQ(status.membership->Find(last.id())->name, "m2");
  // Another start changes nothing, with or without the flag.
  for (const bool forces : {true, false}) {
    last.KillProcess();
    last.SetForcesNewCluster(forces);
    ASSERT_TRUE(last.Start().ok());
    EXPECT_EQ(last.node().status().cluster_id, status.cluster_id);
    ASSERT_TRUE(PutKey(cluster.get(), &last, "newer"));
  }
}

TEST(NewCluster, HasNoAlarmsOfTheOldMembers) {
  SimCluster cluster(SimCluster::Options{.seed = 64});
  ASSERT_TRUE(cluster.RunUntilSettled());
  for (const size_t i : {size_t{0}, size_t{1}}) {
    ASSERT_TRUE(ApplyOperation(
        &cluster, cluster.Leader(),
        kv::AlarmOp{.raise = true, .kind = kv::AlarmKind::kNoSpace, .member = cluster.at(i).id()}));
  }
  ASSERT_TRUE(cluster.RunUntilEqual());
  for (size_t i = 0; i < cluster.size(); ++i) cluster.at(i).KillProcess();
  SimMember& last = cluster.at(0);
  last.SetForcesNewCluster(true);
  ASSERT_TRUE(last.Start().ok());
  kv::Alarms::Raised raised;
  const auto has_one_alarm = [&] {
    last.node().RunOnApply([&raised](const node::StateMachine& machine) {
      raised = machine.store().alarms().raised();
    });
    return raised.size() == 1;
  };
  EXPECT_TRUE(cluster.world().RunUntil(has_one_alarm, 5'000'000));
  EXPECT_TRUE(raised.contains({kv::AlarmKind::kNoSpace, last.id()}));
}

// The power fails before each of the member's writes in turn, and the next start runs without the
// flag.
TEST(NewCluster, IsMadeCompletelyOrNotAtAllDespiteACrash) {
  int old_ones = 0;
  int new_ones = 0;
  for (int crash_at = 0;; ++crash_at) {
    const auto cluster = StoppedCluster(62);
    SimMember& last = cluster->at(0);
    last.SetForcesNewCluster(true);
    int changes = 0;
    last.files().SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
      if (!simfs::ChangesDisk(operation.kind) || changes++ < crash_at) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = Internal("the power has failed")};
    });
    const bool has_started = last.Start().ok();
    last.files().SetHook(nullptr);
    last.KillWith(last.AnyLossNow());
    last.SetForcesNewCluster(false);
    ASSERT_TRUE(last.Start().ok()) << "crash " << crash_at;
    if (last.node().status().cluster_id == kOldCluster) {
      ++old_ones;
      ASSERT_FALSE(has_started);
      EXPECT_EQ(last.node().core().config().members().size(), 3u) << "crash " << crash_at;
      cluster->StartAll();
      ASSERT_TRUE(cluster->RunUntilEqual()) << "crash " << crash_at;
    } else {
      ++new_ones;
      EXPECT_TRUE(IsAlone(last)) << "crash " << crash_at;
      ASSERT_TRUE(PutKey(cluster.get(), &last, "new")) << "crash " << crash_at;
    }
    EXPECT_TRUE(HasAllKeys(last)) << "crash " << crash_at;
    if (has_started) break;
  }
  EXPECT_GT(old_ones, 0);
  EXPECT_GT(new_ones, 1);
}

TEST(NewCluster, StaysRefusedAfterAPowerFailureUntilTheFlagIsRemoved) {
  Status answer = FailedPrecondition("a majority answered");
  const auto ask = [&answer](SimMember*, node::Node::Environment* environment) {
    environment->check_cluster_is_lost = [&answer](const node::ConfigAndMembers&) {
      return answer;
    };
  };
  SimCluster cluster({.seed = 65, .on_environment = ask});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember& member = cluster.at(0);
  member.SetForcesNewCluster(true);
  for (int start = 0; start < 2; ++start) {
    member.KillWith(member.AnyLossNow());
    const Status refused = member.Start();
    EXPECT_NE(refused.message().find("a majority answered"), std::string::npos) << refused;
    answer = Status();
  }
  member.KillProcess();
  member.SetForcesNewCluster(false);
  ASSERT_TRUE(member.Start().ok());
  EXPECT_EQ(member.node().status().cluster_id, kOldCluster);
  EXPECT_TRUE(cluster.RunUntilEqual());
}

TEST(NewCluster, IsRefusedForAMemberThatMayHaveLostData) {
  const auto cluster = StoppedCluster(63);
  SimMember& damaged = cluster->at(0);
  ASSERT_TRUE(damaged.LoseState().ok());
  std::string wal;
  {
    const auto files = damaged.OpenFiles();
    ASSERT_TRUE(files.ok());
    wal = (*files)->wal_directory();
  }
  const auto names = damaged.files().List(wal);
  ASSERT_TRUE(names.ok());
  for (const std::string& name : *names) {
    ASSERT_TRUE(damaged.files().Remove(wal + "/" + name).ok());
  }
  damaged.SetForcesNewCluster(true);
  const Status refused = damaged.Start();
  EXPECT_EQ(refused.code(), Code::kFailedPrecondition);
  EXPECT_NE(refused.message().find("another member's directory"), std::string::npos) << refused;
}

}  // namespace
}  // namespace keel::node_test
