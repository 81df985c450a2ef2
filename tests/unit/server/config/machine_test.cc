#include "server/config/machine.h"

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

TEST(ShareMachine, TwoStoresAndAllPortsFitIntoTheOpenFiles) {
  for (const uint64_t files : {1'024, 2'048, 4'096, 20'000, 65'536, 524'288, 1 << 30}) {
    for (const uint64_t memory_mib : {256, 2'048, 65'536, 1 << 20}) {
      const MachineLimits limits = ShareMachine({.memory_bytes = memory_mib << 20, .files = files});
      const uint64_t store = limits.open_sstables + limits.open_value_files;
      const uint64_t ports = limits.client_connections + 2 * limits.side_port_connections;
      EXPECT_LE(2 * store + ports * 9 / 8 + 200, files) << memory_mib << " MiB";
    }
  }
}

TEST(ShareMachine, TheMemoryLimitsConnectionsAndSSTablesIfFilesArePlenty) {
  const MachineLimits small = ShareMachine({.memory_bytes = uint64_t{512} << 20, .files = 524'288});
  EXPECT_EQ(small.client_connections, 4'096u);
  EXPECT_LT(small.open_sstables, 300);
  const MachineLimits large = ShareMachine({.memory_bytes = uint64_t{16} << 30, .files = 524'288});
  EXPECT_EQ(large.client_connections, 131'072u);
  EXPECT_GT(large.open_sstables, 5'000);
}

TEST(ShareMachine, GivesClientsAQuarterOfALowLimit) {
  EXPECT_EQ(ShareMachine({.files = 800}).client_connections, 200u);
  EXPECT_EQ(ShareMachine({.files = 100}).client_connections, 25u);
}

TEST(FileLimit, RaisesTheSoftLimitToTheHardLimit) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  const rlimit low{.rlim_cur = 512, .rlim_max = before.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &low), 0);
  EXPECT_EQ(RaiseFileLimit(), before.rlim_max);
  rlimit after{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &after), 0);
  EXPECT_EQ(after.rlim_cur, before.rlim_max);
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &before), 0);
}

TEST(FileLimit, GrowsTheTableOfFilesInAdvance) {
  const uint64_t files = RaiseFileLimit();
  std::ifstream status("/proc/self/status");
  std::string word;
  while (status >> word && word != "FDSize:") continue;
  uint64_t slots = 0;
  status >> slots;
  EXPECT_GE(slots, std::min<uint64_t>(files, 100'000));
}

}  // namespace
}  // namespace keel::server
