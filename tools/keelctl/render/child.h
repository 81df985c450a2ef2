// The program that `render` runs and supervises.
//
// The program has a session of its own, so that a restart ends all of its processes. While a Child
// exists, keelctl passes its signals on: INT and TERM to the program's process group, and
// HUP, QUIT, USR1, USR2 and WINCH to the program. Only one Child may exist, on the main thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Parses "HUP" or "SIGHUP".
[[nodiscard]] Result<int> ParseSignal(const std::string& name);
// Returns the words that run `command` by the shell. If it is one program, that program replaces
// the shell, so that it gets the signals.
[[nodiscard]] std::vector<std::string> ShellWords(const std::string& command);

class Child {
 public:
  struct Options {
    std::vector<std::string> words;
    // The time between TERM and KILL when the program is stopped.
    std::chrono::milliseconds kill_timeout{0};
  };
  explicit Child(Options options);
  // Stops the program, and the processes that it has left in its group.
  ~Child();
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  // `variables` are NAME=VALUE. The program must not run.
  Status Start(const std::vector<std::string>& variables);
  void Stop();
  void Signal(int number) const;
  [[nodiscard]] bool is_started() const;
  // Returns the exit code once the program has ended by itself or by a signal that was passed on.
  [[nodiscard]] std::optional<int> Poll();

 private:
  const Options options_;
};

}  // namespace keel::ctl
