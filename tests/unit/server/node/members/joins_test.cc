// Simulates hosts that join at the same time, while members crash and links are cut. Each host
// repeats its request, as `keelctl cluster join` does, and some replies are lost.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "server/node/member_registration.h"
#include "server/node/members/join_plan.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/node/workload.h"

namespace keel::node_test {
namespace {

class JoinSimulation {
 public:
  explicit JoinSimulation(uint64_t seed) : cluster_({.seed = seed}), prng_(seed) {}

  void Run() {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    workload_.Start();
    Kill(&cluster_.at(0));
    AddHost({.name = "m1", .peer_url = "https://new-disk:1", .replaces = "m1"});
    AddHost({.name = "voter", .peer_url = "https://voter:1"});
    AddHost({.name = "replica", .peer_url = "https://replica:1", .is_read_replica = true});
    for (int step = 0; step < 600 && !HaveAllJoined(); ++step) {
      Heal();
      for (Host& host : hosts_) Advance(&host);
      cluster_.world().RunFor(prng_.Below(20'000));
      if (step < 60 && prng_.OneIn(3)) InjectFault();
      cluster_.world().RunFor(prng_.Below(200'000));
    }
    ASSERT_TRUE(HaveAllJoined());
    workload_.Stop();
    EXPECT_EQ(workload_.complaints(), std::vector<std::string>());
    const raft::Config& config = cluster_.Leader()->node().core().config();
    EXPECT_TRUE(config.WasRemoved(cluster_.at(0).id()));
    EXPECT_EQ(config.members().size(), 5U);
    EXPECT_EQ(config.VoterCount(), 4U);
  }

 private:
  struct Host {
    node::Joiner joiner;
    SimMember* member = nullptr;
    bool is_admitted = false;
    std::unique_ptr<SimExecutor> role = nullptr;
    std::unique_ptr<node::MemberRegistration> registration = nullptr;
  };

  void AddHost(node::Joiner joiner) {
    hosts_.push_back({.joiner = std::move(joiner), .member = &cluster_.Add()});
  }

  void Advance(Host* host) {
    if (host->member->IsUp()) return;
    if (!host->is_admitted) return Request(host);
    ASSERT_TRUE(host->member->Start().ok());
    host->role = std::make_unique<SimExecutor>(&cluster_.world(), SimExecutor::Pace{});
    host->registration = std::make_unique<node::MemberRegistration>(
        node::MemberRegistration::Options{.node = &host->member->node(),
                                          .role = host->role.get(),
                                          .self = {.name = host->joiner.name}});
    host->registration->Start();
  }

  // Each request has a new id, and may be planned on an old list of members.
  void Request(Host* host) {
    node::Node& requested = cluster_.at(prng_.Between(1, 2)).node();
    const node::NodeStatus status = requested.status();
    host->joiner.new_id = NodeId(prng_.Between(1, UINT32_MAX));
    const auto change = node::PlanJoin(*status.committed_config, *status.membership, host->joiner);
    if (!change.ok()) return;
    if (!change->ops.empty())
      return requested.ChangeMembers(*change, [](const node::ProposalOutcome&) {});
    const auto added =
        std::ranges::find(status.membership->members(), std::vector{host->joiner.peer_url},
                          &node::MemberInfo::peer_urls);
    ASSERT_TRUE(host->member->OpenFiles().value()->ChangeId(added->id).ok());
    ASSERT_TRUE(host->member->InstallAsJoiner().ok());
    host->is_admitted = true;
  }

  void InjectFault() {
    SimMember& victim = cluster_.at(prng_.Between(1, cluster_.size() - 1));
    if (!victim.IsUp()) return;
    if (prng_.OneIn(2)) return Kill(&victim);
    for (size_t i = 1; i < cluster_.size(); ++i) {
      SimMember& other = cluster_.at(i);
      if (&other != &victim && other.IsUp()) cluster_.network().Cut(victim.id(), other.id());
    }
  }

  void Kill(SimMember* member) {
    member->Kill();
    workload_.OnKill(member->id());
    for (Host& host : hosts_) {
      if (host.member == member) host.role.reset();
    }
  }

  void Heal() {
    cluster_.network().ReconnectAll();
    for (SimMember* const founder : {&cluster_.at(1), &cluster_.at(2)}) {
      ASSERT_TRUE(founder->IsUp() || founder->Start().ok());
    }
  }

  bool HaveAllJoined() {
    if (!cluster_.HasSettled()) return false;
    const node::NodeStatus status = cluster_.Leader()->node().status();
    return std::ranges::all_of(hosts_, [&](const Host& host) {
      const node::MemberInfo* const info = status.membership->Find(host.member->id());
      return info != nullptr && info->name == host.joiner.name &&
             status.committed_config->IsVoter(info->id) != host.joiner.is_read_replica;
    });
  }

  SimCluster cluster_;
  Prng prng_;
  Workload workload_{&cluster_, {.clients = 2, .pause_us_max = 50'000}};
  std::deque<Host> hosts_;
};

TEST(Joins, EachHostJoinsOnceDespiteRepeatsCrashesAndPartitions) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    JoinSimulation(seed).Run();
  }
}

TEST(Joins, OfTwoHostsWithOneNameOnlyOneIsAdded) {
  SimCluster cluster({.seed = 1});
  ASSERT_TRUE(cluster.RunUntilSettled());
  node::Node& follower = cluster.at(&cluster.at(0) == cluster.Leader() ? 1 : 0).node();
  const auto plan = [&](const node::Joiner& joiner) {
    const node::NodeStatus status = follower.status();
    return node::PlanJoin(*status.committed_config, *status.membership, joiner);
  };
  const auto is_applied = [&](const Result<node::MemberChange>& change) {
    std::optional<node::ProposalOutcome> outcome;
    follower.ChangeMembers(change.value(),
                           [&](const node::ProposalOutcome& end) { outcome = end; });
    EXPECT_TRUE(cluster.world().RunUntil([&] { return outcome.has_value(); }, 10'000'000));
    cluster.world().RunFor(1'000'000);
    return outcome.has_value() && std::holds_alternative<node::Applied>(*outcome);
  };
  node::Joiner first{.new_id = NodeId(101), .name = "twin", .peer_url = "https://first:1"};
  node::Joiner second{.new_id = NodeId(102), .name = "twin", .peer_url = "https://second:1"};
  const auto outdated = plan(second);
  ASSERT_TRUE(is_applied(plan(first)));
  EXPECT_FALSE(is_applied(outdated));
  EXPECT_TRUE(plan(second).status().message().ends_with("choose another --name"));
  EXPECT_TRUE(plan(first).value().ops.empty()) << "the first host can repeat its request";

  // A host that has never started keeps its name neither against itself nor against --replace.
  first.new_id = NodeId(103);
  first.name = "renamed";
  ASSERT_TRUE(is_applied(plan(first)));
  EXPECT_TRUE(plan(second).ok());
  second.name = second.replaces = "renamed";
  ASSERT_TRUE(is_applied(plan(second)));
  EXPECT_EQ(follower.status().membership->Find(first.new_id), nullptr);
}

}  // namespace
}  // namespace keel::node_test
