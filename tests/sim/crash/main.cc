// keel-crash simulates a crash before every disk operation of a workload, opens the remaining data,
// checks it and continues to work with it.
#include <chrono>
#include <cstdio>
#include <map>

#include "tests/sim/crash/arguments.h"
#include "tests/sim/crash/enumerator.h"
#include "tests/sim/crash/workloads.h"

namespace keel::crash {
namespace {

constexpr const char* kHelp = R"(Usage: keel-crash [OPTIONS]

Runs workloads on a simulated disk. Before every write, sync, rename and removal it takes the images
that a crash could leave (unsynced data lost, kept in part, reordered, torn or zeroed; unsynced names
lost), opens each different one, compares it with the acknowledged data, and continues to work with it.

  --states-max N     Stop after N different images (default 60000).
  --seconds-max S    Stop after S seconds (default 3600).
  --workload NAME    Run only this workload: )";

constexpr const char* kHelpEnd = R"(
  --first-seed N     Begin with this seed (default 1).
  --seed N           Run only this seed, to its end. This replays a violation.

The last line is `crash: states=N violations=M`. The exit code is 0 without violations, 1 with, 2 if the
command line is invalid. keel-crash-mutants switches on known bugs and checks that each is
found.
)";

void PrintHelp() {
  std::fputs(kHelp, stdout);
  for (const WorkloadKind& kind : Workloads()) std::printf("%s ", kind.name.c_str());
  std::fputs(kHelpEnd, stdout);
}

// Runs all workloads with one seed after the other until a limit is reached.
class Run {
 public:
  explicit Run(const Arguments& arguments) : arguments_(arguments) {
    options_.states_max = arguments.seed ? UINT64_MAX : arguments.states_max;
  }

  int Whole() {
    for (uint64_t seed = arguments_.seed.value_or(arguments_.first_seed); !IsDone(); ++seed) {
      if (!Turn(seed)) return 2;
      if (arguments_.seed) break;
    }
    for (const std::string& report : tally_.reports) std::printf("violation: %s\n", report.c_str());
    std::printf("%llu runs, %llu crash points, %llu images checked, %.1f s\n", Count(tally_.runs),
                Count(tally_.crash_points), Count(tally_.checks), Seconds());
    std::printf("crash: states=%llu violations=%llu\n", Count(tally_.states.size()),
                Count(tally_.violations));
    return tally_.violations == 0 ? 0 : 1;
  }

 private:
  static unsigned long long Count(uint64_t count) { return count; }

  [[nodiscard]] double Seconds() const {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - start_).count();
  }
  [[nodiscard]] bool IsDone() const {
    return tally_.IsFull(options_) || Seconds() >= static_cast<double>(arguments_.seconds_max);
  }

  bool Turn(uint64_t seed) {
    bool is_known = false;
    for (const WorkloadKind& kind : Workloads()) {
      if (!arguments_.workload.empty() && arguments_.workload != kind.name) continue;
      is_known = true;
      if (!IsDone()) Enumerate(kind, seed, options_, &tally_);
    }
    if (!is_known)
      std::fprintf(stderr, "unknown workload %s; see --help\n", arguments_.workload.c_str());
    return is_known;
  }

  const Arguments& arguments_;
  EnumerationOptions options_;
  Tally tally_;
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

int Main(int argc, char** argv) {
  const auto arguments = ParseArguments(argc, argv);
  if (!arguments) return 2;
  if (arguments->wants_help) {
    PrintHelp();
    return 0;
  }
  return Run(*arguments).Whole();
}

}  // namespace
}  // namespace keel::crash

int main(int argc, char** argv) { return keel::crash::Main(argc, argv); }
