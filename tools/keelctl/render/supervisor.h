// Runs the program of `render`, and its hooks.
//
// Each has a session of its own, so that keelctl can end all of its processes, and gets TERM if
// keelctl is killed. While a Supervisor exists, keelctl passes its signals on: INT and TERM to the
// program's process group, and HUP, QUIT, USR1, USR2 and WINCH to the program. Only one Supervisor
// may exist. Use everything here on the main thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

// Parses "HUP" or "SIGHUP".
[[nodiscard]] Result<int> ParseSignal(const std::string& name);
// Runs a command and returns its exit code. If keelctl must stop first, it kills the command's
// processes and returns CANCELLED. `variables` are NAME=VALUE. If `output` is given, it gets the
// end of what the command has printed.
[[nodiscard]] Result<int> RunUntilStopped(const std::vector<std::string>& words,
                                          const std::vector<std::string>& variables,
                                          std::string* output = nullptr);

class Supervisor {
 public:
  struct Options {
    std::vector<std::string> words;
    // The time between TERM and KILL when the program is stopped.
    std::chrono::milliseconds kill_timeout{0};
  };
  explicit Supervisor(Options options);
  // Stops the program, and the processes that it has left in its group.
  ~Supervisor();
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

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
