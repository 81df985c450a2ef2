// keel-mutants switches on each known bug, reports the test that finds it, and ends with one
// summary line in a fixed format.
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

#include "tests/sim/raft/mutant_hunt.h"

namespace keel::sim {
namespace {

using Number = unsigned long long;

constexpr char kHelp[] =
    R"(keel-mutants, keel-node-mutants: check that the tests find every known bug when it is switched on.

  --only NAME,...          test only these mutants
  --list                  list all mutants
  --seconds S             stop after S seconds; mutants that were not tested count as survivors
  --seeds-per-mutant N    seeds to run before the scenarios are tried (default 500)
  --scenarios FOLDER      folder of the scenarios, which test only the Raft core (default tests/sim/scenarios)
  --help                  print this help

A control run without a mutant comes first and must succeed. The exit code is 0 if it does, every mutant is
killed, and at least nine of ten are killed by seeds, without a special test. The last line is
printed in every case, even if the time is up or a signal stops the program.
)";

struct Flags {
  std::string only;
  bool list = false;
  bool help = false;
  uint64_t seconds = 0;  // 0: no limit
  HuntLimits limits;
  std::string scenarios = "tests/sim/scenarios";
};

// Returns false if a flag or its value is invalid.
bool Parse(int argc, char** argv, Flags* flags) {
  for (int i = 1; i < argc; ++i) {
    const std::string_view name = argv[i];
    if (name == "--list") {
      flags->list = true;
    } else if (name == "--help") {
      flags->help = true;
    } else if (i + 1 == argc) {
      return false;
    } else if (name == "--only") {
      flags->only = argv[++i];
    } else if (name == "--scenarios") {
      flags->scenarios = argv[++i];
    } else if (name == "--seconds") {
      flags->seconds = std::strtoull(argv[++i], nullptr, 10);
      if (flags->seconds == 0) return false;
    } else if (name == "--seeds-per-mutant") {
      flags->limits.seeds = std::strtoull(argv[++i], nullptr, 10);
      if (flags->limits.seeds == 0) return false;
    } else {
      return false;
    }
  }
  return true;
}

// A few seeds are enough, because the simulator itself runs many more without a mutant.
bool ControlSurvives() {
  const Kill kill = HuntBySeeds(mutants::Mutant::kNone, {.seeds = 3});
  std::printf("%-27s %s after %llu seeds\n", "(no mutant)",
              kill.is_killed ? "FAILED" : "survives, as expected,", Number{kill.seeds});
  if (kill.is_killed) {
    std::printf("  %s in seed %llu: %s\n", kill.by.c_str(), Number{kill.seed}, kill.what.c_str());
  }
  return !kill.is_killed;
}

Kill Hunt(const KnownMutant& mutant, const Flags& flags) {
  Kill kill = HuntBySeeds(mutant.mutant, flags.limits);
  if (HuntsAreOver()) return kill;
  if (kill.is_killed) {
    std::printf("%-27s killed    %6llu seeds   %-24s %s (seed %llu)\n", mutant.name.c_str(),
                Number{kill.seeds}, kill.by.c_str(), kill.what.c_str(), Number{kill.seed});
    return kill;
  }
  const uint64_t seeds = kill.seeds;
  kill = HuntByScenario(mutant, flags.scenarios);
  std::printf("%-27s %-9s %6llu seeds   %-24s %s\n", mutant.name.c_str(),
              kill.is_killed ? "killed" : "SURVIVED", Number{seeds},
              kill.is_killed ? kill.by.c_str() : mutant.text.c_str(), kill.what.c_str());
  return kill;
}

struct Score {
  size_t killed = 0;
  size_t generic = 0;
  size_t survived = 0;
  size_t not_hunted = 0;
};

Score HuntAll(const Flags& flags, bool control_survives) {
  Score score;
  for (const KnownMutant& mutant : KnownMutants()) {
    if (!flags.only.empty() &&
        ("," + flags.only + ",").find("," + mutant.name + ",") == std::string::npos)
      continue;
    const Kill kill = control_survives && !HuntsAreOver() ? Hunt(mutant, flags) : Kill();
    std::fflush(stdout);
    ++(kill.is_killed ? score.killed : score.survived);
    score.generic += kill.is_generic ? 1 : 0;
    score.not_hunted += !kill.is_killed && (HuntsAreOver() || !control_survives) ? 1 : 0;
  }
  return score;
}

// Prints the summary line in every case, because scripts read it.
int HuntAndJudge(const Flags& flags) {
  StopHuntsOnSignal(flags.seconds);
  const bool control_survives = ControlSurvives();
  const Score score = HuntAll(flags, control_survives);
  const size_t all = score.killed + score.survived;
  std::printf("killed by seeds, without a special test: %zu of %zu\n", score.generic, all);
  const bool are_enough = !flags.only.empty() || 10 * score.generic >= 9 * all;
  if (!are_enough) std::printf("FAILED: seeds killed fewer than nine of ten mutants\n");
  if (score.not_hunted > 0) {
    std::printf("FAILED: %zu mutants were not fully tested and count as survivors: %s\n",
                score.not_hunted, control_survives ? "the time was up" : "the control run failed");
  }
  std::printf("mutants: killed=%zu survived=%zu\n", score.killed, score.survived);
  return score.killed > 0 && score.survived == 0 && are_enough ? 0 : 1;
}

int Main(int argc, char** argv) {
  Flags flags;
  if (!Parse(argc, argv, &flags)) {
    std::fputs("unknown flag or invalid value; see --help\n", stderr);
    return 2;
  }
  if (flags.help) {
    std::fputs(kHelp, stdout);
    return 0;
  }
  if (flags.list) {
    for (const KnownMutant& mutant : KnownMutants()) {
      std::printf("%-27s %s\n", mutant.name.c_str(), mutant.text.c_str());
    }
    return 0;
  }
  return HuntAndJudge(flags);
}

}  // namespace
}  // namespace keel::sim

int main(int argc, char** argv) { return keel::sim::Main(argc, argv); }
