#include "jepsen/chaos/arguments.h"

#include <gflags/gflags.h>

#include <algorithm>
#include <chrono>

#include "base/numbers.h"
#include "base/text.h"
#include "jepsen/nemesis/fault.h"
#include "jepsen/workload/workload.h"
#include "tools/flags/flags.h"

DEFINE_uint64(time, 60, "S: duration of the faults in seconds");
DEFINE_bool(once, false, "instead of --time: end as soon as each fault has had an effect once");
DEFINE_uint64(nodes, 3, "N: number of servers, 3 or 5");
DEFINE_string(faults, "all", "LIST: the faults to inject, separated by commas");
DEFINE_string(workload, "all", "LIST: the workloads to run, separated by commas");
DEFINE_string(target, "keel", "NAME: the store to test, keel or etcd");
DEFINE_string(server, "",
              "PROGRAM: the server; by default keeld beside this tool, or etcd on the PATH");
DEFINE_uint64(rate, 2000, "N: operations per second of all workloads together");
DEFINE_string(value_bytes, "",
              "MIN-MAX: pad values to a random size, and verify every byte that is read");
DEFINE_uint64(history, 0, "S: let the servers compact history that is older than S seconds");
DEFINE_uint64(seed, 0, "N: seed of the faults and the clients; each run prints its seed");
DEFINE_string(
    network, "loopback",
    "KIND: with \"namespaces\", each node has its own network namespace, with links that the "
    "kernel cuts and slows down (nft, tc); this needs root or user namespaces. With "
    "\"packets\", this tool also forwards every packet; \"namespaces\" does that too if a "
    "fault needs netem and the kernel lacks it");
DEFINE_bool(mutants, false, "run servers with known bugs, and report which bugs were found");
DEFINE_string(out, "", "DIR: save the report, the logs and the histories here");
// These two are for the test of upgrades, which runs the servers itself; see attach.h.
DEFINE_string(attach, "", "");
DEFINE_string(attach_beside, "", "");

namespace keel::jepsen {
namespace {

constexpr uint64_t kSecondsMax = 7 * 24 * 3600;
// Shorter runs have the faults that run alone only if --faults names them.
constexpr uint64_t kLongRunSeconds = 300;
constexpr uint64_t kSeedMax = 1'000'000'000;
// A transaction writes several values, and must stay below the servers' limit for a request.
constexpr uint64_t kValueBytesMax = 200'000;
constexpr const char* kOnlyForKeel = "is supported for --target keel only";

// Checks that the table has every given name and that this run supports it. An empty list and "all"
// select every supported entry.
template <class Table, class WhyNot>
Result<std::vector<std::string>> NamesIn(const std::string& what, const Table& table,
                                         const std::vector<std::string>& given,
                                         const WhyNot& why_not) {
  std::vector<std::string> all;
  for (const auto& entry : table) {
    if (why_not(entry).empty()) all.emplace_back(entry.name);
  }
  const std::string known = Join(all, ", ");
  if (given.empty() || given == std::vector<std::string>{"all"}) return all;
  for (const std::string& name : given) {
    const auto at = std::find_if(table.begin(), table.end(),
                                 [&](const auto& entry) { return entry.name == name; });
    if (at == table.end()) {
      return InvalidArgument("unknown " + what + " '" + name + "'; choose from: " + known);
    }
    if (const std::string why = why_not(*at); !why.empty()) {
      return InvalidArgument("the " + what + " " + name + " " + why + "; choose from: " + known);
    }
  }
  return given;
}

std::string WhyNot(const ChaosArguments& arguments, const FaultEntry& fault) {
  if (!arguments.attached.empty() && !fault.works_attached) {
    return "needs servers that this tool has started, not --attach";
  }
  if (arguments.target != Target::kKeel && fault.keel_only) {
    return fault.group == FaultGroup::kDisk ? "needs a preloaded library, which has no effect on "
                                              "etcd because Go bypasses the C library"
                                            : kOnlyForKeel;
  }
  const bool has_packets = arguments.network != NetworkKind::kLoopback;
  const bool needs_packets =
      fault.needs == FaultNeeds::kPackets || fault.needs == FaultNeeds::kSwitch;
  if (needs_packets && !has_packets) return "needs --network namespaces or --network packets";
  const bool is_named = std::ranges::find(arguments.faults, fault.name) != arguments.faults.end();
  if (fault.alone_ms > 0 && arguments.seconds < kLongRunSeconds && !is_named) {
    return "needs --time " + std::to_string(kLongRunSeconds) + " or more, or its name in --faults";
  }
  return "";
}

std::string WhyNot(const ChaosArguments& arguments, const WorkloadEntry& workload) {
  return arguments.target != Target::kKeel && workload.keel_only ? kOnlyForKeel : "";
}

Result<std::vector<net::Address>> Endpoints(const std::string& text) {
  std::vector<net::Address> addresses;
  for (const std::string& endpoint : SplitList(text)) {
    const size_t colon = endpoint.rfind(':');
    const auto port = colon == std::string::npos
                          ? std::nullopt
                          : ParseNumber<uint16_t>(endpoint.substr(colon + 1));
    if (!port)
      return InvalidArgument("--attach must be HOST:PORT,HOST:PORT,..., not '" + text + "'");
    addresses.push_back({.host = endpoint.substr(0, colon), .port = *port});
  }
  return addresses;
}

Result<ValueSizes> ParseValueSizes(const std::string& text) {
  const size_t dash = text.find('-');
  const auto low = ParseNumber<uint64_t>(text.substr(0, dash));
  const auto high = dash == std::string::npos ? low : ParseNumber<uint64_t>(text.substr(dash + 1));
  if (!low || !high || *low > *high || *high > kValueBytesMax) {
    return InvalidArgument("--value-bytes must be MIN-MAX, up to " +
                           std::to_string(kValueBytesMax) + ", not '" + text + "'");
  }
  return ValueSizes{.bytes_min = *low, .bytes_max = *high};
}

std::optional<NetworkKind> NetworkOf(const std::string& name) {
  for (const auto kind :
       {NetworkKind::kLoopback, NetworkKind::kNamespaces, NetworkKind::kPackets}) {
    if (name == ToString(kind)) return kind;
  }
  return std::nullopt;
}

Result<ChaosArguments> ArgumentsOfFlags() {
  if (FLAGS_target != "keel" && FLAGS_target != "etcd") {
    return InvalidArgument("--target must be keel or etcd, not '" + FLAGS_target + "'");
  }
  const std::optional<NetworkKind> network = NetworkOf(FLAGS_network);
  if (!network.has_value()) {
    return InvalidArgument("--network must be loopback, namespaces or packets, not '" +
                           FLAGS_network + "'");
  }
  if (FLAGS_once && flags::IsGiven("time")) {
    return InvalidArgument("--once and --time both say when the run ends: leave one of them out");
  }
  ChaosArguments arguments{.seconds = FLAGS_time,
                           .runs_each_fault_once = FLAGS_once,
                           .nodes = FLAGS_nodes,
                           .seed = FLAGS_seed,
                           .rate = FLAGS_rate,
                           .history_seconds = FLAGS_history,
                           .target = FLAGS_target == "keel" ? Target::kKeel : Target::kEtcd,
                           .network = *network,
                           .server = FLAGS_server,
                           .faults = SplitList(FLAGS_faults),
                           .workloads = SplitList(FLAGS_workload),
                           .out = FLAGS_out,
                           .hunts_mutants = FLAGS_mutants};
  if (flags::IsGiven("value_bytes")) {
    KEEL_ASSIGN_OR_RETURN(arguments.value_sizes, ParseValueSizes(FLAGS_value_bytes));
  }
  if (flags::IsGiven("attach")) {
    KEEL_ASSIGN_OR_RETURN(arguments.attached, Endpoints(FLAGS_attach));
    arguments.nodes = arguments.attached.size();
    arguments.prefixes_beside = SplitList(FLAGS_attach_beside);
  }
  return arguments;
}

Status Complete(ChaosArguments* arguments) {
  const bool is_attached = !arguments->attached.empty();
  if (is_attached && arguments->network != NetworkKind::kLoopback) {
    return InvalidArgument(
        "--attach cannot change the network of running servers: leave out --network");
  }
  if (!is_attached && arguments->nodes != 3 && arguments->nodes != 5) {
    return InvalidArgument("--nodes must be 3 or 5, so that a minority can fail");
  }
  if (arguments->seconds < 5 || arguments->seconds > kSecondsMax) {
    return InvalidArgument("--time must be between 5 and 604800 seconds");
  }
  if (arguments->rate == 0) return InvalidArgument("--rate must be at least 1");
  if (arguments->seed == 0) {
    const auto now = std::chrono::system_clock::now().time_since_epoch().count();
    arguments->seed = 1 + Prng(static_cast<uint64_t>(now)).Below(kSeedMax);
  }
  const auto why_not = [&](const auto& entry) { return WhyNot(*arguments, entry); };
  KEEL_ASSIGN_OR_RETURN(arguments->faults, NamesIn("fault", Faults(), arguments->faults, why_not));
  KEEL_ASSIGN_OR_RETURN(arguments->workloads,
                        NamesIn("workload", Workloads(), arguments->workloads, why_not));
  return {};
}

std::string Row(std::string_view name, std::string_view help) {
  std::string row = "  " + std::string(name);
  row.resize(std::max<size_t>(row.size() + 1, 25), ' ');
  return row + std::string(help) + "\n";
}

}  // namespace

Result<ChaosArguments> ParseChaosArguments(int argc, const char* const* argv) {
  const flags::CommandLine line = flags::Parse(__FILE__, argc, argv);
  if (line.wants_help) return ChaosArguments{.wants_help = true};
  if (!line.words.empty()) {
    return InvalidArgument("unexpected argument '" + line.words.front() + "'; see --help");
  }
  KEEL_ASSIGN_OR_RETURN(ChaosArguments arguments, ArgumentsOfFlags());
  KEEL_RETURN_IF_ERROR(Complete(&arguments));
  return arguments;
}

std::string ChaosHelpText() {
  std::string text = R"(Usage: keel-jepsen [FLAGS]

Starts a cluster of real servers on this machine, runs clients against it, injects faults and
checks the histories of the clients. It does not need root, and removes all files except DIR.

)";
  text += flags::Describe(__FILE__) + "\nFaults:\n";
  for (const FaultEntry& fault : Faults()) text += Row(fault.name, fault.help);
  text += "\nWorkloads:\n";
  for (const WorkloadEntry& workload : Workloads()) text += Row(workload.name, workload.help);
  return text +
         "\nExit codes: 0 if there is no anomaly, 1 if there is an anomaly or an unknown verdict,\n"
         "2 if the command line is invalid, 3 if the run failed because a fault had no effect or "
         "a\n"
         "server crashed or did not recover, 130 if the run was interrupted.\n";
}

std::vector<LeftOut> FindLeftOut(const ChaosArguments& arguments) {
  std::vector<LeftOut> all;
  const auto add = [&](const auto& entry) {
    const std::string why = WhyNot(arguments, entry);
    if (why.empty()) return;
    const auto same = std::ranges::find(all, why, &LeftOut::why);
    if (same == all.end()) {
      all.push_back({.why = why, .names = {std::string(entry.name)}});
    } else {
      same->names.emplace_back(entry.name);
    }
  };
  for (const FaultEntry& fault : Faults()) add(fault);
  for (const WorkloadEntry& workload : Workloads()) add(workload);
  return all;
}

std::string ReplayCommand(const ChaosArguments& arguments) {
  const std::string length =
      arguments.runs_each_fault_once ? " --once" : " --time " + std::to_string(arguments.seconds);
  std::string command =
      "./run chaos --seed " + std::to_string(arguments.seed) + length + " --nodes " +
      std::to_string(arguments.nodes) + " --rate " + std::to_string(arguments.rate) + " --faults " +
      Join(arguments.faults, ",") + " --workload " + Join(arguments.workloads, ",");
  if (const ValueSizes& sizes = arguments.value_sizes; sizes.bytes_max > 0) {
    command +=
        " --value-bytes " + std::to_string(sizes.bytes_min) + "-" + std::to_string(sizes.bytes_max);
  }
  if (arguments.history_seconds > 0) {
    command += " --history " + std::to_string(arguments.history_seconds);
  }
  if (arguments.target != Target::kKeel) {
    command += " --target " + std::string(ToString(arguments.target));
  }
  if (arguments.network != NetworkKind::kLoopback) {
    command += " --network " + std::string(ToString(arguments.network));
  }
  for (size_t i = 0; i < arguments.attached.size(); i++) {
    command += (i == 0 ? " --attach " : ",") + arguments.attached[i].ToString();
  }
  if (!arguments.server.empty()) command += " --server " + arguments.server;
  return arguments.mutant.empty() ? command : "CHAOS_MUTANT=" + arguments.mutant + " " + command;
}

}  // namespace keel::jepsen
