// The parts that watch a member's running node, and report on it.
#include <gtest/gtest.h>

#include <map>
#include <optional>

#include "api/keel/console.pb.h"
#include "base/numbers.h"
#include "net/close_reasons.h"
#include "server/metrics/connection_failures.h"
#include "server/process/archive_metrics.h"
#include "server/process/console_reports.h"
#include "server/process/node_log.h"
#include "server/process/readiness.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/logged_events.h"

namespace keel::server {
namespace {

// A simulated cluster of three, in which the test answers the probes.
class RunningMemberTest : public testing::Test, public node::MemberProber {
 protected:
  void SetUp() override { ASSERT_TRUE(cluster_.RunUntilSettled() && cluster_.RunUntilEqual()); }
  void Probe(const node::MemberInfo& peer,
             OnceCallback<Result<node::MemberDescription>> done) override {
    if (!answers_.contains(peer.id)) return std::move(done)(Unavailable("no answer"));
    std::move(done)(answers_.at(peer.id));
  }
  NodeId id(size_t member) { return cluster_.at(member).id(); }

  Config config_;
  node_test::SimCluster cluster_{node_test::SimCluster::Options()};
  std::map<NodeId, node::MemberDescription> answers_;
};
using ConsoleReportsTest = RunningMemberTest;
using ArchiveRunnerTest = RunningMemberTest;
using ReadinessTest = RunningMemberTest;

TEST_F(ConsoleReportsTest, WritesItsOwnReportAndFetchesTheOthers) {
  node_test::SimExecutor core(&cluster_.world(), {});
  const auto links = [&] {
    return std::vector<peers::PeerCounts>{{.peer = id(1), .is_open = true}};
  };
  ConsoleReports reports(
      config_, {.core = &core, .node = &cluster_.at(0).node(), .prober = this, .links = links});
  const auto fetch = [&](NodeId member) {
    Result<std::string> fetched = Cancelled("no callback");
    reports.Fetch({.id = member}, [&](Result<std::string> report) { fetched = std::move(report); });
    cluster_.world().RunFor(1'000);
    return fetched;
  };
  api::MemberReport own;
  ASSERT_TRUE(own.ParseFromString(*fetch(id(0))));
  EXPECT_EQ(own.leader(), cluster_.Leader()->id().value());
  ASSERT_EQ(own.links_size(), 1);
  EXPECT_TRUE(own.links(0).is_open());
  answers_[id(1)] = answers_[id(2)] = {.member = id(1), .report = "of the second"};
  EXPECT_EQ(*fetch(id(1)), "of the second");
  EXPECT_EQ(fetch(id(2)).status().message(), "another member has its address");
}

// Alerts need the metrics to exist also without an archive.
TEST_F(ArchiveRunnerTest, WithoutAnArchiveItReportsAnEmptyOne) {
  ArchiveRunner archive(config_, &cluster_.at(0).files(), &cluster_.at(0).clock());
  ASSERT_TRUE(archive.Start(&cluster_.at(0).node()).ok());
  EXPECT_FALSE(archive.is_enabled());
  EXPECT_EQ(archive.List(), "");
  metrics::Page page;
  AddArchiveMetrics(config_, archive, *cluster_.at(0).node().view(), &page);
  EXPECT_NE(page.ToString().find("\nkeel_archive_alarm 0\n"), std::string::npos);
}

TEST_F(ArchiveRunnerTest, AMissingKeyStartsNothing) {
  config_.archive = "/archive";
  config_.archive_key_file = "/missing";
  ArchiveRunner archive(config_, &cluster_.at(0).files(), &cluster_.at(0).clock());
  EXPECT_FALSE(archive.Start(&cluster_.at(0).node()).ok());
  EXPECT_FALSE(archive.is_enabled());
  archive.Stop();
}

TEST_F(ReadinessTest, AMemberIsJoiningUntilItHasANameAndAPlaceInTheConfig) {
  node::NodeStatus status = cluster_.at(0).node().status();
  const auto name = [&](const std::string& text) {
    status.membership = std::make_shared<node::Membership>(
        std::vector<node::MemberInfo>{{.id = status.id, .name = text}});
  };
  name("");
  EXPECT_TRUE(IsJoining(status));
  name("one");
  EXPECT_FALSE(IsJoining(status));
  status.config = nullptr;
  EXPECT_TRUE(IsJoining(status));
}

TEST_F(ReadinessTest, AMemberThatWillVoteIsJoiningUntilItDoes) {
  node::Node& leader = cluster_.at(0).node();
  node_test::SimMember& joiner = cluster_.Add();
  ASSERT_TRUE(joiner.InstallAsJoiner().ok());
  leader.ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = joiner.id()}},
       .members = {{.id = joiner.id(), .name = "new", .votes_once_started = true}}},
      [](const node::ProposalOutcome&) {});
  ASSERT_TRUE(joiner.Start().ok());
  const auto has_joined = [&] { return !IsJoining(joiner.node().status()); };
  EXPECT_FALSE(cluster_.world().RunUntil(has_joined, 5'000'000));
  ASSERT_TRUE(joiner.node().holds_state());
  leader.ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kPromoteWhenCaughtUp, .id = joiner.id()}}},
      [](const node::ProposalOutcome&) {});
  EXPECT_TRUE(cluster_.world().RunUntil(has_joined, 5'000'000));
}

TEST(NodeLog, LogsAndCountsANewLeaderOnce) {
  const LoggedEvents events;
  const Config config;
  std::optional<NodeLog> log;
  const auto observe = [&](node_test::SimMember* member, node::Node::Environment* environment) {
    log.emplace(config, &member->clock()).Observe(environment);
  };
  node_test::SimCluster cluster({.members = 1, .on_environment = observe});
  ASSERT_TRUE(cluster.RunUntilSettled());
  cluster.world().RunFor(1'000'000);
  EXPECT_EQ(log->counts().leader_changes, 1u);
  const std::string self = HexNumber(cluster.at(0).id().value());
  ASSERT_EQ(events.Named("leader").size(), 1u);
  EXPECT_NE(events.Named("leader")[0].find("self=true msg=\"raft.node: " + self +
                                           " elected leader " + self),
            std::string::npos);
}

TEST(NodeLog, SaysWhetherForcingANewClusterHasChangedAnything) {
  const LoggedEvents events;
  Config config;
  config.repairs.force_new_cluster = true;
  LogOpenNode(config, {.cluster_id = 7}, {.cluster_id = 7});
  LogOpenNode(config, {.cluster_id = 7}, {.cluster_id = 8});
  EXPECT_EQ(events.Named("flag_note").size(), 1u);
  ASSERT_EQ(events.Named("new_cluster").size(), 1u);
  EXPECT_TRUE(events.Named("new_cluster")[0].starts_with("event=new_cluster cluster=8 previous=7"));
}

TEST(ConnectionFailures, CountsEveryFailureButLogsFew) {
  const LoggedEvents events;
  node_test::World world(1);
  const node_test::SimClock clock(&world, 0);
  world.RunFor(1);
  ConnectionFailures failures(&clock);
  for (int i = 0; i < 3; ++i) {
    failures.OnCut("peer", {.word = net::close_reasons::kKeepalive});
    failures.OnTlsFailed("peer", Unavailable("no certificate"));
  }
  EXPECT_EQ(events.Named("client_cut").size(), 1u);
  EXPECT_EQ(events.Named("client_tls_failed").size(), 1u);
  world.RunFor(LogThrottle::kEveryUs);
  failures.OnCut("peer", {.word = net::close_reasons::kKeepalive});
  EXPECT_TRUE(events.Named("client_cut").back().ends_with("omitted=2"));
  metrics::Page page;
  failures.AddTo(&page);
  for (const char* line :
       {"tls_failures_total 3\n", "{reason=\"keepalive\"} 4\n", "{reason=\"frame_flood\"} 0\n"}) {
    EXPECT_NE(page.ToString().find(line), std::string::npos) << line;
  }
}

}  // namespace
}  // namespace keel::server
