// The definition of a command: its name, help text and flags, and the function that runs it.
//
// Each command is one file, named after it, which ends with a Registration; commands/kv/lease.cc is
// an example. The help, the shell completion and the man page are generated from the registrations.
// The function gets a CommandContext, which exists while it runs, and returns the exit code.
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
  ExitCode (*run)(CommandContext& context) = nullptr;
  std::string_view details = {};  // more lines and examples
  std::span<const Flag> flags = {};
};

// The help lists each command under one of these headings.
struct Heading {
  int position;
  std::string_view title;
};
namespace heading {
inline constexpr Heading kStart = {1, "Getting started"};
inline constexpr Heading kSetup = {2, "Setting up a cluster"};
inline constexpr Heading kKeys = {3, "Keys"};
inline constexpr Heading kTables = {4, "Tables and queues"};
inline constexpr Heading kLeases = {5, "Leases, locks and elections"};
inline constexpr Heading kHistory = {6, "History"};
inline constexpr Heading kConfig = {7, "Config and services"};
inline constexpr Heading kMembers = {8, "Members and maintenance"};
inline constexpr Heading kBackup = {9, "Backup and recovery"};
inline constexpr Heading kMigration = {10, "Migration and standbys"};
inline constexpr Heading kAuth = {11, "TLS, users and roles"};
inline constexpr Heading kAbout = {12, "About keelctl"};
}  // namespace heading

// A constant of this class adds the commands of its file to keelctl. Files are initialised in any
// order before main, so from other files it may use only functions and constexpr values.
class Registration {
 public:
  // `position` orders the files under their heading; the name of the first command breaks a tie.
  // `group` is the summary of a first word, such as "lease", that is no command itself.
  Registration(Heading heading, int position, std::vector<Command> commands,
               std::string_view group = "");
};

// The next three functions must not be called before main.

// Returns all commands, in the order in which the help lists them.
[[nodiscard]] std::span<const Command> Commands();
struct Section {
  std::string_view title;
  std::vector<Command> commands;
};
[[nodiscard]] std::vector<Section> Sections();
// Returns the summary of the first word of several commands, or "" if it has none.
[[nodiscard]] std::string_view GroupSummary(std::string_view word);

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
  // The same, for words that describe the failure of a call.
  ExitCode Fail(ExitCode code, std::string_view words, const Status& failure) const;
  // Some errors must keep etcd's words, which say too little. For those it prints a second line.
  void ExplainError(const Status& failure) const;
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
