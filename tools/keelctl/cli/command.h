// The definition of a command: its name, help text and flags, and the function that runs it.
//
// The table in command_table.cc lists all commands; help, shell completion and man pages are
// generated from it. The function gets a CommandContext, which exists while the command runs, and
// returns the exit code.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/cli/exit_code.h"
#include "tools/keelctl/cli/flags.h"
#include "tools/keelctl/cli/settings.h"
#include "tools/keelctl/output/printer.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

class CommandContext;

struct Command {
  std::string_view name;     // "put", "lease grant"
  std::string_view usage;    // its arguments, such as "<ttl>"; "" or "[options]" if it takes none
  std::string_view summary;  // one line
  std::string_view details;  // more lines and examples; may be empty
  std::span<const Flag> flags;
  ExitCode (*run)(CommandContext& context) = nullptr;
};

// All commands, in the order in which the help lists them.
[[nodiscard]] std::span<const Command> Commands();
// A heading of the help, with its commands. Only Commands() has the flags of all commands.
struct Section {
  std::string_view title;
  std::span<const Command> commands;
};
[[nodiscard]] std::span<const Section> Sections();
// The first word of several commands, such as "lease", with its summary.
struct Group {
  std::string_view name;
  std::string_view summary;
};
[[nodiscard]] std::span<const Group> Groups();

// Everything that a running command needs: its arguments, its settings, the terminal and the
// cluster.
class CommandContext {
 public:
  struct Parts {
    const Command* command;
    Arguments arguments;
    FlagValues flags;
    Settings settings;
    Environment environment;
    Terminal* terminal;
  };
  explicit CommandContext(Parts parts);
  ~CommandContext();
  CommandContext(const CommandContext&) = delete;
  CommandContext& operator=(const CommandContext&) = delete;

  [[nodiscard]] const Command& command() const { return *parts_.command; }
  [[nodiscard]] const std::vector<std::string>& words() const { return parts_.arguments.words; }
  [[nodiscard]] const Arguments& arguments() const { return parts_.arguments; }
  [[nodiscard]] const FlagValues& flags() const { return parts_.flags; }
  [[nodiscard]] const Settings& settings() const { return parts_.settings; }
  [[nodiscard]] Style& style() { return parts_.settings.style; }
  [[nodiscard]] Terminal& terminal() const { return *parts_.terminal; }
  [[nodiscard]] const Environment& environment() const { return parts_.environment; }
  // Returns an environment variable; empty if it is not set.
  [[nodiscard]] std::string Variable(std::string_view name) const;
  // Created at the first call.
  [[nodiscard]] Calls& calls();
  [[nodiscard]] const std::vector<std::string>& endpoints() const {
    return parts_.settings.calls.endpoints;
  }

  // Returns the name of --user, or else the common name of --cert; empty if there is neither.
  [[nodiscard]] std::string UserName() const;

  void Out(std::string_view text) const { terminal().Out(text); }
  // Prints "Error: ..." on standard error and returns `code`.
  ExitCode Fail(ExitCode code, std::string_view words) const;
  // Some errors must keep etcd's words, which say too little. For those it prints a second line.
  void ExplainError(std::string_view words) const;
  // Prints the error of a call. Returns kBadConnection if no endpoint could be reached, otherwise
  // kError.
  ExitCode Fail(const Status& status) const;
  // Prints the result, or the reason why the output format does not support it (kBadFeature).
  ExitCode Print(const Printed& printed) const;

 private:
  Parts parts_;
  std::unique_ptr<Calls> calls_;
};

// Returns the user's configuration file, or without one the file that `cluster init` has written.
[[nodiscard]] std::string FindProfile(const Environment& environment);

// Runs one command line. `line` does not contain the program's name.
[[nodiscard]] ExitCode RunLine(std::span<const std::string> line, const Environment& environment,
                               Terminal* terminal);

}  // namespace keel::ctl
