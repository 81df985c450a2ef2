#include "jepsen/chaos/run.h"

#include <algorithm>
#include <filesystem>
#include <thread>

#include "base/process/temp_directory.h"
#include "jepsen/chaos/attach.h"
#include "jepsen/chaos/monitor.h"
#include "jepsen/cluster/shims.h"
#include "jepsen/nemesis/liveness.h"
#include "jepsen/nemesis/rounds.h"
#include "jepsen/network/command.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr auto kPrepareTimeout = milliseconds(60'000);
constexpr auto kStartTimeout = std::chrono::seconds(60);
constexpr auto kQuiet = milliseconds(1'000);
// The session workload retries a put for up to a minute, so this timeout is longer.
constexpr auto kIdleTimeout = milliseconds(90'000);
constexpr auto kReadTimeout = milliseconds(120'000);
// The workloads start one more set of clients for each 600 operations per second.
constexpr uint64_t kRateOfScaleOne = 600;
constexpr uint64_t kScaleMax = 4;

Result<std::string> ServerOf(const ChaosArguments& arguments) {
  if (!arguments.server.empty()) return std::filesystem::absolute(arguments.server).string();
  if (arguments.target == Target::kKeel) {
    std::error_code error;
    const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
    return (self.parent_path() / "keeld").string();
  }
  if (Result<std::string> etcd = FindProgram("etcd"); etcd.ok()) return etcd;
  return NotFound(
      "etcd is not on the PATH: apt-get install etcd-server, or name the program with --server");
}

// Returns the path of the library that injects disk and clock faults, or an empty string if the run
// has no such fault.
std::string LibraryOf(const ChaosArguments& arguments) {
  const bool is_needed = std::any_of(
      arguments.faults.begin(), arguments.faults.end(),
      [](const std::string& name) { return FindFault(name)->group == FaultGroup::kDisk; });
  if (!is_needed) return "";
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  return (self.parent_path() / "libkeel-chaos.so").string();
}

bool Needs(const ChaosArguments& arguments, FaultNeeds needs) {
  return std::any_of(arguments.faults.begin(), arguments.faults.end(),
                     [&](const std::string& name) { return FindFault(name)->needs == needs; });
}

std::vector<std::string> MakeServerFlags(const ChaosArguments& arguments) {
  const uint64_t seconds = arguments.history_seconds;
  return {"--auto-compaction-retention=" + (seconds == 0 ? "0" : std::to_string(seconds) + "s"),
          // The membership faults also change members while other members are down.
          "--strict-reconfig-check=false"};
}

std::vector<Driver::Load> MakeLoads(const ChaosArguments& arguments, Client* client) {
  std::vector<Driver::Load> loads;
  Prng seeds(arguments.seed);
  for (const WorkloadEntry& entry : Workloads()) {
    const uint64_t seed = seeds.Next();
    const auto& wanted = arguments.workloads;
    if (std::find(wanted.begin(), wanted.end(), entry.name) == wanted.end()) continue;
    Workload::Context context;
    context.client = client;
    context.seed = seed;
    context.has_sessions = arguments.target == Target::kKeel;
    context.server_compacts = arguments.history_seconds > 0;
    if (entry.pads_values) context.value_sizes = arguments.value_sizes;
    context.scale = std::clamp<uint64_t>(arguments.rate / kRateOfScaleOne, 1, kScaleMax);
    loads.push_back(
        {.name = std::string(entry.name), .workload = entry.make(context), .weight = entry.weight});
  }
  return loads;
}

// Runs the faults of one round and checks that the cluster recovers.
Status RunRound(const std::vector<PlannedFault>& round, FaultContext* arena, Nemesis* nemesis,
                RunResult* result) {
  if (!arena->Sleep(kQuiet)) return Cancelled("interrupted");
  const Status faults = nemesis->Run(round);
  const Status healed = nemesis->Heal();
  KEEL_RETURN_IF_ERROR(faults);
  KEEL_RETURN_IF_ERROR(healed);
  const auto ended = steady_clock::now();
  KEEL_RETURN_IF_ERROR(AwaitLiveness(arena).WithContext(
      "after " + (round.size() == 1 ? round.front().kind : "overlapping faults")));
  const auto took = std::chrono::duration_cast<milliseconds>(steady_clock::now() - ended);
  result->healed_after = std::max(result->healed_after, took);
  return {};
}

// Runs the faults, stops the clients and reads the final state.
Status Live(const ChaosArguments& arguments, FaultContext* arena, Driver* driver, Nemesis* nemesis,
            RunResult* result) {
  KEEL_RETURN_IF_ERROR(driver->Start(arena->cluster()->For(kPrepareTimeout)));
  KEEL_RETURN_IF_ERROR(RunRounds(
      {.seed = arguments.seed,
       .seconds = arguments.seconds,
       .runs_each_fault_once = arguments.runs_each_fault_once,
       .faults = arguments.faults},
      [&](const std::vector<PlannedFault>& round) {
        return RunRound(round, arena, nemesis, result);
      },
      [&](const std::string& kind) {
        const auto tally = nemesis->tallies().find(kind);
        return tally != nemesis->tallies().end() && tally->second.confirmed > 0;
      }));
  if (!arena->Sleep(kQuiet)) return Cancelled("interrupted");
  KEEL_RETURN_IF_ERROR(driver->Stop(arena->cluster()->For(kIdleTimeout)));
  KEEL_RETURN_IF_ERROR(driver->ReadAll(arena->cluster()->For(kReadTimeout)));
  // A cluster that the tool has not started may have leases of other clients.
  if (arguments.attached.empty()) KEEL_RETURN_IF_ERROR(AwaitEndOfLeases(arena));
  return arena->cluster()->CheckAlive();
}

// Runs the test on servers that were already running, and deletes the keys of the run afterwards.
Status RunOnAttachedServers(const ChaosArguments& arguments, FaultContext* arena,
                            const std::function<Status()>& live) {
  KEEL_RETURN_IF_ERROR(CheckNoKeys(arguments, arena));
  const Status lived = live();
  const Status removed = RemoveKeys(arguments, arena);
  return lived.ok() ? removed : lived;
}

History Merged(const std::vector<Event>& clients, const std::vector<Event>& nemesis) {
  History history;
  history.events.resize(clients.size() + nemesis.size());
  std::merge(clients.begin(), clients.end(), nemesis.begin(), nemesis.end(), history.events.begin(),
             [](const Event& a, const Event& b) { return *a.time_ns < *b.time_ns; });
  for (size_t i = 0; i < history.events.size(); i++) history.events[i].line = i + 1;
  return history;
}

Status Judge(const Driver& driver, const std::vector<Event>& nemesis, RunResult* result) {
  for (const Driver::Load& load : driver.loads()) {
    const Recorder& recorder = load.workload->recorder();
    WorkloadResult judged{.name = load.name,
                          .history = Merged(recorder.events(), nemesis),
                          .ok_count = recorder.ok_count(),
                          .fail_count = recorder.fail_count(),
                          .unknown_count = recorder.unknown_count(),
                          .report = {},
                          .paired = {}};
    auto paired = PairOperations(judged.history);
    if (!paired.ok()) return paired.status().WithContext(load.name);
    judged.paired = *std::move(paired);
    auto report = load.workload->JudgeWithFaults(judged.paired, nemesis);
    if (!report.ok()) return report.status().WithContext(load.name);
    judged.report = *std::move(report);
    if (const std::string& error = load.workload->padding().first_error(); !error.empty()) {
      judged.report.verdict = Verdict::kNotLinearizable;
      judged.report.judgements.insert(judged.report.judgements.begin(),
                                      Wrong("wrong-bytes", error, {}));
    }
    result->workloads.push_back(std::move(judged));
  }
  return {};
}

// Fills in the result after the executor of the network has stopped.
Status Evaluate(const Driver& driver, const Nemesis& nemesis, const Monitor& monitor,
                RunResult* result) {
  result->tallies = nemesis.tallies();
  result->overlap = nemesis.overlap();
  result->notes = nemesis.notes();
  result->steps = driver.steps();
  KEEL_RETURN_IF_ERROR(Judge(driver, nemesis.events(), result));
  const History faults{.events = nemesis.events()};
  Recording recording{.history = &faults,
                      .origin_ns = nemesis.began_ns(),
                      .stopped_ns = driver.stopped_ns(),
                      .members = monitor.history()};
  for (const WorkloadResult& workload : result->workloads) {
    recording.operations.emplace_back(workload.paired.operations);
  }
  result->analysis = Analyse(std::move(recording));
  return {};
}

}  // namespace

RunResult RunChaos(const ChaosArguments& arguments, Interrupt* interrupt) {
  RunResult result;
  const auto fail = [&](const Status& status) {
    if (result.status.ok()) result.status = status;
  };
  const bool is_attached = !arguments.attached.empty();
  const auto server = is_attached ? Result<std::string>("") : ServerOf(arguments);
  if (!server.ok()) {
    fail(server.status());
    return result;
  }
  auto temp_directory = TempDirectory::Start("keel-jepsen");
  if (!temp_directory.ok()) {
    fail(temp_directory.status());
    return result;
  }
  const bool has_shims = arguments.target == Target::kKeel && !is_attached;
  auto shims = Shims::Make({.directory = (*temp_directory)->directory(),
                            .library = LibraryOf(arguments),
                            .nodes = has_shims ? arguments.nodes : 0});
  if (!shims.ok()) {
    fail(shims.status());
    return result;
  }
  auto cluster = Cluster::Start({.target = arguments.target,
                                 .program = *server,
                                 .directory = (*temp_directory)->directory(),
                                 .nodes = arguments.nodes,
                                 .network = arguments.network,
                                 .needs_netem = Needs(arguments, FaultNeeds::kNetem) ||
                                                Needs(arguments, FaultNeeds::kPackets),
                                 .has_names = Needs(arguments, FaultNeeds::kSwitch),
                                 .attached = arguments.attached,
                                 .seed = arguments.seed,
                                 .flags = MakeServerFlags(arguments),
                                 .environment = [&](size_t node) {
                                   auto environment = (*shims)->EnvironmentOf(node);
                                   if (!arguments.mutant.empty()) {
                                     environment.push_back("CHAOS_MUTANT=" + arguments.mutant);
                                   }
                                   return environment;
                                 }});
  if (!cluster.ok()) {
    fail(cluster.status());
    return result;
  }
  Client client((*cluster)->network(), arguments.nodes, arguments.seed);
  const auto sleep = [interrupt](milliseconds time) { return interrupt->Sleep(time); };
  FaultContext arena(cluster->get(), &client, has_shims ? shims->get() : nullptr, sleep);
  Nemesis nemesis(&arena);
  Monitor monitor(cluster->get());
  Driver driver((*cluster)->network(), MakeLoads(arguments, &client), arguments.rate, sleep);
  const auto live = [&] { return Live(arguments, &arena, &driver, &nemesis, &result); };
  const Status serving = AwaitLiveness(&arena, {.write = kStartTimeout, .serve = kStartTimeout});
  fail(!serving.ok() ? serving
       : is_attached ? RunOnAttachedServers(arguments, &arena, live)
                     : live());
  (*cluster)->network()->Stop();
  client.Close();
  for (size_t i = 0; !is_attached && i < (*cluster)->size(); i++) {
    result.logs.emplace_back((*cluster)->NameOf(i), (*cluster)->LogTail(i, SIZE_MAX));
  }
  if (!interrupt->has_come()) fail(Evaluate(driver, nemesis, monitor, &result));
  return result;
}

}  // namespace keel::jepsen
