// A fixture for GoogleTest, which gives each test a cluster of its own that it can break.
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

#include <gtest/gtest.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <list>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "keel/client.h"

namespace keel {

// The faults take the words of keel-sandbox's commands, such as "leader", "n1,n2" or
// "all clients --one-way". Each returns when it is in effect, and they add up until Heal. An error
// fails the test.
class SandboxTest : public ::testing::Test {
 protected:
  // The cluster has 1, 3 or 5 members, and each keeld gets the flags, which are separated by
  // spaces.
  explicit SandboxTest(int members = 3, const std::string& flags = "")
      : sandbox_("start --fixture --nodes=" + std::to_string(members) + " -- " + flags) {
    const std::string line = sandbox_.ReadUntil('\n');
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
    Process::End end = Process("--port=" + port + " " + command).Finish();
    if (!end.is_ok) Fail(end.text);
    if (end.text.ends_with('\n')) end.text.pop_back();
    return end.text;
  }

 private:
  // Runs keel-sandbox with one socket as its input and output. It stops when that input ends.
  class Process {
   public:
    struct End {
      bool is_ok = false;
      std::string text;
    };
    explicit Process(const std::string& arguments) {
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
    Process(const Process&) = delete;
    Process& operator=(const Process&) = delete;
    ~Process() {
      Finish();
      ::close(socket_);
    }

    std::string ReadUntil(std::optional<char> last) const {
      std::string text;
      for (char byte = 0; TEMP_FAILURE_RETRY(::read(socket_, &byte, 1)) == 1 && byte != last;) {
        text += byte;
      }
      return text;
    }
    End Finish() {
      if (pid_ == 0) {
        return {false, "cannot run keel-sandbox: install it, or set KEEL_BIN to its folder"};
      }
      ::shutdown(socket_, SHUT_WR);
      std::string text = ReadUntil(std::nullopt);
      int status = -1;
      TEMP_FAILURE_RETRY(::waitpid(pid_, &status, 0));
      pid_ = 0;
      return {status == 0, std::move(text)};
    }

   private:
    pid_t pid_ = 0;
    int socket_ = -1;
  };

  // After a fatal failure in the constructor, GoogleTest does not run the test.
  static void Fail(const std::string& reason) { GTEST_FAIL() << reason; }

  Process sandbox_;
  std::vector<std::string> endpoints_;
  std::list<Client> clients_;
};

}  // namespace keel
