#include "server/keeld.h"

#include <gflags/gflags.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "api/keel/console.pb.h"
#include "base/fs/posix_file_system.h"
#include "base/mutant.h"
#include "base/text.h"
#include "net/io/signals.h"
#include "server/config/config.h"
#include "server/config/flags.h"
#include "server/config/free_ports.h"
#include "server/config/machine.h"
#include "server/log/async_log.h"
#include "server/log/crash_report.h"
#include "server/log/log.h"
#include "server/member.h"
#include "server/node/storage/member_files.h"
#include "server/process/start/start_check.h"
#include "server/process/start/start_monitor.h"
#include "server/process/threads/inbox.h"
#include "server/storage/disk_space.h"

extern char** environ;

namespace keel::server {
namespace {

constexpr int kExitFailed = 1;
constexpr int kExitUsage = 2;  // systemd does not restart the member
constexpr auto kLastLinesTimeout = std::chrono::seconds(5);
constexpr uint64_t kFewFiles = 16'384;
constexpr uint64_t kFewConnections = 4'000;

#ifdef KEEL_MUTANTS
// Only in the build for the chaos tool: activates the bug that CHAOS_MUTANT names. Must run before
// any other thread starts.
bool ActivateMutant() {
  const char* name = std::getenv("CHAOS_MUTANT");
  if (name == nullptr) return true;
#define KEEL_PLANT(mutant, text) \
  if (std::string(name) == #mutant) mutants::active = mutants::Mutant::mutant;
  KEEL_MUTANT_LIST(KEEL_PLANT)
  KEEL_KV_MUTANT_LIST(KEEL_PLANT)
  KEEL_NODE_MUTANT_LIST(KEEL_PLANT)
  KEEL_WAL_MUTANT_LIST(KEEL_PLANT)
#undef KEEL_PLANT
  if (mutants::active != mutants::Mutant::kNone) return true;
  std::fprintf(stderr, "keeld: unknown mutant %s in CHAOS_MUTANT\n", name);
  return false;
}
#endif

// Must run before any other thread starts.
void TakeSignals(Inbox* inbox) {
  ::signal(SIGPIPE, SIG_IGN);
  net::WatchSignals({SIGTERM, SIGINT}, [inbox, is_stopping = false](int /*number*/) mutable {
    // A second signal means that the user does not want to wait for a clean stop.
    if (std::exchange(is_stopping, true)) ::_exit(kExitFailed);
    inbox->Put({Event::Kind::kSignal, {}});
  });
}

void FitToMachine(uint64_t files, Config* config) {
  uint64_t memory_bytes = MemoryBytes();
  if (config->memory_limit_bytes != 0)
    memory_bytes = std::min(memory_bytes, config->memory_limit_bytes);
  const uint64_t thread_files = kFilesPerThread * CountClientThreads(config->client_threads);
  config->limits = ShareMachine({.memory_bytes = memory_bytes, .files = files - thread_files});
  const MachineLimits& limits = config->limits;
  KEEL_LOG(kInfo, "limits")
      .Number("memory_bytes", memory_bytes)
      .Number("files", files)
      .Number("client_connections", limits.client_connections)
      .Number("open_sstables", limits.open_sstables)
      .Number("open_value_files", limits.open_value_files)
      .Number("key_cache_bytes", limits.memory.key_cache_bytes)
      .Number("block_cache_bytes", limits.memory.block_cache_bytes);
  if (files >= kFewFiles && limits.client_connections < kFewConnections) {
    KEEL_LOG(kWarning, "little_memory")
        .Text("reason", "the memory allows only " + std::to_string(limits.client_connections) +
                            " client connections: give the member more if it has more clients");
  }
  if (files >= kFewFiles) return;
  KEEL_LOG(kWarning, "few_files")
      .Text("reason", "the limit of open files allows only " +
                          std::to_string(limits.client_connections) +
                          " client connections, and slows down a large store: raise it "
                          "(LimitNOFILE, ulimit -Hn)");
}

// The log and the audit log write their last lines when they are destroyed. A stalled reader must
// not keep a member that has stopped from exiting, and so from being started again.
int ExitSoon(int code) {
  std::thread([code] {
    std::this_thread::sleep_for(kLastLinesTimeout);
    ::_exit(code);
  }).detach();
  return code;
}

int Fail(const Status& why) {
  KEEL_LOG(kError, "failed").Word("code", CodeName(why.code())).Text("reason", why.message());
  return kExitFailed;
}

// Returns the exit code, or nothing if the member must start again.
std::optional<int> RunMember(const Config& config, const ConfigReader& read_config, Inbox* inbox) {
  StartMonitor start_monitor(config, read_config);
  Member member(config, inbox, &start_monitor);
  Status ending = member.Start();
  if (ending.ok()) {
    KEEL_LOG(kInfo, "started").Word("name", config.name);
    start_monitor.Start();
    const Event event = inbox->Take();
    ending = event.status;
  } else if (ending.code() == Code::kCancelled) {
    ending = Status();
  }
  const bool has_dropped = node::WasStoreDropped(ending);
  if (has_dropped) KEEL_LOG(kWarning, "store_dropped").Text("reason", ending.message());
  const bool restarts = has_dropped || node::DoesStoreNeedArchive(ending);
  KEEL_LOG(kInfo, "stopping").Word("name", config.name);
  const Status stopped = member.Stop();
  if (restarts) return std::nullopt;
  if (ending.ok()) ending = stopped;
  if (ending.ok()) {
    KEEL_LOG(kInfo, "stopped").Word("name", config.name);
    return ExitSoon(0);
  }
  if (member.is_removed()) {
    // An operator has removed this member, which is no failure. So keeld exits with 0, like etcd.
    KEEL_LOG(kError, "removed").Text("reason", ending.message());
    return ExitSoon(0);
  }
  PosixFileSystem files;
  const int code = Fail(ExplainFullDisk(ending, &files, config.data_dir));
  return ExitSoon(member.needs_operator() ? kExitUsage : code);
}

int Run(Config config, const ConfigReader& read_config, uint64_t file_limit, Inbox* inbox) {
  KEEL_LOG(kInfo, "starting")
      .Word("version", config.program_version.name)
      .Word("name", config.name)
      .Word("data_dir", config.data_dir)
      .Number("pid", ::getpid());
  for (const std::string& note : config.notes) KEEL_LOG(kWarning, "flag_note").Text("note", note);
  if (config.insecure) {
    KEEL_LOG(kWarning, "insecure")
        .Text("reason", "anyone who can reach the ports can read and write all data");
  }
  FitToMachine(file_limit, &config);
  FreePorts ports;
  if (const Status chosen = ports.Choose(&config); !chosen.ok()) return ExitSoon(Fail(chosen));
  KEEL_LOG(kInfo, "addresses")
      .Text("client_urls", Join(config.listen_client_urls, ","))
      .Text("peer_urls", Join(config.listen_peer_urls, ","))
      .Text("metrics_urls", Join(config.listen_metrics_urls, ","));
  while (true) {
    if (const std::optional<int> code = RunMember(config, read_config, inbox)) return *code;
  }
}

Result<Config> ReadConfig(const std::vector<std::string>& arguments,
                          const node::ProgramVersion& program_version) {
  const gflags::FlagSaver defaults;  // for the next call
  Environment environment;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string text(*entry);
    const size_t equals = text.find('=');
    if (equals != std::string::npos) environment[text.substr(0, equals)] = text.substr(equals + 1);
  }
  Result<Config> config = ParseFlags(arguments, environment);
  if (config.ok()) config->program_version = program_version;
  if (!config.ok() || config->initial_cluster_status.ok()) return config;
  // An existing data directory, also one of etcd, already contains the list of members.
  std::error_code error;
  for (const char* const name : {"VERSION", "member/snap", node::kOldEtcdName}) {
    if (std::filesystem::exists(config->data_dir + "/" + name, error)) return config;
  }
  return config->initial_cluster_status;
}

}  // namespace

int Main(int count, char** arguments, const node::ProgramVersion& program_version) {
  if (std::filesystem::path(arguments[0]).filename() == "etcd")
    gflags::SetCommandLineOptionWithMode("take_over", "true", gflags::SET_FLAGS_DEFAULT);
  // Only the command line can ask for the check. In a file, it would keep the service from running.
  std::vector<std::string> flags(arguments + 1, arguments + count);
  const bool only_checks = std::erase(flags, "--check") > 0;
  const ConfigReader read_config = [&] { return ReadConfig(flags, program_version); };
  Result<Config> config = read_config();
  if (!config.ok()) {
    std::fprintf(stderr, "keeld: %s\n", std::string(config.status().message()).c_str());
    return kExitUsage;
  }
  if (!config->text_to_print.empty()) {
    std::fputs(config->text_to_print.c_str(), stdout);
    return 0;
  }
  const uint64_t file_limit = RaiseFileLimit();
  if (only_checks) return RunStartCheck(*config, read_config) ? 0 : kExitFailed;
#ifdef KEEL_MUTANTS
  if (!ActivateMutant()) return kExitUsage;
#endif
  Result<std::vector<int>> outputs = OpenLogOutputs(config->log_outputs);
  if (!outputs.ok()) {
    std::fprintf(stderr, "keeld: %s\n", std::string(outputs.status().message()).c_str());
    return kExitUsage;
  }
  // Protobuf creates its tables at their first use, behind a guard that ThreadSanitizer cannot see.
  // So the first use comes before any other thread starts.
  (void)api::MemberReport::descriptor();
  if (const Status enough = CheckFileLimit(*config); !enough.ok()) {
    std::fprintf(stderr, "keeld: %s\n", std::string(enough.message()).c_str());
    return kExitFailed;
  }
  // The Inbox is never destroyed, because the thread that waits for signals uses it until the
  // process ends.
  static Inbox* const inbox = new Inbox;
  TakeSignals(inbox);
  const AsyncLog log({.program = "keeld",
                      .level = config->log_level,
                      .format = config->log_format,
                      .outputs = std::move(*outputs)});
  const CrashReporter crash_reporter(&log);
  return Run(*config, read_config, file_limit, inbox);
}

}  // namespace keel::server
