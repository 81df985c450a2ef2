// The main program of both simulators: it runs seeds, reports violations, and ends with one summary
// line in a fixed format.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>

#include "base/check.h"
#include "tests/sim/raft/campaign.h"
#include "tests/sim/raft/report.h"
#include "tests/sim/raft/simulator.h"

namespace keel::sim {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kFailuresShown = 3;
// A run of at least this length must cover every cell and meet the targets.
constexpr uint64_t kFullRunSeconds = 60;

struct Flags {
  uint64_t seeds = 0;            // 0: no limit
  uint64_t seconds = 0;          // 0: no limit
  std::optional<uint64_t> seed;  // not set: run many seeds
  uint64_t first_seed = 1;
  uint32_t nodes = 0;  // 0: the seed decides
  bool verbose = false;
  bool matrix = false;
  bool cover = false;
  bool small_disks = false;
};

constexpr char kHelp[] =
    R"(
  --seconds S      run new seeds for S seconds of real time (default 60); 60 or more implies --cover
  --seeds N        run N seeds
  --cover          then go on until every fault has met every phase; fail if that takes too many
                   seeds, or if the 99th percentile of the time from healing to a leader is above 5
                   election timeouts
  --first-seed N   the first seed to run (default 1)
  --seed N         run only seed N (1 or more) and print its trace hash
  --nodes N        use clusters of N voters, 1 to 7 (default: the seed decides)
  --small-disks    run only the seeds with small disks, which only whole nodes have
  --verbose        with --seed: print every trace line
  --matrix         print the coverage matrix of a short run as well
  --help           print this help

The exit code is 0 if no rule was broken and the run met its targets.
)";

uint64_t running_seed = 0;
uint32_t running_nodes = 0;

// When a CHECK fails, prints the command that replays the seed before the process ends.
void OnCheckFailure(const char* message) {
  std::printf("CHECK failed in seed %llu: %s\nto replay it: %s --verbose\n",
              static_cast<unsigned long long>(running_seed), message,
              ReplayCommand(running_seed, running_nodes, TheSimulator().command).c_str());
  std::fflush(stdout);
}

bool ParseNumber(const char* text, uint64_t* number) {
  char* end = nullptr;
  *number = std::strtoull(text, &end, 10);
  return *text >= '0' && *text <= '9' && *end == '\0';
}

double SecondsSince(Clock::time_point start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

// Returns false if a flag or its value is invalid.
bool Parse(int argc, char** argv, Flags* flags) {
  for (int i = 1; i < argc; ++i) {
    const std::string_view name = argv[i];
    if (name == "--verbose" || name == "--matrix" || name == "--cover") {
      flags->verbose |= name == "--verbose";
      flags->matrix |= name == "--matrix";
      flags->cover |= name == "--cover";
      continue;
    }
    if (name == "--small-disks" && TheSimulator().small_disks_every != 0) {
      flags->small_disks = true;
      continue;
    }
    uint64_t number = 0;
    if (i + 1 == argc || !ParseNumber(argv[++i], &number)) return false;
    if (name == "--seeds") {
      flags->seeds = number;
    } else if (name == "--seconds") {
      flags->seconds = number;
    } else if (name == "--seed") {
      flags->seed = number;
    } else if (name == "--first-seed") {
      flags->first_seed = number;
    } else if (name == "--nodes" && number >= 1 && number <= 7) {
      flags->nodes = static_cast<uint32_t>(number);
    } else {
      return false;
    }
  }
  return true;
}

void PrintFailedAgain(const SeedResult& result, uint32_t nodes) {
  // Runs the seed again, this time with a trace log.
  TraceLog trace_log(/*prints_at_once=*/false);
  PrintFailure(TheSimulator().run(result.seed, nodes, &trace_log), trace_log, nodes,
               TheSimulator().command);
}

void PrintTargets(const Totals& totals) {
  std::printf("target: p99 of the time to a leader %.2f election timeouts (at most %.0f)\n",
              totals.LeaderPercentile(99), kLeaderTimeoutsP99Max);
}

// Prints the summary line, which scripts read.
void PrintClosing(const Totals& totals, double real_s) {
  std::printf("sim: seeds=%llu simulated_s=%.0f speed=%.0f violations=%llu empty_cells=%llu\n",
              static_cast<unsigned long long>(totals.seeds), totals.simulated_s(),
              totals.simulated_s() / real_s, static_cast<unsigned long long>(totals.violations),
              static_cast<unsigned long long>(totals.EmptyCells()));
}

int RunOne(const Flags& flags) {
  TraceLog trace_log(/*prints_at_once=*/flags.verbose);
  running_seed = *flags.seed;
  const Clock::time_point start = Clock::now();
  const SeedResult result = TheSimulator().run(running_seed, flags.nodes, &trace_log);
  const double took_s = SecondsSince(start);
  if (!result.IsClean()) PrintFailure(result, trace_log, flags.nodes, TheSimulator().command);
  PrintSeed(result);
  Totals totals;
  totals.Add(result);
  PrintClosing(totals, took_s);
  return result.IsClean() ? 0 : 1;
}

int RunMany(const Flags& flags) {
  Campaign campaign(flags.first_seed, *TheSimulator().chart);
  const Clock::time_point start = Clock::now();
  const Totals& totals = campaign.totals();
  const bool is_full = !flags.small_disks && (flags.cover || flags.seconds >= kFullRunSeconds);
  const RunLimits limits{.seeds = flags.seeds,
                         .seconds = flags.seconds,
                         .covering_seeds = is_full ? TheSimulator().covering_seeds : 0};
  while (totals.failed_seeds < kFailuresShown && !IsDone(totals, limits, SecondsSince(start))) {
    const uint64_t every = TheSimulator().small_disks_every;
    running_seed = flags.small_disks ? ((flags.first_seed - 1) / every + 1 + totals.seeds) * every
                                     : campaign.PickSeed();
    const SeedResult result = TheSimulator().run(running_seed, flags.nodes, nullptr);
    campaign.Add(result);
    if (!result.IsClean()) PrintFailedAgain(result, flags.nodes);
  }
  // Other programs on the machine do not lengthen the CPU time.
  const double cpu_s = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
  if (flags.matrix || is_full) PrintMatrix(totals.matrix, *TheSimulator().chart);
  PrintTotals(totals, cpu_s);
  if (is_full) PrintTargets(totals);
  const std::string_view why = WhyNotGoodEnough(totals, is_full);
  if (!why.empty()) std::printf("FAILED: %s\n", std::string(why).c_str());
  PrintClosing(totals, cpu_s);
  return totals.violations == 0 && why.empty() ? 0 : 1;
}

int Main(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    if (std::strcmp(argv[i], "--help") == 0) {
      std::printf("%s: %s\n%s", std::string(TheSimulator().program).c_str(),
                  std::string(TheSimulator().what).c_str(), kHelp);
      return 0;
    }
  }
  Flags flags;
  if (!Parse(argc, argv, &flags)) {
    std::fprintf(stderr, "%s: unknown flag or invalid value; see --help\n",
                 std::string(TheSimulator().program).c_str());
    return 2;
  }
  if (flags.seed == 0u || flags.first_seed == 0) {
    std::fprintf(stderr, "%s: invalid seed 0: want 1 or more\n",
                 std::string(TheSimulator().program).c_str());
    return 2;
  }
  SetCheckFailureHook(&OnCheckFailure);
  running_nodes = flags.nodes;
  if (flags.seed.has_value()) return RunOne(flags);
  if (flags.cover && flags.seeds == 0 && flags.seconds == 0) flags.seeds = 1;
  if (flags.seeds == 0 && flags.seconds == 0) flags.seconds = kFullRunSeconds;
  return RunMany(flags);
}

}  // namespace
}  // namespace keel::sim

int main(int argc, char** argv) { return keel::sim::Main(argc, argv); }
