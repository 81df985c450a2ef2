#include "tools/keelctl/cli/command.h"

#include <unistd.h>

#include <algorithm>
#include <tuple>

#include "api/errors/list.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "keel/types.h"
#include "net/tls/issue.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/find.h"
#include "tools/keelctl/cli/help.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

struct RegisteredFile {
  Heading heading;
  int position;
  std::vector<Command> commands;
  std::string_view group;
};

// The list is created at its first use, because other files may be initialised before this one.
std::vector<RegisteredFile>& RegisteredFiles() {
  static std::vector<RegisteredFile> files;
  return files;
}

}  // namespace

Registration::Registration(Heading heading, int position, std::vector<Command> commands,
                           std::string_view group) {
  const auto order = [](const RegisteredFile& file) {
    return std::tuple(file.heading.position, file.position, file.commands.front().name);
  };
  RegisteredFile added{heading, position, std::move(commands), group};
  const auto next = std::ranges::upper_bound(RegisteredFiles(), order(added), {}, order);
  RegisteredFiles().insert(next, std::move(added));
}

std::span<const Command> Commands() {
  static const std::vector<Command> commands = [] {
    std::vector<Command> all;
    for (const RegisteredFile& file : RegisteredFiles())
      all.insert(all.end(), file.commands.begin(), file.commands.end());
    return all;
  }();
  return commands;
}

std::vector<Section> Sections() {
  std::vector<Section> sections;
  for (const RegisteredFile& file : RegisteredFiles()) {
    if (sections.empty() || sections.back().title != file.heading.title)
      sections.push_back({.title = file.heading.title});
    for (const Command& command : file.commands) sections.back().commands.push_back(command);
  }
  return sections;
}

std::string_view GroupSummary(std::string_view word) {
  for (const RegisteredFile& file : RegisteredFiles()) {
    if (!file.group.empty() && file.commands.front().name.starts_with(std::string(word) + " "))
      return file.group;
  }
  return "";
}

constexpr char kHostProfile[] = "/etc/keel/keelctl.conf";

std::string FindProfile(const Environment& environment) {
  const std::string own = ProfilePath(environment);
  const bool has_own = environment.contains("KEELCTL_CONFIG") || access(own.c_str(), F_OK) == 0;
  return !has_own && access(kHostProfile, R_OK) == 0 ? kHostProfile : own;
}

CommandContext::CommandContext(Parts parts) : parts_(std::move(parts)) {}
CommandContext::~CommandContext() = default;

std::string CommandContext::Variable(std::string_view name) const {
  const auto found = parts_.environment.find(name);
  return found == parts_.environment.end() ? "" : found->second;
}

Calls& CommandContext::calls() {
  if (calls_ == nullptr) {
    CallsOptions options = parts_.settings.calls;
    if (!options.user.empty() && options.password.empty()) {
      options.password = terminal().PromptPassword("Password: ").value_or("");
    }
    calls_ = std::make_unique<Calls>(std::move(options));
  }
  return *calls_;
}

ExitCode CommandContext::Fail(ExitCode code, std::string_view words) const {
  // A signal cuts the input short, so a complaint about the input would mislead.
  const bool blames_input = code == ExitCode::kBadArguments || code == ExitCode::kInvalidInput;
  if (blames_input && interrupt::StopRequested())
    return Fail(ExitCode::kInterrupted, "interrupted");
  terminal().Note("Error: " + std::string(words));
  return code;
}

ExitCode CommandContext::Fail(ExitCode code, std::string_view words, const Status& failure) const {
  const ExitCode result = Fail(code, words);
  ExplainError(failure);
  return result;
}

void CommandContext::ExplainError(const Status& failure) const {
  if (ErrorKindOf(failure) == ErrorKind::kCompacted) {
    terminal().Note(
        "by default, keeld drops the older half of the history when it reaches 256 MiB; "
        "--auto-compaction-retention=0 keeps all of it, unless a disk or the quota is nearly full. "
        "A watch also ends like this if its member logs event=revision_too_large");
  } else if (NeverSent(failure) && !flags().IsSet("endpoints") &&
             endpoints() == std::vector<std::string>{"127.0.0.1:2379"} &&
             access(kHostProfile, F_OK) == 0) {
    terminal().Note(std::string("only root can use this host's profile, ") + kHostProfile +
                    ": try sudo");
  } else if (HasReason(failure, ApiError::kUnhealthy)) {
    terminal().Note(
        "with the members that are down, this change would endanger the majority: see keelctl "
        "doctor");
  } else if (HasReason(failure, ApiError::kPermissionDenied) && !UserName().empty()) {
    const bool has_login = !settings().calls.user.empty();
    terminal().Note("you are the user " + Quote(UserName()) +
                    (has_login ? ", whose roles do not allow this"
                               : " (the common name of --cert), which does not exist, or whose "
                                 "roles do not allow this") +
                    "; root can check that with: keelctl user get " + ShellQuote(UserName()) +
                    " --detail");
  }
}

std::string CommandContext::UserName() const {
  const CallsOptions& options = settings().calls;
  if (!options.user.empty() || !options.tls.has_value()) return options.user;
  return net::tls::ReadCommonName(ReadFile(options.tls->certificate_file).value_or(""));
}

ExitCode CommandContext::Fail(const Status& status) const {
  if (status.code() == Code::kCancelled && interrupt::StopRequested()) {
    return Fail(ExitCode::kInterrupted, "interrupted");
  }
  if (DetailsOf(status).reason == kBadEndpoint) {
    const bool is_unsupported = status.code() == Code::kUnimplemented;
    return Fail(is_unsupported ? ExitCode::kBadFeature : ExitCode::kBadArguments, status.message());
  }
  std::string words = DescribeFailure(status);
  if (status.code() == Code::kDeadlineExceeded) {
    // The message names the last failure, such as a wrong CA, and the members without a leader.
    const Status timeout = keel::IsOutcomeUnknown(status) ? DetailsOf(status).cause : status;
    words += ": no reply in time; " + std::string(timeout.message()) +
             " (run keelctl doctor to find out why)";
    if (keel::IsOutcomeUnknown(status)) {
      words +=
          "; the command may still take effect, and long work needs a longer --command-timeout";
    }
  }
  return Fail(NeverSent(status) ? ExitCode::kBadConnection : ExitCode::kError, words, status);
}

ExitCode CommandContext::Print(const Printed& printed) const {
  if (!printed.ok()) return Fail(ExitCode::kBadFeature, printed.status().message());
  Out(*printed);
  return ExitCode::kSuccess;
}

namespace {

ExitCode Refuse(Terminal* terminal, ExitCode code, const std::string& words) {
  terminal->Note("Error: " + words);
  return code;
}

// These commands write the profile, or may be needed just when it is lost.
bool WorksWithoutProfile(const Command& command) {
  constexpr std::string_view kStarts[] = {
      "archive ", "cert",    "cluster init",     "cluster join",    "completion",      "demo",
      "man",      "restore", "snapshot restore", "snapshot status", "snapshot verify", "version"};
  return std::ranges::any_of(
      kStarts, [&](std::string_view start) { return command.name.starts_with(start); });
}

// Fills in the flags that the command line does not set, from the environment and the configuration
// file.
Status Complete(const Command& command, const Environment& environment, FlagValues* values) {
  KEEL_RETURN_IF_ERROR(FillFromEnvironment(environment, values));
  const std::string path = FindProfile(environment);
  const auto text = path.empty() ? Result<std::string>(std::string()) : ReadFile(path);
  if (!text.ok()) {
    const bool absent = text.status().code() == Code::kNotFound;
    // With a mistyped path, the default address could lead to another cluster.
    const bool is_needed = environment.contains("KEELCTL_CONFIG") &&
                           environment.at("KEELCTL_CONFIG") == path &&
                           !values->IsSet("endpoints") && !WorksWithoutProfile(command);
    if (absent && !is_needed && values->Text("profile").empty()) return {};
    return InvalidArgument("the configuration file: " + std::string(text.status().message()));
  }
  auto profiles = ParseProfiles(*text);
  if (!profiles.ok())
    return InvalidArgument(path + ": " + std::string(profiles.status().message()));
  for (auto& [name, profile] : *profiles) {
    const auto file = profile.extract("endpoints-file");
    const std::string urls = file.empty() ? "" : ReadFile(file.mapped()).value_or("");
    if (!urls.starts_with("http")) continue;
    // The first endpoint is the host's own member. After a move, the file lacks it for a while.
    const std::string own = Split(profile["endpoints"], ',').front();
    const bool lacks_own = !own.empty() && std::ranges::count(SplitList(Trim(urls)), own) == 0;
    profile["endpoints"] = (lacks_own ? own + "," : "") + std::string(Trim(urls));
  }
  return FillFromProfile(*profiles, values);
}

void ExplainDefaults(const FlagValues& values, Terminal* terminal) {
  for (const Flag& flag : GlobalFlags()) {
    if (flag.name == "password") continue;
    terminal->Note("--" + std::string(flag.name) + "=" + values.Text(flag.name));
  }
}

}  // namespace

ExitCode RunLine(std::span<const std::string> line, const Environment& environment,
                 Terminal* terminal) {
  const Found found = FindCommand(line);
  if (found.wants_help) {
    terminal->Out(found.command != nullptr                  ? HelpOf(*found.command)
                  : found.wants_all || !found.group.empty() ? HelpOfGroup(found.group)
                                                            : HelpOfEverydayCommands());
    return ExitCode::kSuccess;
  }
  if (found.command == nullptr) return Refuse(terminal, ExitCode::kError, found.refusal);
  FlagValues values;
  values.Declare(GlobalFlags());
  values.Declare(found.command->flags);
  auto arguments = TakeFlags(found.rest, &values);
  const std::string hint = "; try: keelctl " + std::string(found.command->name) + " --help";
  if (!arguments.ok()) {
    return Refuse(terminal, ExitCode::kError, std::string(arguments.status().message()) + hint);
  }
  if (values.Switch("help")) {
    terminal->Out(HelpOf(*found.command));
    return ExitCode::kSuccess;
  }
  const std::string_view usage = found.command->usage;
  if ((usage.empty() || usage == "[options]") && !arguments->words.empty()) {
    return Refuse(terminal, ExitCode::kBadArguments,
                  std::string(found.command->name) + " takes no arguments, but got " +
                      Quote(arguments->words.front()) + hint);
  }
  if (const Status status = Complete(*found.command, environment, &values); !status.ok()) {
    return Refuse(terminal, ExitCode::kBadArguments, std::string(status.message()));
  }
  auto settings = SettingsOf(values);
  if (!settings.ok()) {
    const bool feature = settings.status().code() == Code::kUnimplemented;
    return Refuse(terminal, feature ? ExitCode::kBadFeature : ExitCode::kBadArguments,
                  std::string(settings.status().message()));
  }
  if (values.Find(kNoteFlag.name) != nullptr) settings->calls.note = values.Text(kNoteFlag.name);
  if (settings->calls.note.size() > kNoteBytesMax || !IsUtf8(settings->calls.note)) {
    return Refuse(terminal, ExitCode::kBadArguments,
                  "--note must be UTF-8 text of at most 1024 bytes");
  }
  if (settings->debug) ExplainDefaults(values, terminal);
  CommandContext context({.command = found.command,
                          .arguments = *std::move(arguments),
                          .flags = std::move(values),
                          .settings = *std::move(settings),
                          .environment = environment,
                          .terminal = terminal});
  return found.command->run(context);
}

}  // namespace keel::ctl
