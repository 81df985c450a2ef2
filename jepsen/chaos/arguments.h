// The command line of keel-jepsen.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/cluster/cluster.h"
#include "jepsen/workload/padding.h"

namespace keel::jepsen {

struct ChaosArguments {
  uint64_t seconds = 60;
  bool runs_each_fault_once = false;  // instead of faults for `seconds`
  size_t nodes = 3;
  uint64_t seed = 0;  // 0 makes the parser choose a random seed
  uint64_t rate = 2000;
  ValueSizes value_sizes;
  uint64_t history_seconds = 0;  // 0 switches automatic compaction off
  Target target = Target::kKeel;
  NetworkKind network = NetworkKind::kLoopback;
  // client addresses of running servers; if empty, the run starts its own
  std::vector<net::Address> attached;
  std::vector<std::string> prefixes_beside;  // of the other keys that attached servers may hold
  // path of the server program; if empty, the run looks beside keel-jepsen or on the PATH
  std::string server;
  std::vector<std::string> faults;
  std::vector<std::string> workloads;
  std::string out;     // directory for histories and the HTML page; if empty, the run saves nothing
  std::string mutant;  // the mutant that keeld-mutants switches on; no flag sets it
  bool hunts_mutants = false;
  bool wants_help = false;
};

// Parses the command line. By default a run uses all faults and workloads that its target
// supports, and a random seed.
Result<ChaosArguments> ParseChaosArguments(int argc, const char* const* argv);
[[nodiscard]] std::string ChaosHelpText();
// Faults and workloads that this target or network does not support, with the reason.
struct LeftOut {
  std::string why;
  std::vector<std::string> names;
};
[[nodiscard]] std::vector<LeftOut> FindLeftOut(const ChaosArguments& arguments);
// Returns the command that repeats this run.
[[nodiscard]] std::string ReplayCommand(const ChaosArguments& arguments);

}  // namespace keel::jepsen
