#include <gtest/gtest.h>

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/admin.pb.h"
#include "server/api/limits/memory_monitor.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

using server_api::Account;
using server_api::MemoryBudget;
using server_api::Reservation;

class MemoryBudgetTest : public testing::Test {
 protected:
  // Returns how much more the consumer has got.
  size_t Fill(Account account, const std::string& consumer) {
    Reservation& held = held_.emplace_back(budget_, account, consumer);
    while (held.TryResize(held.size_bytes() + 10).ok()) {
    }
    return held.size_bytes();
  }

  const std::shared_ptr<MemoryBudget> budget_ = std::make_shared<MemoryBudget>(64'000);
  std::list<Reservation> held_;
};

TEST_F(MemoryBudgetTest, TheLargestConsumerIsRefusedWhileOthersGrow) {
  EXPECT_EQ(Fill(Account::kScans, "ann"), 30'000u);
  EXPECT_EQ(Fill(Account::kScans, "ann"), 0u);
  EXPECT_EQ(Fill(Account::kScans, "bob"), 7'500u);
  held_.clear();
  EXPECT_EQ(budget_->used_bytes(), 0u);
}

TEST_F(MemoryBudgetTest, FullAccountsLeaveRoomForTheOthersAndShareOneTotal) {
  budget_->CountConnections(budget_->LimitBytes(Account::kConnections));
  for (const Account account : {Account::kRequests, Account::kScans, Account::kWatchers}) {
    EXPECT_EQ(Fill(account, "ann"), 6'000u);
  }
  EXPECT_LE(budget_->used_bytes(), 64'000u);
}

TEST_F(MemoryBudgetTest, AfterTheRoomHasShrunkNewcomersStillGetALittle) {
  Fill(Account::kScans, "ann");
  budget_->SetRoom(16'000);
  EXPECT_TRUE(held_.back().TryResize(29'000).ok());
  EXPECT_GT(Fill(Account::kScans, "bob"), 0u);
  for (int i = 0; i < 1'000; ++i) Fill(Account::kScans, std::to_string(i));
  EXPECT_LT(budget_->used_bytes(), 33'000u);
}

TEST_F(MemoryBudgetTest, FreePagesGoFirstThenCachesAndThenTheRoomOfClients) {
  World world(1);
  node_test::SimExecutor executor(&world, {});
  size_t free = 100;
  size_t cheap = 100;
  size_t costly = 100;
  size_t rest = 0;
  bool is_short = false;
  server_api::MemoryMonitor monitor(
      {.shares = {.limit_bytes = 1'000, .target_bytes = 750, .clients_bytes_max = 500},
       .budget = budget_,
       .executor = &executor,
       .process_bytes = [&] { return free + cheap + costly + rest + budget_->used_bytes(); },
       .release_free_pages = [&] { free = 0; },
       .caches = {{"cheap", [&] { return cheap; }, [&] { cheap = 0; }},
                  {"costly", [&] { return costly; }, [&] { costly = 0; }}},
       .on_short = [&](bool is) { is_short = is; }});
  monitor.Start();
  budget_->CountConnections(400);
  using Sizes = std::vector<size_t>;
  const auto with_rest = [&](size_t bytes) {
    rest = bytes;
    world.RunFor(1'000'000);
    return Sizes{free, cheap, costly, budget_->room_bytes()};
  };
  EXPECT_EQ(with_rest(0), (Sizes{100, 100, 100, 500}));
  EXPECT_EQ(with_rest(100), (Sizes{0, 100, 100, 500}));
  EXPECT_FALSE(is_short);
  EXPECT_EQ(with_rest(200), (Sizes{0, 0, 100, 500}));
  EXPECT_EQ(with_rest(400), (Sizes{0, 0, 0, 350}));
  EXPECT_EQ(with_rest(900), (Sizes{0, 0, 0, 125}));
  EXPECT_EQ(with_rest(0), (Sizes{0, 0, 0, 500}));
  EXPECT_TRUE(is_short);
  world.RunFor(60'000'000);
  EXPECT_FALSE(is_short);
}

TEST(MemoryLimits, SmallRequestsPassWithoutAnyRoom) {
  ApiCluster::Options options;
  options.services.memory.clients_bytes_max = 0;
  ApiCluster cluster(options);
  const auto first = cluster.Put("small", "1");
  ASSERT_TRUE(first.status.ok());
  EXPECT_EQ(cluster.Put("large", std::string(10'000, 'v')).status.code(), Code::kResourceExhausted);
  EXPECT_EQ(cluster.Put("small", "2").response.header().revision(),
            first.response.header().revision() + 1);
}

TEST(MemoryLimits, ASettingLimitsTheLeasesOfTheCluster) {
  ApiCluster cluster(ApiCluster::Options{});
  pb::LeaseGrantRequest request;
  request.set_ttl(600);
  const auto grant = [&] {
    return cluster.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", request)
        .status.code();
  };
  EXPECT_EQ(grant(), Code::kOk);
  for (const char* limit : {"2", "3"}) {
    api::SetSettingRequest set;
    set.set_name("max-leases");
    set.set_new_value(limit);
    ASSERT_TRUE(cluster.Call<api::SettingsResponse>("/keel.api.Admin/SetSetting", set).status.ok());
    EXPECT_EQ(grant(), Code::kOk);
    EXPECT_EQ(grant(), Code::kResourceExhausted);
  }
}

TEST(MemoryLimits, WatchersAreLimitedAcrossStreamsAndFreedByACancel) {
  ApiCluster::Options options;
  options.services.memory.clients_bytes_max = 80'000;
  ApiCluster cluster(options);
  Stream first(&cluster, "/etcdserverpb.Watch/Watch");
  Stream second(&cluster, "/etcdserverpb.Watch/Watch");
  const auto is_created = [](Stream* stream) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(std::string(10'000, 'k'));
    stream->Send(request);
    pb::WatchResponse response;
    return stream->Next(&response) && !response.canceled();
  };
  EXPECT_TRUE(is_created(&first));
  EXPECT_FALSE(is_created(&second));
  first.Cancel();
  cluster.RunFor(1'000);
  EXPECT_TRUE(is_created(&second));
}

}  // namespace
}  // namespace keel::api_test
