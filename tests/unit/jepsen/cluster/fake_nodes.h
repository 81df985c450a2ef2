// Clusters whose nodes are copies of the test program itself. An environment variable tells such a
// node how to behave: it opens its client port and either exits on SIGTERM ("polite") or ignores it
// ("stubborn"). A "late" node notices a disk fault only after the disk works again, and then exits.
//
// A test program that uses this header must call RunTests as its main function.
#pragma once

#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "jepsen/cluster/cluster.h"
#include "jepsen/shim/control.h"

namespace keel::jepsen {

inline constexpr const char* kStopModeVariable = "CLUSTER_TEST_MANNERS";

inline int NoticeLate() {
  const int file = ::open(std::getenv(kShimControlVariable), O_RDWR);
  void* page = ::mmap(nullptr, sizeof(ShimControl), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  auto* control = static_cast<ShimControl*>(page);
  while (control->fails_writes == 0) ::usleep(1'000);
  control->failed_writes++;
  while (control->fails_writes != 0) ::usleep(1'000);
  return 1;
}

// Runs a fake node and returns its exit code if it ever exits.
inline int Serve(int argc, char** argv, std::string_view manners) {
  ::signal(SIGTERM, manners == "polite" ? SIG_DFL : SIG_IGN);
  for (int i = 1; i < argc; i++) {
    const std::string_view word = argv[i];
    if (!word.starts_with("--listen-client-urls=")) continue;
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(static_cast<uint16_t>(std::atoi(&word[word.rfind(':') + 1])));
    const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
    const int yes = 1;
    ::setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    if (::bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof(address)) != 0) return 1;
    if (::listen(listener, 16) != 0) return 1;
  }
  while (manners != "late") ::pause();
  return NoticeLate();
}

class FakeNodesTest : public testing::Test {
 protected:
  void Start(Target target, const std::string& manners) {
    // A node that obeys SIGTERM must not be killed because it had to wait for a CPU.
    if (manners == "polite") stop_timeout_ = std::chrono::minutes(1);
    MakeDirectory();
    StartIn(target, [manners](size_t) {
      return std::vector<std::string>{std::string(kStopModeVariable) + "=" + manners};
    });
  }
  void MakeDirectory() {
    directory_ = testing::TempDir() + "keel_cluster_test_" + std::to_string(::getpid());
    std::filesystem::remove_all(directory_);
    std::filesystem::create_directories(directory_);
  }
  void StartIn(Target target, std::function<std::vector<std::string>(size_t)> environment) {
    std::error_code error;
    auto cluster =
        Cluster::Start({.target = target,
                        .program = std::filesystem::read_symlink("/proc/self/exe", error),
                        .directory = directory_,
                        .nodes = 3,
                        .attached = {},
                        .flags = {},
                        .stop_timeout = stop_timeout_,
                        .environment = std::move(environment)});
    ASSERT_TRUE(cluster.ok()) << cluster.status();
    cluster_ = *std::move(cluster);
  }
  void TearDown() override {
    cluster_.reset();
    std::filesystem::remove_all(directory_);
  }

  std::chrono::milliseconds stop_timeout_{300};
  std::string directory_;
  std::unique_ptr<Cluster> cluster_;
};

inline int RunTests(int argc, char** argv) {
  if (const char* manners = std::getenv(kStopModeVariable)) return Serve(argc, argv, manners);
  testing::InitGoogleTest(&argc, argv);
  return RUN_ALL_TESTS();
}

}  // namespace keel::jepsen
