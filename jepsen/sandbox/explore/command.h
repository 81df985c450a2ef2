// The commands of a run. They are processes, or functions of a test that a fixture calls.
//
// Each run uses its commands on its own thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/sandbox/explore/roles.h"

namespace keel::jepsen::explore {

class Command {
 public:
  struct End {
    bool is_ok = false;
    std::string words;        // such as "exits with 1"
    bool is_missing = false;  // the shell cannot run the command
  };

  virtual ~Command() = default;

  // Returns nothing while it runs.
  virtual std::optional<End> Poll() = 0;
  // Kills all its processes. A function cannot be killed.
  virtual void Kill() = 0;
  // Returns whether one of its threads computes, or waits for a disk.
  [[nodiscard]] virtual bool IsBusy() const = 0;
  [[nodiscard]] virtual std::string Output() const = 0;
};

struct Launch {
  Role role = Role::kProgram;
  std::string endpoint;
  std::string log_path;
  std::vector<std::string> variables;  // NAME=VALUE, besides those for the endpoint
};
using Launcher = std::function<Result<std::unique_ptr<Command>>(const Launch&)>;

// Each role has a program and its arguments. No process outlives its Command, or the sandbox.
[[nodiscard]] Launcher LaunchProcesses(std::map<Role, std::vector<std::string>> arguments);
// Talks to a fixture on the standard streams (docs/reference/explore.md). Only one run at a time
// may use it.
[[nodiscard]] Launcher LaunchFunctions();
// Returns whether the fixture has closed the standard input. Any thread may call it.
[[nodiscard]] bool HasFixtureLeft();

}  // namespace keel::jepsen::explore
