// keel-sandbox starts a cluster for the user's own program, and breaks it on command
// (docs/guides/partitions.md).
#include <gflags/gflags.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <random>
#include <thread>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "jepsen/sandbox/control.h"
#include "jepsen/sandbox/explore/explorer.h"
#include "jepsen/sandbox/remote.h"
#include "jepsen/sandbox/serve.h"
#include "tools/flags/flags.h"

DEFINE_string(port, "2391",
              "N: the client port of n1, which also selects the sandbox; the other members have "
              "the next ports. KEEL_SANDBOX_PORT changes the default");
DEFINE_string(timeout, "30s",
              "TIME: how long a command waits for a leader or a recovery, and explore for each of "
              "your commands");
DEFINE_uint64(nodes, 3, "N: start 1, 3 or 5 members");
DEFINE_bool(detach, false, "start in the background, and return when the cluster serves");
DEFINE_bool(fixture, false,
            "for test fixtures: take free ports, print only the endpoints when the cluster "
            "serves, and stop when the standard input ends");
DEFINE_string(dir, "",
              "DIRECTORY: keep the data and the logs in this existing directory for the next "
              "start; each member then takes five ports from --port on");
DEFINE_string(server, "", "PROGRAM: start this server instead of the keeld beside this tool");
DEFINE_bool(clients, false, "also cut or delay the links to the clients");
DEFINE_bool(one_way, false, "cut or delay only the data from A to B");
DEFINE_bool(json, false, "print the status as JSON");
DEFINE_string(time, "10m", "TIME: the duration of the random schedule");
DEFINE_string(interval, "10s",
              "TIME: the mean length of a random fault, and of the pause after it; an outage lasts "
              "four times as long");
DEFINE_uint64(seed, 0, "N: repeat a random schedule, by the seed that it printed");
DEFINE_string(faults, "",
              "LIST: the faults that random or explore may use, such as cut,freeze or pause");
DEFINE_string(setup, "", "COMMAND: stores the data that PROGRAM needs, before each run");
DEFINE_string(check, "", "COMMAND: exits with 0 if the data and the outside effects are right");
DEFINE_string(rival, "", "COMMAND: a second client that competes with PROGRAM for the same data");
DEFINE_string(drive, "", "COMMAND: sends requests to PROGRAM, if that is a server and never exits");
DEFINE_string(replay, "", "RUN: repeat one run, by the name that explore has reported");
DEFINE_uint64(jobs, 0, "N: explore with this many runs at once; the default is one for each core");
DEFINE_bool(real_time, false, "let each explored run wait for the real timeouts and TTLs");
DEFINE_string(max_wait, "2m", "TIME: the longest outage or pause in an explored run");

namespace keel::jepsen {
namespace {

using Words = std::vector<std::string>;

constexpr size_t kAnyNumber = SIZE_MAX;
constexpr size_t kHelpColumn = 22;
constexpr uint16_t kPortMin = 1'024;
constexpr uint16_t kPortMax = 65'511;
constexpr uint32_t kRandomSeedMax = 1'000'000'000;

struct CommandEntry {
  std::string_view name;
  std::string_view arguments;
  size_t words_min;
  size_t words_max;
  std::string_view flags;  // besides --port and --timeout
  std::string_view help;
};

constexpr std::array<CommandEntry, 16> kCommands = {{
    {"explore", "--check COMMAND -- PROGRAM...", 0, kAnyNumber,
     "setup,check,rival,drive,replay,faults,jobs,real-time,max-wait,fixture,server",
     "Rerun PROGRAM with each fault at each of its calls, and report failed checks."},
    {"start", "[-- FLAGS]", 0, kAnyNumber, "nodes,detach,fixture,dir,server",
     "Run a cluster until Ctrl-C or stop. FLAGS go to keeld."},
    {"stop", "", 0, 0, "", "Stop the members, and delete their data unless it is in --dir."},
    {"status", "", 0, 0, "json", "Show the members, their roles and the faults."},
    {"endpoints", "", 0, 0, "", "Print the addresses for clients."},
    {"leader", "", 0, 0, "", "Wait for a leader that reaches a majority, and print its name."},
    {"cut", "A [B]", 1, 2, "clients,one-way",
     "Cut the links between A and B, or between A and the other members."},
    {"split", "[GROUP...]", 0, kAnyNumber, "",
     "Partition the network into groups; by default the leader is in the minority."},
    {"bridge", "MEMBER", 1, 1, "", "Split the other members into halves that both reach MEMBER."},
    {"delay", "TIME [A [B]]", 1, 3, "clients,one-way",
     "Delay all links between members, or those of A, by 50ms or 20ms-70ms."},
    {"slow-disk", "TIME [MEMBERS]", 1, 2, "",
     "Delay each sync of all members, or of MEMBERS, by a time such as 7s."},
    {"freeze", "MEMBERS", 1, kAnyNumber, "",
     "Suspend processes with SIGSTOP. Their connections stay open."},
    {"kill", "MEMBERS", 1, kAnyNumber, "",
     "Kill processes with SIGKILL. Their ports refuse connections."},
    {"restart", "MEMBERS [-- FLAGS]", 1, kAnyNumber, "",
     "Restart members cleanly with their data. FLAGS stay for later restarts."},
    {"heal", "[MEMBERS]", 0, kAnyNumber, "",
     "End all faults, or those of MEMBERS, and wait until the cluster serves."},
    {"random", "", 0, 0, "time,interval,seed,faults",
     "Inject and heal one random fault after another, for ten minutes."},
}};

std::string UsageOf(const CommandEntry& command) {
  return std::string(Trim(std::string(command.name) + " " + std::string(command.arguments)));
}

std::string MakeHelp(const std::string& program) {
  std::string text =
      "Usage: " + program + " COMMAND [FLAGS]\n\n" +
      "Runs a Keel cluster on this machine, and breaks it while your program uses it.\n\n";
  for (const CommandEntry& command : kCommands) {
    std::string row = "  " + UsageOf(command);
    if (row.size() >= kHelpColumn) text += std::exchange(row, "") + "\n";
    row.resize(kHelpColumn, ' ');
    text += row + std::string(command.help) + "\n";
  }
  return text +
         "\n"
         "explore gives each command KEELCTL_ENDPOINTS and ETCDCTL_ENDPOINTS, an empty "
         "KEEL_RUN_DIR for its\n"
         "files, and a free KEEL_RUN_PORT for a server. docs/reference/explore.md lists its "
         "faults.\n\n"
         "Members are n1, n2, ..., leader, follower or all, or a list such as n1,n2. A and B can "
         "also be\n"
         "clients. Faults accumulate until you run heal. A command returns once its fault is in "
         "effect.\n\n" +
         flags::Describe(__FILE__) +
         "\nExit codes: 0 success, 1 failure, 2 invalid command line, 3 no sandbox runs, 130 "
         "interrupted.\nexplore exits with 1 if a check fails, and with 2 if it cannot explore "
         "(docs/reference/explore.md).";
}

Status CheckCommand(const std::string& name, const Words& words) {
  const auto* const command = std::ranges::find(kCommands, name, &CommandEntry::name);
  if (command == kCommands.end()) {
    const std::string advice = name.starts_with("un") ? "use heal to end a fault" : "see --help";
    return InvalidArgument("unknown command '" + name + "'; " + advice);
  }
  const bool lacks_dashes = name == "start" && !words.empty() && !words[0].starts_with('-');
  const bool lacks_members = name == "restart" && !words.empty() && words[0].starts_with('-');
  if (words.size() < command->words_min || words.size() > command->words_max || lacks_dashes ||
      lacks_members) {
    return InvalidArgument("wrong arguments: want " + UsageOf(*command) + "; see --help");
  }
  for (const CommandEntry& other : kCommands) {
    for (const std::string& flag : SplitList(other.flags)) {
      if (flags::IsGiven(flag.c_str()) &&
          std::ranges::count(SplitList(command->flags), flag) == 0) {
        return InvalidArgument("--" + flag + " is a flag of " + std::string(other.name) +
                               ", not of " + name);
      }
    }
  }
  return {};
}

Result<uint16_t> ParsePort() {
  const char* const variable = std::getenv("KEEL_SANDBOX_PORT");
  const bool uses_variable = variable != nullptr && *variable != '\0' && !flags::IsGiven("port");
  const std::string text = uses_variable ? variable : FLAGS_port;
  const auto port = ParseNumber<uint16_t>(text);
  if (port && *port >= kPortMin && *port <= kPortMax) return *port;
  return InvalidArgument("invalid port '" + text + "': want " + std::to_string(kPortMin) + " to " +
                         std::to_string(kPortMax));
}

// A number without a unit counts seconds, as in keel-jepsen.
Result<std::chrono::milliseconds> ParseTime(const std::string& text) {
  auto time_ns = ParseDurationNs(text);
  if (!time_ns) time_ns = ParseDurationNs(text + "s");
  constexpr uint64_t kYearNs = uint64_t{365} * 24 * 3'600 * 1'000'000'000;
  if (time_ns && *time_ns <= kYearNs) return std::chrono::milliseconds(*time_ns / 1'000'000);
  return InvalidArgument("invalid time '" + text + "': want one such as 500ms, 30s or 10m");
}

Result<std::string> FindServer() {
  std::error_code error;
  const auto beside =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path() / "keeld";
  const std::string server =
      FLAGS_server.empty() ? beside : std::filesystem::absolute(FLAGS_server, error);
  if (::access(server.c_str(), X_OK) == 0) return server;
  return FailedPrecondition("there is no program " + server +
                            ": install keel-server, or name keeld with --server");
}

Result<std::string> Start(uint16_t port, const Words& server_flags, const std::string& program) {
  if (FLAGS_nodes != 1 && FLAGS_nodes != 3 && FLAGS_nodes != 5) {
    return InvalidArgument("--nodes must be 1, 3 or 5, not " + std::to_string(FLAGS_nodes));
  }
  if (FLAGS_fixture && (FLAGS_detach || flags::IsGiven("port"))) {
    return InvalidArgument("--fixture chooses its own ports and stays attached: leave out " +
                           std::string(FLAGS_detach ? "--detach" : "--port"));
  }
  KEEL_ASSIGN_OR_RETURN(const std::string server, FindServer());
  const SandboxOptions options{.port = FLAGS_fixture ? uint16_t{0} : port,
                               .nodes = FLAGS_nodes,
                               .directory = FLAGS_dir,
                               .server = server,
                               .server_flags = server_flags,
                               .program = program,
                               .is_fixture = FLAGS_fixture};
  if (FLAGS_detach) return DetachSandbox(options);
  KEEL_RETURN_IF_ERROR(ServeSandbox(options));
  return std::string();
}

Result<std::string> BreakAtRandom(const RemoteSandbox& sandbox) {
  KEEL_ASSIGN_OR_RETURN(const auto time, ParseTime(FLAGS_time));
  KEEL_ASSIGN_OR_RETURN(const auto interval, ParseTime(FLAGS_interval));
  const uint64_t seed =
      flags::IsGiven("seed") ? FLAGS_seed : std::random_device()() % kRandomSeedMax;
  KEEL_RETURN_IF_ERROR(RunRandomFaults(
      sandbox, {.seed = seed, .interval = interval, .faults = SplitList(FLAGS_faults)}, time));
  return std::string();
}

// The words are the program, or for a fixture the names of its optional functions.
Result<explore::Test> MakeTest(const Words& words) {
  using explore::Role;
  explore::Test test;
  KEEL_ASSIGN_OR_RETURN(test.server, FindServer());
  KEEL_ASSIGN_OR_RETURN(test.timeout, ParseTime(FLAGS_timeout));
  KEEL_ASSIGN_OR_RETURN(test.wait_max, ParseTime(FLAGS_max_wait));
  if (FLAGS_fixture) {
    for (const Role role : {Role::kSetup, Role::kRival}) {
      if (std::ranges::count(words, NameOf(role)) > 0) test.optional_roles.insert(role);
    }
    test.launcher = explore::LaunchFunctions();
    return test;
  }
  if (Trim(FLAGS_check).empty() || words.empty()) {
    return InvalidArgument(
        "explore needs a check and a program, as in: explore --check ./check.sh -- ./checkout "
        "order-1");
  }
  if (std::ranges::any_of(words, [](const auto& word) { return word.starts_with("--replay"); })) {
    return InvalidArgument("put --replay before --, because everything after it is your program");
  }
  std::map<Role, Words> arguments = {{Role::kProgram, words}};
  for (const auto& [role, command] : {std::pair(Role::kSetup, FLAGS_setup),
                                      {Role::kCheck, FLAGS_check},
                                      {Role::kRival, FLAGS_rival},
                                      {Role::kDriver, FLAGS_drive}}) {
    arguments[role] = {"/bin/sh", "-c", command};
    if (!command.empty()) test.optional_roles.insert(role);
  }
  test.launcher = explore::LaunchProcesses(arguments);
  return test;
}

Result<bool> Explore(const Words& words, Words command_line) {
  const size_t jobs =
      FLAGS_jobs != 0 ? FLAGS_jobs : std::max(2U, std::thread::hardware_concurrency());
  explore::ExploreOptions options{.jobs = FLAGS_fixture ? 1 : jobs,
                                  .is_real_time = FLAGS_real_time,
                                  .is_fixture = FLAGS_fixture,
                                  .command_line = std::move(command_line)};
  KEEL_ASSIGN_OR_RETURN(options.test, MakeTest(words));
  for (const std::string& name : SplitList(FLAGS_faults)) {
    KEEL_ASSIGN_OR_RETURN(const explore::Fault fault, explore::ParseFault(name));
    options.faults.insert(fault);
  }
  const char* const variable = std::getenv("KEEL_SANDBOX_REPLAY");
  const bool uses_variable =
      FLAGS_fixture && variable != nullptr && *variable != 0 && !flags::IsGiven("replay");
  const std::string replay = uses_variable ? variable : FLAGS_replay;
  if (!replay.empty()) {
    KEEL_ASSIGN_OR_RETURN(options.replay, explore::Plan::Parse(replay));
  }
  KEEL_ASSIGN_OR_RETURN(const bool has_passed, explore::Explore(std::move(options)));
  if (!has_passed || !uses_variable) return has_passed;
  // A variable that stays set would let every test pass after one run.
  return FailedPrecondition("only this one run has passed: unset KEEL_SANDBOX_REPLAY to try all");
}

// Returns the text to print. `has_findings` is the verdict of explore.
Result<std::string> Run(int argc, char** argv, bool* has_findings) {
  const std::string program = argv[0];
  flags::CommandLine line = flags::Parse(__FILE__, argc, argv,
                                         {"See --help. An explored program and the flags for keeld "
                                          "follow --, as in: start -- --election-timeout=500"});
  if (line.wants_help || line.words == Words{"help"}) return MakeHelp(program);
  if (line.words.empty()) return InvalidArgument("name a command, such as start; see --help");
  const std::string name = line.words.front();
  const Words arguments(line.words.begin() + 1, line.words.end());
  KEEL_RETURN_IF_ERROR(CheckCommand(name, arguments));
  if (name == "explore") {
    const Result<bool> passed = Explore(arguments, Words(argv, argv + argc));
    *has_findings = !passed.value_or(true);
    if (passed.ok()) return std::string();
    // Exit code 1 is a verdict, so every failure of the exploration itself has another one.
    const Status& failure = passed.status();
    return failure.code() == Code::kCancelled
               ? failure
               : InvalidArgument(std::string(Trim(failure.message())));
  }
  RemoteSandbox sandbox;
  KEEL_ASSIGN_OR_RETURN(sandbox.port, ParsePort());
  KEEL_ASSIGN_OR_RETURN(sandbox.timeout, ParseTime(FLAGS_timeout));
  if (name == "start") {
    const std::string port_flag = flags::IsGiven("port") ? " --port " + FLAGS_port : "";
    return Start(sandbox.port, arguments, program + port_flag);
  }
  if (name == "random") return BreakAtRandom(sandbox);
  for (const std::string& argument : arguments) {
    const bool is_stray_flag = argument.starts_with('-') && name != "restart";
    if (argument.find(' ') == std::string::npos && !is_stray_flag) continue;
    return InvalidArgument("invalid argument '" + argument +
                           "': write a list as n1,n2, and use no spaces");
  }
  if (FLAGS_clients) line.words.emplace_back("--clients");
  if (FLAGS_one_way) line.words.emplace_back("--one-way");
  if (FLAGS_json) line.words.emplace_back("--json");
  return RunRemotely(sandbox, Join(line.words, " "));
}

int ExitCodeOf(Code code) {
  if (code == Code::kInvalidArgument) return 2;
  if (code == kNoSandbox) return 3;
  return code == Code::kCancelled ? 130 : 1;
}

}  // namespace
}  // namespace keel::jepsen

int main(int argc, char** argv) {
  bool has_findings = false;
  const keel::Result<std::string> text = keel::jepsen::Run(argc, argv, &has_findings);
  if (!text.ok()) {
    std::fprintf(stderr, "keel-sandbox: %s\n", std::string(text.status().message()).c_str());
    return keel::jepsen::ExitCodeOf(text.status().code());
  }
  if (!text->empty()) std::puts(text->c_str());
  return has_findings ? 1 : 0;
}
