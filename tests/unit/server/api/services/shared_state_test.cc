// Tests of two client threads of one member, at moments that real threads rarely hit.
#include "server/api/services/shared_state.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

// Adds a second client thread to member 0, whose client is root or ann by certificate.
class TwoClientThreadsTest : public AuthTest {
 protected:
  void StartSecond(const std::string& user) {
    services_ = std::make_unique<server_api::Services>(
        server_api::ServiceOptions(),
        server_api::Services::Environment{.node = &cluster_.sim().at(0).node(),
                                          .clock = &clock_,
                                          .client_thread = &client_thread_,
                                          .pool = &pool_,
                                          .client_threads = 2,
                                          .sibling = &cluster_.server(0).services()});
    methods_ = std::make_unique<net::MethodTable>();
    services_->Register(methods_.get());
    channel_ =
        std::make_unique<net::LocalChannel>(net::LocalChannel::Options{.methods = methods_.get(),
                                                                       .executor = &client_thread_,
                                                                       .clock = &clock_,
                                                                       .certificate_name = user});
  }
  void DestroySecond() {
    channel_.reset();
    services_.reset();
    methods_.reset();
  }
  void Send(const std::string& method, const google::protobuf::Message& request) {
    net::CallUnary(channel_.get(), {.path = method}, net::SerializeMessage(request),
                   [this](const net::UnaryResult& result) { results_.push_back(result.status); });
  }

  std::vector<Status> results_;
  node_test::SimClock clock_{&cluster_.world(), 0};
  node_test::SimExecutor client_thread_{&cluster_.world(), {}};
  node_test::SimExecutor pool_{&cluster_.world(), {0, 1'000}};
  std::unique_ptr<net::MethodTable> methods_;
  std::unique_ptr<server_api::Services> services_;
  std::unique_ptr<net::LocalChannel> channel_;
};

TEST_F(TwoClientThreadsTest, ARevokedPermissionTakesEffectOnAnotherThreadInTheMiddleOfItsRound) {
  StartSecond("ann");
  pb::RangeRequest get;
  get.set_key("a");
  get.set_serializable(true);
  Send("/etcdserverpb.KV/Range", get);
  ASSERT_TRUE(cluster_.RunUntil([&] { return results_.size() == 1; }));
  // The thread stops after it has taken a write, and before it has passed that to the node.
  pb::PutRequest put;
  put.set_key("a");
  Send("/etcdserverpb.KV/Put", put);
  client_thread_.Post([&] { client_thread_.SetStalled(true); });
  Send("/etcdserverpb.KV/Range", get);
  pb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("ann");
  revoke.set_role("a");
  Do<pb::AuthUserRevokeRoleResponse>("UserRevokeRole", revoke, "root");
  client_thread_.SetStalled(false);
  ASSERT_TRUE(cluster_.RunUntil([&] { return results_.size() == 3; }));
  EXPECT_EQ(results_, (std::vector<Status>{Status(), kDenied, kDenied}));
}

// The node and the pool go on, so a sanitizer finds any callback that uses a destroyed part.
TEST_F(TwoClientThreadsTest, WorkOfOtherThreadsMayEndAfterTheServices) {
  pb::PutRequest put;
  put.set_key("a");
  put.set_value(std::string(100'000, 'v'));
  pb::RangeRequest get;
  get.set_key("a");
  pb::RangeRequest list = get;
  list.set_range_end("b");
  v3electionpb::LeaderRequest leader;
  leader.set_name("a");
  for (uint64_t run_us = 0; run_us < 6'000; run_us += 300) {
    StartSecond("root");
    Send("/etcdserverpb.KV/Put", put);
    Send("/etcdserverpb.KV/Range", get);
    Send("/etcdserverpb.KV/Range", list);
    Send("/etcdserverpb.Lease/LeaseTimeToLive", pb::LeaseTimeToLiveRequest());
    Send("/etcdserverpb.Maintenance/Status", pb::StatusRequest());
    Send("/etcdserverpb.Maintenance/Hash", pb::HashRequest());
    Send("/v3electionpb.Election/Leader", leader);
    cluster_.RunFor(run_us);
    DestroySecond();
    cluster_.RunFor(100'000);
  }
  EXPECT_EQ(Put("a", As("ann")), Status());
}

}  // namespace
}  // namespace keel::api_test
