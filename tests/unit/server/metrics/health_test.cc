// Tests the probes of a member whose apply role is in the middle of a long command, or hangs.
#include "server/metrics/health.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "tests/support/api/gateway.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::server {
namespace {

class HealthTest : public testing::Test {
 protected:
  // Leaves the leader with a committed entry that its apply role does not finish.
  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled() && cluster_.RunUntilEqual());
    member_ = cluster_.Leader();
    health_.emplace(metrics::Health::Environment{
        .node = &member_->node(), .executor = &thread_, .reader = &thread_, .is_ready = [] {
          return true;
        }});
    health_->AddProbesTo(&pages_);
    member_->SetApplyStalled(true);
    const std::string command = kv::EncodeCommand({.operation = kv::PutOp{.key = "k"}});
    member_->node().Propose({.command = Payload::Of(command), .done = [](const auto&...) {}});
    cluster_.world().RunFor(50'000);
  }
  int Probe(const std::string& path) {
    api_test::RecordingSink sink;
    thread_.Post([&] {
      (*pages_.Find("GET", path).handler)(net::HttpCall(&sink, {}),
                                          {.headers = net::Metadata(), .peer = {}});
    });
    while (!sink.is_done) RunBriefly();
    return sink.status;
  }
  // A simulated command takes no time, so the test counts its steps in its place.
  void RunBriefly() {
    auto& counts = const_cast<kv::OperationCounts&>(member_->node().operations());
    if (work_ != Work::kNone) counts.apply_steps.Add();
    if (work_ == Work::kLongCommand) counts.long_command_steps.Add();
    cluster_.world().RunFor(20'000);
  }

  node_test::SimCluster cluster_{node_test::SimCluster::Options()};
  node_test::SimExecutor thread_{&cluster_.world(), {}};
  node_test::SimMember* member_ = nullptr;
  std::optional<metrics::Health> health_;
  net::HttpTable pages_;
  enum class Work : uint8_t { kNone, kShortCommands, kLongCommand };
  Work work_ = Work::kNone;
};

TEST_F(HealthTest, ALongCommandFailsNoProbeAndCostsNoLeadership) {
  work_ = Work::kLongCommand;
  for (const uint64_t began_us = cluster_.world().now_us();
       cluster_.world().now_us() < began_us + 60'000'000;) {
    for (const char* path : {"/livez", "/readyz", "/health"}) ASSERT_EQ(Probe(path), 200) << path;
  }
  EXPECT_EQ(cluster_.Leader(), member_);
}

TEST_F(HealthTest, AnApplyRoleThatHangsFailsAllProbes) {
  for (const char* path : {"/livez", "/readyz", "/health"}) EXPECT_EQ(Probe(path), 503) << path;
}

// Other members are faster, so its clients should go to them.
TEST_F(HealthTest, AMemberThatIsSlowWithOrdinaryWritesIsAliveButNotReady) {
  work_ = Work::kShortCommands;
  EXPECT_EQ(Probe("/readyz"), 503);
  EXPECT_EQ(Probe("/health"), 503);
  EXPECT_EQ(Probe("/livez"), 200);
}

TEST_F(HealthTest, ProgressDoesNotMakeAMemberWithoutAMajorityReady) {
  work_ = Work::kLongCommand;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (&cluster_.at(i) != member_) cluster_.at(i).SetPaused(true);
  }
  EXPECT_EQ(Probe("/readyz"), 503);
  EXPECT_EQ(Probe("/livez"), 200);
}

}  // namespace
}  // namespace keel::server
