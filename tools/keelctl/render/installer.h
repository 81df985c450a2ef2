// Puts the output of `render` into effect: checks and replaces the files, and then starts, signals
// or restarts the program.
//
// Use it on the main thread. The context and the plan must outlive it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/render/plan.h"
#include "tools/keelctl/render/supervisor.h"

namespace keel::ctl {

class Installer {
 public:
  // Where an output comes from.
  struct Origin {
    Revision revision;
    bool is_cache = false;
  };

  Installer(CommandContext* context, const RenderPlan* plan);

  // No file is replaced before all of them are written and checked. ABORTED: --check refused one.
  Status Install(const RenderOutput& output, const Origin& origin);
  // Starts the program with the files that are there, if they pass --check. It needs no variables.
  Status StartWithExistingFiles();

  // Returns the code with which keelctl must end, once the program has ended or could not start.
  [[nodiscard]] std::optional<ExitCode> PollExit();
  // Waits for the end of the program, if one runs.
  [[nodiscard]] ExitCode AwaitExit();

 private:
  // Runs the command of a flag, and returns its exit code.
  Result<int> RunHook(std::string_view flag, std::vector<std::string> variables,
                      std::string* output = nullptr) const;
  // Runs --check for a file that is, or will be, at the destination.
  Status Check(const std::string& file, const std::string& destination) const;
  Status Notify(const std::vector<std::string>& variables);

  CommandContext& context_;
  const FlagValues& flags_;
  const RenderPlan& plan_;
  std::optional<Supervisor> child_;
  std::vector<std::string> variables_;  // of the running program
  std::string origin_variable_;         // tells programs whether the output is from the cache
  std::string shown_;                   // the last text for standard output
  bool must_notify_ = false;            // a file has changed since the last Notify
  std::optional<ExitCode> exit_code_;
};

}  // namespace keel::ctl
