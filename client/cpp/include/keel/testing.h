// Tests with faults for GoogleTest. Explore() tries each fault at each call of a function:
//
//   TEST(Checkout, ChargesOnce) {
//     keel::Explore({.setup = OpenAccount, .program = Checkout, .check = ExpectOneCharge});
//   }
//
// The fixture SandboxTest gives a test a cluster of its own, which the test breaks by hand:
//
//   using CheckoutTest = keel::SandboxTest;
//   TEST_F(CheckoutTest, SurvivesAFrozenLeader) {
//     keel::Client& client = Connect();
//     Freeze("leader");
//     EXPECT_TRUE(client.Put("order/1", "paid").ok());
//   }
//
// The cluster runs on free ports, until the test or its process ends. It needs the programs
// keel-sandbox and keeld, in the folder that KEEL_BIN names or else in PATH. All code is in this
// header, so that libkeel does not depend on GoogleTest. Use it on the thread of the test.
#pragma once

#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <concepts>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <functional>
#include <future>
#include <iostream>
#include <list>
#include <optional>
#include <sstream>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/client.h"

namespace keel {
namespace internal {

// Runs keel-sandbox with one socket as its input and output. It stops when that input ends.
class SandboxProcess {
 public:
  struct End {
    bool is_ok = false;
    std::string text;
  };
  explicit SandboxProcess(const std::string& arguments) {
    const char* const folder = std::getenv("KEEL_BIN");
    std::vector<std::string> words = {std::filesystem::path(folder == nullptr ? "" : folder) /
                                      "keel-sandbox"};
    std::istringstream text(arguments);
    for (std::string word; text >> word;) words.push_back(word);
    std::vector<char*> argv(words.size() + 1);
    for (size_t i = 0; i < words.size(); ++i) argv[i] = words[i].data();
    int ends[2] = {-1, -1};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return;
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
      ::posix_spawn_file_actions_adddup2(&actions, ends[1], stream);
    }
    if (::posix_spawnp(&pid_, argv[0], &actions, nullptr, argv.data(), environ) != 0) pid_ = 0;
    ::posix_spawn_file_actions_destroy(&actions);
    ::close(ends[1]);
    socket_ = ends[0];
  }
  SandboxProcess(const SandboxProcess&) = delete;
  SandboxProcess& operator=(const SandboxProcess&) = delete;
  ~SandboxProcess() {
    Finish();
    ::close(socket_);
  }

  // Returns nothing at the end of the output.
  [[nodiscard]] std::optional<std::string> ReadLine() const {
    std::string line;
    for (char byte = 0; TEMP_FAILURE_RETRY(::read(socket_, &byte, 1)) == 1; line += byte) {
      if (byte == '\n') return line;
    }
    return line.empty() ? std::nullopt : std::optional(line);
  }
  // Any thread may call it. Linux sends a line in one piece, because it is cut to a few pages.
  void WriteLine(std::string line) const {
    constexpr size_t kLineBytesMax = 16'000;
    std::replace(line.begin(), line.end(), '\n', '\v');
    line = line.substr(0, kLineBytesMax) + '\n';
    TEMP_FAILURE_RETRY(::send(socket_, line.data(), line.size(), MSG_NOSIGNAL));
  }
  End Finish() {
    if (pid_ == 0) {
      return {false, "cannot run keel-sandbox: install it, or set KEEL_BIN to its folder"};
    }
    ::shutdown(socket_, SHUT_WR);
    std::string text;
    while (const auto line = ReadLine()) text += *line + '\n';
    int status = -1;
    TEMP_FAILURE_RETRY(::waitpid(pid_, &status, 0));
    pid_ = 0;
    return {status == 0, std::move(text)};
  }

 private:
  pid_t pid_ = 0;
  int socket_ = -1;
};

// A function of an Exploration. It has no empty state, so a forgotten one does not compile.
class ExploredFunction {
 public:
  template <std::invocable<const Client&> Function>
  // NOLINTNEXTLINE(google-explicit-constructor): a test names its lambdas without this type.
  ExploredFunction(Function function)
      : function_([function = std::move(function)](const Client& client) mutable {
          using Returned = std::invoke_result_t<Function&, const Client&>;
          if constexpr (std::same_as<Returned, Status>) {
            OrThrow(function(client));
          } else {
            static_assert(std::is_void_v<Returned>,
                          "a function of Explore() must return nothing or a Status");
            function(client);
          }
        }) {}

  // Calls the function with a new client, and returns "ok", or "failed" and the reasons.
  [[nodiscard]] std::string Call(const Options& options) const {
    using Reporter = ::testing::ScopedFakeTestPartResultReporter;
    ::testing::TestPartResultArray results;
    const Reporter reporter(Reporter::INTERCEPT_ONLY_CURRENT_THREAD, &results);
    std::ostringstream thrown, failed;
    try {
      function_(Client(options));
    } catch (const std::exception& error) {
      thrown << error.what() << '\n';
    } catch (...) {
      thrown << "the function has thrown an unknown exception\n";
    }
    for (int i = 0; i < results.size(); ++i) {
      const ::testing::TestPartResult& each = results.GetTestPartResult(i);
      if (each.passed()) continue;
      if (each.file_name() != nullptr)
        failed << each.file_name() << ':' << each.line_number() << ": ";
      failed << each.message() << '\n';
    }
    const std::string reasons = failed.str() + thrown.str();
    return reasons.empty() ? "ok" : "failed " + reasons;
  }

 private:
  std::function<void(const Client&)> function_;
};

}  // namespace internal

// Each function takes a `const Client&`, and returns nothing or a Status. It fails if it returns an
// error, throws, or fails an EXPECT or ASSERT on its own thread. The runs follow one another, so
// the functions may share variables that the setup resets. The program and the rival can overlap.
struct Exploration {
  // Stores the data that the program needs.
  std::optional<internal::ExploredFunction> setup = {};
  // One of its calls gets a fault. If it fails, it is called once more.
  internal::ExploredFunction program;
  // Another client that wants the same data. It may fail.
  std::optional<internal::ExploredFunction> rival = {};
  // Fails if the data is wrong after the run.
  internal::ExploredFunction check;
  // For each client. To confirm a finding can take as long as the timeout.
  Options options = {};
  // For `keel-sandbox explore`, separated by spaces, as in "--faults=pause".
  std::string flags = {};
};

// Runs the functions once for each call of the program and each fault (docs/reference/explore.md),
// and prints the report. The test fails if a check does, or if nothing can be explored.
inline void Explore(const Exploration& test) {
  internal::SandboxProcess sandbox("explore --fixture " + test.flags +
                                   (test.setup ? " setup" : "") + (test.rival ? " rival" : ""));
  std::vector<std::future<void>> calls;
  std::string report;
  while (const auto line = sandbox.ReadLine()) {
    if (!line->starts_with("@start ")) {
      report += *line + '\n';
      continue;
    }
    std::string start, id, role, endpoint;
    std::istringstream(*line) >> start >> id >> role >> endpoint;
    const internal::ExploredFunction& function = role == "setup"   ? test.setup.value()
                                                 : role == "rival" ? test.rival.value()
                                                 : role == "check" ? test.check
                                                                   : test.program;
    Options options = test.options;
    options.endpoints = {endpoint};
    calls.push_back(std::async(std::launch::async, [&sandbox, &function, id, options] {
      sandbox.WriteLine(id + " " + function.Call(options));
    }));
  }
  if (const auto end = sandbox.Finish(); end.is_ok) {
    std::cout << report << std::flush;
  } else {
    ADD_FAILURE() << report << end.text;
  }
  // A thread cannot be stopped, and it must not outlive the variables of the test.
  for (const std::future<void>& call : calls) {
    if (call.wait_for(std::chrono::seconds(10)) == std::future_status::ready) continue;
    std::cout << "A function of Explore() does not return, so all tests end here." << std::endl;
    std::_Exit(1);
  }
}

// The faults take the words of keel-sandbox's commands, such as "leader", "n1,n2" or
// "all clients --one-way". Each returns when it is in effect, and they add up until Heal. An error
// fails the test.
class SandboxTest : public ::testing::Test {
 protected:
  // The cluster has 1, 3 or 5 members, and each keeld gets the flags, which are separated by
  // spaces.
  explicit SandboxTest(int members = 3, const std::string& flags = "")
      : sandbox_("start --fixture --nodes=" + std::to_string(members) + " -- " + flags) {
    const std::string line = sandbox_.ReadLine().value_or("");
    if (!line.starts_with("127.")) {
      Fail(line + "\n" + sandbox_.Finish().text);
      return;
    }
    std::istringstream list(line);
    for (std::string each; std::getline(list, each, ',');) endpoints_.push_back(each);
  }

  // The addresses of the members n1, n2 and so on.
  [[nodiscard]] const std::vector<std::string>& endpoints() const { return endpoints_; }
  // Returns a new client with these other options, which lives until the end of the test.
  [[nodiscard]] Client& Connect(Options options = {}) {
    // Without any endpoint, the client would use the cluster that the environment names.
    options.endpoints = endpoints_.empty() ? std::vector<std::string>{"127.0.0.1:1"} : endpoints_;
    return clients_.emplace_back(std::move(options));
  }

  // Cuts a member off from the others, as in "leader", or a link, as in "n1 clients".
  void Cut(const std::string& links) { RunCommand("cut " + links); }
  // Delays each sync, as in "7s" for all members, or "7s leader".
  void SlowDisk(const std::string& words) { RunCommand("slow-disk " + words); }
  // Suspends members. Their connections stay open and silent.
  void Freeze(const std::string& members) { RunCommand("freeze " + members); }
  // Kills members with SIGKILL.
  void Kill(const std::string& members) { RunCommand("kill " + members); }
  // Ends all faults, and waits until every member serves.
  void Heal() { RunCommand("heal"); }
  // Runs any command of keel-sandbox, such as "delay 50ms", and returns its output.
  std::string RunCommand(const std::string& command) {
    if (endpoints_.empty()) return "";
    const std::string port = endpoints_[0].substr(endpoints_[0].find(':') + 1);
    auto end = internal::SandboxProcess("--port=" + port + " " + command).Finish();
    if (!end.is_ok) Fail(end.text);
    if (end.text.ends_with('\n')) end.text.pop_back();
    return end.text;
  }

 private:
  // After a fatal failure in the constructor, GoogleTest does not run the test.
  static void Fail(const std::string& reason) { GTEST_FAIL() << reason; }

  internal::SandboxProcess sandbox_;
  std::vector<std::string> endpoints_;
  std::list<Client> clients_;
};

}  // namespace keel
