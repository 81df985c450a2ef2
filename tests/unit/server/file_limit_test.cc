#include "server/file_limit.h"

#include <gtest/gtest.h>

#include <sys/resource.h>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include <algorithm>
#include <fstream>
#include <string>

namespace keel::server {
namespace {

TEST(MemoryLimit, IsTheLowestOfTheMachineAndAllControlGroups) {
  std::string root = testing::TempDir() + "keel-cgroup-XXXXXX";
  ASSERT_NE(::mkdtemp(root.data()), nullptr);
  std::filesystem::create_directories(root + "/pods/keel");
  std::filesystem::create_directories(root + "/memory");
  std::ofstream(root + "/pods/keel/memory.max") << "max\n";
  std::ofstream(root + "/pods/memory.max") << "500\n";
  std::ofstream(root + "/memory/memory.limit_in_bytes") << "300\n";
  EXPECT_EQ(MemoryLimitBytes({1000, "0::/pods/keel\n", root}), 500u);
  EXPECT_EQ(MemoryLimitBytes({400, "0::/pods/keel\n", root}), 400u);
  EXPECT_EQ(MemoryLimitBytes({1000, "5:cpu:/\n4:memory:/hidden\n0::/\n", root}), 300u);
  EXPECT_EQ(MemoryLimitBytes({1000, "0::/\n", root}), 1000u);
  std::filesystem::remove_all(root);
}

TEST(CoreLimit, IsTheLowestOfTheMachineAndAllControlGroups) {
  std::string root = testing::TempDir() + "keel-cgroup-XXXXXX";
  ASSERT_NE(::mkdtemp(root.data()), nullptr);
  for (const char* group : {"/pods/keel", "/small", "/cpu/docker"}) {
    std::filesystem::create_directories(root + group);
  }
  std::ofstream(root + "/pods/keel/cpu.max") << "max 100000\n";
  std::ofstream(root + "/pods/cpu.max") << "450000 100000\n";
  std::ofstream(root + "/small/cpu.max") << "10000 100000\n";
  std::ofstream(root + "/cpu/cpu.cfs_quota_us") << "-1\n";
  std::ofstream(root + "/cpu/cpu.cfs_period_us") << "100000\n";
  std::ofstream(root + "/cpu/docker/cpu.cfs_quota_us") << "300000\n";
  std::ofstream(root + "/cpu/docker/cpu.cfs_period_us") << "50000\n";
  EXPECT_EQ(CoreLimit({64, "0::/pods/keel\n", root}), 4u);
  EXPECT_EQ(CoreLimit({2, "0::/pods/keel\n", root}), 2u);
  EXPECT_EQ(CoreLimit({64, "0::/small\n", root}), 1u);
  EXPECT_EQ(CoreLimit({64, "4:cpu,cpuacct:/docker\n0::/\n", root}), 6u);
  EXPECT_EQ(CoreLimit({64, "5:cpuset:/docker\n4:cpu:/\n", root}), 64u);
  std::filesystem::remove_all(root);
}

TEST(FileLimit, ReservesFilesForTheStateTheLogAndThePeers) {
  EXPECT_EQ(ConnectionsMax(1'000'000, 20'000), 20'000u);
  EXPECT_EQ(ConnectionsMax(kFilesReserved + 9'000, 20'000), 8'000u);
  EXPECT_EQ(ConnectionsMax(kFilesReserved + 2'700, 20'000), 2'400u);
}

TEST(FileLimit, GivesClientsAQuarterOfALowLimit) {
  EXPECT_EQ(ConnectionsMax(800, 20'000), 200u);
  EXPECT_EQ(ConnectionsMax(100, 20'000), 25u);
}

TEST(FileLimit, RaisesTheSoftLimitToTheHardLimit) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  const rlimit low{.rlim_cur = 512, .rlim_max = before.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &low), 0);
  const Result<FileLimit> raised = RaiseFileLimit();
  ASSERT_TRUE(raised.ok()) << raised.status();
  EXPECT_EQ(raised->at_start, 512u);
  EXPECT_EQ(raised->now, before.rlim_max);
  rlimit after{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &after), 0);
  EXPECT_EQ(after.rlim_cur, before.rlim_max);
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &before), 0);
}

TEST(FileLimit, GrowsTheTableOfFilesInAdvance) {
  const Result<FileLimit> raised = RaiseFileLimit();
  ASSERT_TRUE(raised.ok()) << raised.status();
  std::ifstream status("/proc/self/status");
  std::string word;
  while (status >> word && word != "FDSize:") continue;
  uint64_t slots = 0;
  status >> slots;
  EXPECT_GE(slots, std::min<uint64_t>(raised->now, 20'000 + kFilesReserved));
}

}  // namespace
}  // namespace keel::server
