// Tests the fixture and the exploration for GoogleTest, which start their own clusters.
#include <gtest/gtest-spi.h>

#include <chrono>
#include <functional>
#include <stdexcept>
#include <string>

#include "keel/kv.h"
#include "keel/testing.h"

namespace keel {
namespace {

TEST_F(SandboxTest, AWriteSurvivesEachFaultOfTheLeader) {
  ASSERT_EQ(endpoints().size(), 3U);
  const Kv kv = Connect({.timeout = std::chrono::minutes(2)});
  const auto write_during = [&](const std::function<void()>& fault) {
    const std::string leader = RunCommand("leader");
    fault();
    EXPECT_TRUE(kv.Put("order/1", "paid").ok());
    EXPECT_NE(RunCommand("leader"), leader);
    Heal();
  };
  write_during([&] { Freeze("leader"); });
  write_during([&] { Cut("leader"); });
  write_during([&] { Kill("leader"); });
}

TEST_F(SandboxTest, AWriteSurvivesASlowDisk) {
  SlowDisk("10ms n1");
  EXPECT_NE(RunCommand("status").find("Each sync of n1 is delayed by 10 ms"), std::string::npos);
  const Kv kv = Connect({.timeout = std::chrono::minutes(2)});
  EXPECT_TRUE(kv.Put("order/1", "paid").ok());
}

// The program and the rival each pay once. Only one fault is tried, to keep the test short.
void ExplorePayments(const std::function<Status(const Client&, const std::string&)>& pay) {
  Explore({
      .setup = [](const Client& client) { OrThrow(client.Put("balance", "100")); },
      .program = [&](const Client& client) { return pay(client, "first"); },
      .rival = [&](const Client& client) { return pay(client, "second"); },
      .check =
          [](const Client& client) {
            ASSERT_EQ(OrThrow(client.Get<int>("balance")).value(), 40) << "one\ntwo";
          },
      .options = {.first_contact_timeout = std::chrono::minutes(1)},
      .flags = "--faults=kill-after",
  });
}

TEST(ExploreTest, FindsAPaymentThatIsChargedTwice) {
  const auto pay = [](const Kv& kv, const std::string&) { return kv.Add("balance", -30).status(); };
  EXPECT_NONFATAL_FAILURE(ExplorePayments(pay), "Which is: 10");
}

TEST(ExploreTest, PassesAPaymentThatIsRecordedWithItsCharge) {
  ExplorePayments([](const Kv& kv, const std::string& order) {
    const Txn txn =
        Txn().If(Missing(order)).Then(AddRequest("balance", -30), PutRequest(order, "paid"));
    return kv.Commit(txn).status();
  });
}

TEST(ExploreTest, AnExceptionWithoutAFaultFailsTheTest) {
  const Exploration test{.program = [](const Client&) { throw std::runtime_error("no teapot"); },
                         .check = [](const Client&) {}};
  EXPECT_NONFATAL_FAILURE(Explore(test), "no teapot");
}

}  // namespace
}  // namespace keel
