// Tests of clusters of three whole nodes, with and without faults.
#include <gtest/gtest.h>

#include <functional>

#include "tests/support/node/workload.h"

namespace keel::node_test {
namespace {

std::string Joined(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += line + "\n";
  return text;
}

TEST(Cluster, ElectsALeaderThatAllMembersFollow) {
  SimCluster cluster({.seed = 1});
  ASSERT_TRUE(cluster.RunUntilSettled());
  EXPECT_NE(cluster.Leader(), nullptr);
}

TEST(Cluster, ServesClientsAtEveryMember) {
  SimCluster cluster({.seed = 2});
  ASSERT_TRUE(cluster.RunUntilSettled());
  Workload workload(&cluster, {});
  workload.Start();
  cluster.world().RunFor(3'000'000);
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
  EXPECT_GT(workload.counts().applied, 300u);
  EXPECT_GT(workload.counts().reads, 100u);
  // Without faults, every command must be applied.
  EXPECT_EQ(workload.counts().dropped, 0u);
  EXPECT_EQ(workload.counts().unknown, 0u);
}

TEST(Cluster, SurvivesTheDeathOfAllMembersAtOnce) {
  SimCluster cluster({.seed = 3});
  ASSERT_TRUE(cluster.RunUntilSettled());
  Workload workload(&cluster, {});
  workload.Start();
  for (int round = 0; round < 5; ++round) {
    cluster.world().RunFor(400'000);
    for (size_t i = 0; i < cluster.size(); ++i) {
      cluster.at(i).Kill();
      workload.OnKill(cluster.at(i).id());
    }
    cluster.StartAll();
    ASSERT_TRUE(cluster.RunUntilSettled());
  }
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
}

// Kills the member, and lets the others write until their log no longer holds the entries that it
// needs. The workload keeps running.
void KillUntilItNeedsASnapshot(SimCluster* cluster, SimMember* late, Workload* workload) {
  ASSERT_TRUE(cluster->RunUntilSettled());
  late->Kill();
  ASSERT_TRUE(cluster->RunUntilSettled());
  workload->Start();
  cluster->world().RunFor(6'000'000);
  ASSERT_GT(cluster->Leader()->node().core().log().base().index, Index(100));
}

TEST(Cluster, SendsASnapshotToAMemberThatIsFarBehind) {
  SimCluster cluster({.seed = 4});
  SimMember& late = cluster.at(0);
  Workload workload(&cluster, {.value_bytes_max = 1'000});
  ASSERT_NO_FATAL_FAILURE(KillUntilItNeedsASnapshot(&cluster, &late, &workload));
  ASSERT_TRUE(late.Start().ok());
  cluster.world().RunFor(3'000'000);  // the workload keeps writing
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  EXPECT_GT(late.node().core().log().base().index, Index(100));
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
}

// The snapshot would keep the leader from freeing its log and its old values.
TEST(Cluster, NoSnapshotIsMadeForAMemberThatIsDown) {
  SimCluster cluster({.seed = 4});
  SimMember& late = cluster.at(0);
  Workload workload(&cluster, {.value_bytes_max = 1'000});
  ASSERT_NO_FATAL_FAILURE(KillUntilItNeedsASnapshot(&cluster, &late, &workload));
  const auto& sender = cluster.Leader()->node().sender();
  cluster.world().RunFor(5'000'000);
  const uint64_t failed = sender.counts()[late.id()].failed;
  EXPECT_FALSE(cluster.world().RunUntil([&] { return sender.IsSendingTo(late.id()); }, 10'000'000));
  EXPECT_EQ(sender.counts()[late.id()].failed, failed);
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(late.Start().ok());
  EXPECT_TRUE(cluster.RunUntilEqual());
}

// The first reply of a member that has installed a snapshot is lost. With `true`, the member's
// process also dies.
class LostSnapshotReply : public testing::TestWithParam<bool> {};

TEST_P(LostSnapshotReply, CausesNoSecondSnapshot) {
  const bool crashes = GetParam();
  SimCluster cluster({.seed = 15});
  SimMember& late = cluster.at(0);
  Workload workload(&cluster, {.value_bytes_max = 1'000});
  ASSERT_NO_FATAL_FAILURE(KillUntilItNeedsASnapshot(&cluster, &late, &workload));
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  SimMember& leader = *cluster.Leader();
  // Wait until the leader has given up any snapshot that it sent earlier.
  cluster.world().RunFor(5'000'000);
  bool is_lost = false;
  cluster.network().SetTap([&](const raft::Message& message) {
    const auto* reply = std::get_if<raft::AppendReply>(&message.body);
    const bool loses = !is_lost && message.from == late.id() && reply != nullptr && reply->success;
    is_lost |= loses;
    cluster.network().SetLinkFaults({.lost_per_mille = loses ? 1'000u : 0u});
  });
  ASSERT_TRUE(late.Start().ok());
  ASSERT_TRUE(cluster.world().RunUntil([&] { return is_lost; }, 5'000'000));
  if (crashes) {
    late.KillProcess();
    ASSERT_TRUE(late.Start().ok());
  }
  const Index last = leader.node().core().log().last().index;
  const auto has_all = [&] {
    for (const raft::Progress& peer : leader.node().core().peers()) {
      if (peer.id == late.id()) return peer.match >= last;
    }
    return false;
  };
  EXPECT_TRUE(cluster.world().RunUntil(has_all, 5'000'000));
  EXPECT_EQ(leader.node().sender().counts()[late.id()].arrived, 1u);
}

INSTANTIATE_TEST_SUITE_P(Cluster, LostSnapshotReply, testing::Bool());

TEST(Cluster, ASnapshotResumesAfterALongNetworkFailure) {
  SimCluster::Options options{.seed = 21};
  options.node.snapshot_give_up_ms = node::NodeOptions().snapshot_give_up_ms;
  options.node.snapshot_bytes_per_s = 64 << 10;
  SimCluster cluster(options);
  SimMember& late = cluster.at(0);
  Workload workload(&cluster, {.value_bytes_max = 1'000});
  ASSERT_NO_FATAL_FAILURE(KillUntilItNeedsASnapshot(&cluster, &late, &workload));
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  SimMember& leader = *cluster.Leader();
  const auto counts = [&] { return leader.node().sender().counts()[late.id()]; };
  // The log has grown since the first snapshot, so it is replaced by a newer one.
  cluster.world().RunFor(60'000'000);
  ASSERT_TRUE(late.Start().ok());
  cluster.world().RunFor(500'000);
  ASSERT_TRUE(counts().is_under_way);
  const node::SnapshotSender::Counts before = counts();
  for (const SimMember* other : {&cluster.at(1), &cluster.at(2)}) {
    cluster.network().Cut(late.id(), other->id());
  }
  cluster.world().RunFor(120'000'000);
  cluster.network().ReconnectAll();
  ASSERT_TRUE(cluster.RunUntilEqual());
  EXPECT_EQ(counts().arrived, before.arrived + 1);
  EXPECT_EQ(counts().failed, before.failed);
}

TEST(Cluster, ANewMemberGetsASnapshotAndIsPromoted) {
  SimCluster cluster({.seed = 5});
  ASSERT_TRUE(cluster.RunUntilSettled());
  Workload workload(&cluster, {.value_bytes_max = 1'000});
  workload.Start();
  cluster.world().RunFor(5'000'000);
  SimMember& joiner = cluster.Add();
  ASSERT_TRUE(joiner.InstallAsJoiner().ok());
  ASSERT_TRUE(joiner.Start().ok());
  std::vector<node::ProposalOutcome> outcomes;
  cluster.Leader()->node().ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = joiner.id()},
               {.kind = raft::ConfigOpKind::kPromoteWhenCaughtUp, .id = joiner.id()}},
       .members = {{.id = joiner.id(), .name = "m4", .peer_urls = {"http://m4:2380"}}}},
      [&](const node::ProposalOutcome& outcome) { outcomes.push_back(outcome); });
  ASSERT_TRUE(cluster.world().RunUntil(
      [&] { return joiner.node().core().config().IsVoter(joiner.id()); }, 20'000'000));
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_TRUE(std::holds_alternative<node::Applied>(outcomes[0]));
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
  // The names arrive with the state, and stay when the core changes the config by itself.
  cluster.world().RunFor(100'000);
  for (size_t i = 0; i < cluster.size(); ++i) {
    const auto membership = cluster.at(i).node().status().membership;
    ASSERT_NE(membership->Find(joiner.id()), nullptr);
    EXPECT_EQ(membership->Find(joiner.id())->name, "m4");
    EXPECT_EQ(membership->members().size(), 4u);
  }
}

TEST(Cluster, ALeaderThatIsStoppedTransfersItsLeadership) {
  SimCluster cluster({.seed = 6});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember* first = cluster.Leader();
  const Term term = first->node().core().term();
  ASSERT_TRUE(first->StopCleanly().ok());
  // The leader has handed over before it stopped, so the next one leads one term later, without an
  // election timeout.
  ASSERT_TRUE(cluster.RunUntilSettled());
  EXPECT_EQ(cluster.Leader()->node().core().term(), term.Next());
  ASSERT_TRUE(first->Start().ok());
  EXPECT_TRUE(cluster.RunUntilEqual());
}

// Sends a command and a read every millisecond, then stops the member while the newest ones are
// still running. All of them must succeed.
void StopUnderLoad(SimCluster* cluster, SimMember* member) {
  std::vector<node::ProposalOutcome> outcomes;
  size_t sent = 0;
  size_t read = 0;
  SimExecutor executor(&cluster->world(), {});
  std::function<void()> send = [&] {
    kv::Command command;
    command.operation = kv::PutOp{.key = "k" + std::to_string(sent++)};
    member->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand(command)),
         .done = [&](const node::ProposalOutcome& outcome) { outcomes.push_back(outcome); }});
    member->node().Read([&](const node::ReadOutcome& outcome, const node::ReadTimes&) {
      read += std::holds_alternative<raft::ReadRefusal>(outcome) ? 0 : 1;
    });
    if (sent < 20) executor.PostAfter(1'000, [&] { send(); });
  };
  send();
  cluster->world().RunFor(19'500);
  ASSERT_TRUE(member->StopCleanly().ok());
  ASSERT_EQ(outcomes.size(), sent);
  for (const node::ProposalOutcome& outcome : outcomes) {
    EXPECT_TRUE(std::holds_alternative<node::Applied>(outcome));
  }
  EXPECT_EQ(read, sent);
}

TEST(Cluster, AStoppingLeaderRepliesToAllRequests) {
  SimCluster cluster({.seed = 10});
  ASSERT_TRUE(cluster.RunUntilSettled());
  StopUnderLoad(&cluster, cluster.Leader());
}

TEST(Cluster, AStoppingFollowerRepliesToAllRequests) {
  SimCluster cluster({.seed = 11});
  ASSERT_TRUE(cluster.RunUntilSettled());
  StopUnderLoad(&cluster, cluster.Leader() == &cluster.at(0) ? &cluster.at(1) : &cluster.at(0));
}

// The failure itself closes the log, so a later stop has nothing to wait for.
TEST(Cluster, AMemberWhoseDiskHasFailedStopsAtOnce) {
  SimCluster cluster({.seed = 12});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember& failing = *cluster.Leader();
  failing.files().SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kSync) return {};
    return {.kind = simfs::Fault::Kind::kError, .status = Unavailable("the disk is gone")};
  });
  kv::Command command;
  command.operation = kv::PutOp{.key = "k"};
  failing.node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                          .done = [](const node::ProposalOutcome&) {}});
  ASSERT_TRUE(cluster.world().RunUntil([&] { return !failing.failure().ok(); }, 5'000'000));
  cluster.world().RunFor(1'000'000);
  const uint64_t before_us = cluster.world().now_us();
  ASSERT_TRUE(failing.StopCleanly().ok());
  EXPECT_LT(cluster.world().now_us() - before_us, 100'000u);
}

// A write may be repeated after a full disk has room again, but a failed sync is always final.
TEST(Cluster, AMemberStopsWhenASyncFailsOnAFullDisk) {
  SimCluster cluster({.seed = 13});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember& failing = *cluster.Leader();
  failing.files().SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kSync) return {};
    return {.kind = simfs::Fault::Kind::kError,
            .status = ResourceExhausted("fsync: No space left on device")};
  });
  kv::Command command;
  command.operation = kv::PutOp{.key = "k"};
  failing.node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                          .done = [](const node::ProposalOutcome&) {}});
  EXPECT_TRUE(cluster.world().RunUntil([&] { return !failing.failure().ok(); }, 5'000'000));
}

TEST(Cluster, AMemberStopsWhenItCannotSyncTheNameOfANewSegment) {
  SimCluster cluster({.seed = 14});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember& failing = *cluster.Leader();
  failing.files().SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    if (operation.kind != simfs::OperationKind::kSyncDirectory) return {};
    return {.kind = simfs::Fault::Kind::kError, .status = ResourceExhausted("Too many open files")};
  });
  const kv::Command put{.operation = kv::PutOp{.key = "k", .value = std::string(30'000, 'v')}};
  for (int i = 0; i < 20 && failing.failure().ok(); ++i) {
    failing.node().Propose({.command = Payload::Of(kv::EncodeCommand(put)),
                            .done = [](const node::ProposalOutcome&) {}});
    cluster.world().RunFor(100'000);
  }
  EXPECT_FALSE(failing.failure().ok());
}

TEST(Cluster, ALoneMemberStopsWithoutWaitingForASuccessor) {
  SimCluster cluster({.seed = 9, .members = 1});
  ASSERT_TRUE(cluster.RunUntilSettled());
  const uint64_t before_us = cluster.world().now_us();
  ASSERT_TRUE(cluster.at(0).StopCleanly().ok());
  EXPECT_LT(cluster.world().now_us() - before_us,
            SimCluster::SmallOptions().stop_timeout_ms * 1000);
  ASSERT_TRUE(cluster.at(0).Start().ok());
  EXPECT_TRUE(cluster.RunUntilEqual());
}

// When all members are stopped together, the last ones must not wait for a successor.
TEST(Cluster, ALeaderWithoutAMajorityStopsWithoutWaitingForASuccessor) {
  SimCluster cluster({.seed = 13});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember* const leader = cluster.Leader();
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (&cluster.at(i) != leader) cluster.at(i).KillProcess();
  }
  // The leader learns that its peers are gone long before it would step down.
  cluster.world().RunFor(10'000);
  std::vector<node::ProposalOutcome> outcomes;
  kv::Command command;
  command.operation = kv::PutOp{.key = "k"};
  leader->node().Propose(
      {.command = Payload::Of(kv::EncodeCommand(command)),
       .done = [&](const node::ProposalOutcome& outcome) { outcomes.push_back(outcome); }});
  cluster.world().RunFor(1'000);
  ASSERT_TRUE(leader->node().core().role() == raft::Role::kLeader);
  const uint64_t before_us = cluster.world().now_us();
  ASSERT_TRUE(leader->StopCleanly().ok());
  EXPECT_LT(cluster.world().now_us() - before_us,
            SimCluster::SmallOptions().raft.election_timeout_ms * 1000);
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_TRUE(std::holds_alternative<node::Unknown>(outcomes[0]));
}

TEST(Cluster, ALeaderWithAStalledDiskIsReplaced) {
  SimCluster cluster({.seed = 7});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember* stalled = cluster.Leader();
  stalled->SetDiskStalled(true);
  Workload workload(&cluster, {});
  workload.Start();
  EXPECT_TRUE(cluster.world().RunUntil(
      [&] { return cluster.Leader() != nullptr && cluster.Leader() != stalled; }, 10'000'000));
  stalled->SetDiskStalled(false);
  cluster.world().RunFor(500'000);
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
}

TEST(Cluster, LeasesExpireWithTheirKeysUnlessTheyAreRenewed) {
  SimCluster cluster({.seed = 8});
  ASSERT_TRUE(cluster.RunUntilSettled());
  const auto propose = [&](kv::Operation operation) {
    kv::Command command;
    command.operation = std::move(operation);
    bool applied = false;
    cluster.Leader()->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                                      .done = [&](const node::ProposalOutcome& outcome) {
                                        applied = std::holds_alternative<node::Applied>(outcome);
                                      }});
    EXPECT_TRUE(cluster.world().RunUntil([&] { return applied; }, 5'000'000));
  };
  for (const uint64_t id : {1, 2}) {
    propose(kv::LeaseGrantOp{.id = kv::LeaseId(id), .ttl_s = 2});
    kv::PutOp put;
    put.key = "k" + std::to_string(id);
    put.lease = kv::LeaseId(id);
    propose(put);
  }
  int renewed = 0;
  for (int second = 0; second < 5; ++second) {
    cluster.world().RunFor(1'000'000);
    cluster.Leader()->node().RenewLease(kv::LeaseId(2), [&](const node::LeaseQueryResult& answer) {
      renewed += answer.led && answer.found ? 1 : 0;
    });
  }
  cluster.world().RunFor(100'000);
  ASSERT_TRUE(cluster.RunUntilEqual());
  EXPECT_EQ(renewed, 5);
  const auto view = cluster.at(1).node().view();
  EXPECT_FALSE(view->Get("k1", view->revision())->has_value());
  EXPECT_TRUE(view->Get("k2", view->revision())->has_value());
}

// Found by keel-sim-node, seeds 118 and 123: the disk was full when the list of members had to be
// saved before the log could be compacted, and the member stopped.
TEST(Cluster, AMemberKeepsRunningWhileAFullDiskDelaysItsMemberList) {
  SimCluster cluster({.seed = 11});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember& full = cluster.at(0);
  bool changed = false;
  cluster.Leader()->node().ChangeMembers({.ops = {{.kind = raft::ConfigOpKind::kSetPriority,
                                                   .id = cluster.Leader()->id(),
                                                   .priority = 2}}},
                                         [&](const node::ProposalOutcome& outcome) {
                                           changed = std::holds_alternative<node::Applied>(outcome);
                                         });
  ASSERT_TRUE(cluster.world().RunUntil([&] { return changed; }, 5'000'000));
  Workload workload(&cluster, {.value_bytes_max = 100});
  workload.Start();
  // The preallocated log can still be written, but no new file.
  full.files().SetCapacity(full.files().UsedBytes());
  uint64_t failed_saves = 0;
  full.files().SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
    const bool saves =
        operation.kind == simfs::OperationKind::kWrite && operation.path.ends_with("/member.new");
    failed_saves += saves ? 1 : 0;
    return {};
  });
  cluster.world().RunFor(3'000'000);
  EXPECT_GT(failed_saves, 1u) << "the member must try again";
  EXPECT_TRUE(full.failure().ok()) << full.failure();
  full.files().SetHook({});
  full.files().SetCapacity(0);
  cluster.world().RunFor(1'000'000);
  workload.Stop();
  ASSERT_TRUE(cluster.world().RunUntil([&] { return workload.IsIdle(); }, 20'000'000));
  ASSERT_TRUE(cluster.RunUntilEqual());
  workload.CheckAtEnd();
  EXPECT_EQ(Joined(workload.complaints()), "");
}

// Another member may use its address now. A member that still remembered the removed one would
// connect to the wrong process, and would refuse the address to new members.
TEST(Cluster, ARestartedMemberForgetsARemovedOne) {
  SimCluster cluster({.seed = 13});
  ASSERT_TRUE(cluster.RunUntilSettled());
  const bool first_leads = cluster.Leader() == &cluster.at(0);
  SimMember& removed = cluster.at(first_leads ? 1 : 0);
  SimMember& restarted = cluster.at(first_leads ? 0 : 1);
  const NodeId id = removed.id();
  removed.KillProcess();
  cluster.world().RunFor(5'000'000);  // only a member that is down may be removed
  bool changed = false;
  cluster.Leader()->node().ChangeMembers({.ops = {{.kind = raft::ConfigOpKind::kRemove, .id = id}}},
                                         [&](const node::ProposalOutcome& outcome) {
                                           changed = std::holds_alternative<node::Applied>(outcome);
                                         });
  ASSERT_TRUE(cluster.world().RunUntil([&] { return changed; }, 5'000'000));
  const auto knows = [&](SimMember& member) {
    return member.node().status().membership->Find(id) != nullptr;
  };
  ASSERT_TRUE(cluster.world().RunUntil([&] { return !knows(restarted); }, 5'000'000));
  cluster.world().RunFor(5'000'000);
  restarted.KillProcess();
  ASSERT_TRUE(restarted.Start().ok());
  EXPECT_FALSE(knows(restarted));
}

// The old leader was paused for so long that the others elected a new one and the lease has
// expired. It then receives a renewal before it learns that it was replaced.
TEST(Cluster, ADeposedLeaderRenewsNoLease) {
  SimCluster cluster({.seed = 10});
  ASSERT_TRUE(cluster.RunUntilSettled());
  SimMember* past = cluster.Leader();
  bool granted = false;
  kv::Command command;
  command.operation = kv::LeaseGrantOp{.id = kv::LeaseId(1), .ttl_s = 2};
  past->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                        .done = [&](const node::ProposalOutcome& outcome) {
                          granted = std::holds_alternative<node::Applied>(outcome);
                        }});
  ASSERT_TRUE(cluster.world().RunUntil([&] { return granted; }, 5'000'000));
  past->SetPaused(true);
  std::vector<node::LeaseQueryResult> answers;
  past->node().RenewLease(kv::LeaseId(1),
                          [&](const node::LeaseQueryResult& answer) { answers.push_back(answer); });
  cluster.world().RunFor(4'000'000);
  past->SetPaused(false);
  ASSERT_TRUE(cluster.world().RunUntil([&] { return !answers.empty(); }, 5'000'000));
  ASSERT_EQ(answers.size(), 1u);
  EXPECT_FALSE(answers.front().led && answers.front().found);
}

}  // namespace
}  // namespace keel::node_test
