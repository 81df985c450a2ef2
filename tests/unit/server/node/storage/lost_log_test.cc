// Tests of members that have lost their log or a part of it.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "kv/command/command.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

void LoseLog(SimMember* member) {
  auto files = member->OpenFiles();
  ASSERT_TRUE(files.ok()) << files.status();
  const std::string wal = (*files)->wal_directory();
  files->reset();
  const auto names = member->files().List(wal);
  ASSERT_TRUE(names.ok()) << names.status();
  for (const std::string& name : *names) {
    ASSERT_TRUE(member->files().Remove(wal + "/" + name).ok());
  }
}

SimMember& AFollowerOf(SimCluster* cluster) {
  return cluster->Leader() == &cluster->at(0) ? cluster->at(1) : cluster->at(0);
}

// A machine that is restored from an image has an older copy of the directory. Entries that the
// member has acknowledged are missing, and nothing on its disk shows that.
TEST(LostLog, AMemberWithAnOlderCopyOfItsDirectoryRecovers) {
  SimCluster cluster({.seed = 14, .level_engine = true});
  ASSERT_TRUE(cluster.RunUntilSettled());
  ASSERT_TRUE(cluster.RunUntilEqual());
  SimMember& restored = AFollowerOf(&cluster);
  const simfs::Image copy = restored.files().ImageNow();
  const auto put = [&](const char* key) {
    bool applied = false;
    kv::Command command;
    command.operation = kv::PutOp{.key = key};
    cluster.Leader()->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                                      .done = [&](const node::ProposalOutcome& outcome) {
                                        applied = std::holds_alternative<node::Applied>(outcome);
                                      }});
    return cluster.world().RunUntil([&] { return applied; }, 5'000'000);
  };
  ASSERT_TRUE(put("a") && put("b"));
  ASSERT_TRUE(cluster.RunUntilEqual());
  restored.KillProcess();
  restored.files().Restore(copy);
  ASSERT_TRUE(restored.Start().ok());
  const auto was_notified = [&](raft::NoticeKind kind) {
    const auto& notices = restored.notices();
    return std::any_of(notices.begin(), notices.end(),
                       [kind](const raft::Notice& notice) { return notice.kind == kind; });
  };
  ASSERT_TRUE(cluster.world().RunUntil([&] { return was_notified(raft::NoticeKind::kDamaged); },
                                       5'000'000));
  ASSERT_TRUE(put("c"));
  ASSERT_TRUE(
      cluster.world().RunUntil([&] { return was_notified(raft::NoticeKind::kHealed); }, 5'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
}

// Found by keel-sim-node, seed 27: the member continued with an empty log after its state, but at
// the next start it read the old list of members.
TEST(LostLog, DoesNotChangeTheMemberList) {
  node::NodeOptions options = SimCluster::SmallOptions();
  options.reconfig.strict = false;  // the new leader has not heard from all members yet
  SimCluster cluster({.seed = 12, .node = options});
  ASSERT_TRUE(cluster.RunUntilSettled());
  const NodeId learner(4242);
  bool changed = false;
  cluster.Leader()->node().ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = learner}}},
      [&](const node::ProposalOutcome& outcome) {
        changed = std::holds_alternative<node::Applied>(outcome);
      });
  ASSERT_TRUE(cluster.world().RunUntil([&] { return changed; }, 5'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  cluster.world().RunFor(5'000'000);  // the state becomes durable
  SimMember& lost = AFollowerOf(&cluster);
  lost.KillProcess();
  LoseLog(&lost);
  for (int start = 0; start < 2; ++start) {
    ASSERT_TRUE(lost.Start().ok());
    EXPECT_NE(lost.node().core().config().Find(learner), nullptr) << "start " << start;
    // This entry is the first one in the new log.
    kv::Command command;
    command.operation = kv::LeaseGrantOp{.id = kv::LeaseId(start + 1), .ttl_s = 60};
    cluster.Leader()->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                                      .done = [](const node::ProposalOutcome&) {}});
    cluster.world().RunFor(1'000'000);
    ASSERT_TRUE(cluster.RunUntilEqual());
    lost.KillProcess();
  }
}

// Found by keel-sim-node, seed 300242: the member had begun an empty log after its state, and then
// lost the state before it wrote an entry. At the next start the log seemed to be new.
TEST(LostLog, ANewLogRemembersItsFirstIndexWithoutTheState) {
  SimCluster cluster({.seed = 13});
  ASSERT_TRUE(cluster.RunUntilSettled());
  ASSERT_TRUE(cluster.RunUntilEqual());
  cluster.world().RunFor(5'000'000);  // the state becomes durable
  SimMember& lost = AFollowerOf(&cluster);
  lost.KillProcess();
  LoseLog(&lost);
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (&cluster.at(i) != &lost) cluster.network().Cut(lost.id(), cluster.at(i).id());
  }
  ASSERT_TRUE(lost.Start().ok());
  const raft::Position base = lost.node().core().log().base();
  ASSERT_GT(base.index, Index());
  cluster.world().RunFor(1'000'000);
  lost.KillProcess();
  ASSERT_TRUE(lost.LoseState().ok());
  ASSERT_TRUE(lost.Start().ok());
  EXPECT_EQ(lost.node().core().log().base(), base);
}

// The leader's snapshot then ends exactly where the member's log begins.
TEST(LostLog, ALostStateIsRepairedWithoutANewWrite) {
  SimCluster cluster({.seed = 13});
  ASSERT_TRUE(cluster.RunUntilSettled());
  ASSERT_TRUE(cluster.RunUntilEqual());
  cluster.world().RunFor(5'000'000);  // the state becomes durable
  SimMember& lost = AFollowerOf(&cluster);
  lost.KillProcess();
  LoseLog(&lost);
  ASSERT_TRUE(lost.Start().ok());
  cluster.world().RunFor(5'000'000);
  ASSERT_EQ(lost.node().core().log().base().index, cluster.Leader()->node().core().commit());
  lost.KillProcess();
  ASSERT_TRUE(lost.LoseState().ok());
  ASSERT_TRUE(lost.Start().ok());
  ASSERT_TRUE(lost.node().core().state_lost());
  EXPECT_TRUE(
      cluster.world().RunUntil([&] { return !lost.node().core().state_lost(); }, 30'000'000));
}

}  // namespace
}  // namespace keel::node_test
