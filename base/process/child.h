// A child process of the tool, which starts it, sends it signals and reaps it.
//
// The kernel kills the process when the thread that started it ends (PR_SET_PDEATHSIG), and the
// destructor kills and reaps it, so no process outlives the tool. The process inherits no file
// descriptor except its input and its log. Call all methods on one thread that lives as long as the
// tool.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/process/spawn.h"
#include "base/result.h"

namespace keel {

class Child {
 public:
  struct Options {
    std::vector<std::string> arguments;    // the program, then its arguments
    std::vector<std::string> environment;  // NAME=VALUE pairs, added to the environment of the tool
    std::string log_path;                  // file to which the output of the process is appended
    int input = SpawnOptions::kNullDevice;
    int network = -1;  // descriptor of a network namespace; -1 selects that of the tool
    // The process gets neither the environment of the tool nor the signals of its terminal.
    bool is_isolated = false;
  };
  static Result<std::unique_ptr<Child>> Start(const Options& options);

  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;
  ~Child();

  [[nodiscard]] pid_t pid() const { return pid_; }
  [[nodiscard]] bool IsRunning();
  // Whether IsRunning() has seen the process end with exit code 0.
  [[nodiscard]] bool has_succeeded() const { return ended_ == 0; }
  Status Send(int signal_number) const;
  // Returns the wait status, or nothing if the process is still running when the timeout expires.
  template <class Timeout>
  std::optional<int> WaitForEnd(Timeout timeout) {
    while (IsRunning() && !timeout.IsOver()) std::this_thread::sleep_for(kPollInterval);
    return ended_;
  }
  // Returns the state from /proc: R, S, D, T (stopped) or Z, or a space if the process no longer
  // exists.
  [[nodiscard]] char State() const;

 private:
  static constexpr std::chrono::milliseconds kPollInterval{2};

  explicit Child(pid_t pid) : pid_(pid) {}

  const pid_t pid_;
  std::optional<int> ended_;  // the wait status, set when the process has been reaped
};

}  // namespace keel
