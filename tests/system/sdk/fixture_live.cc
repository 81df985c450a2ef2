// Tests the fixture for GoogleTest, which starts its own cluster.
#include <functional>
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

}  // namespace
}  // namespace keel
