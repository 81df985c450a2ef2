// keel-search visits all states of small clusters of real Raft cores (README.md).
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <string>
#include <vector>

#include "tests/sim/scenarios/runner.h"
#include "tests/sim/search/search.h"

namespace keel::raft::search {
namespace {

constexpr char kUsage[] = R"(Usage: keel-search [--quick] [--generated] [NAME...]

Visits every state of these configurations, or of all. A NAME is the path of a file, as in
tests/sim/search/configurations, or a first state and three events of tests/sim/search/events.txt in
the order of that table, such as bridge:read-1+read-2+campaign-3. If a rule of Raft is broken, it
prints a shortest such run as a scenario for keel-scenarios, and exits with 1.

  --quick      Only the configurations that ./run test searches.
  --generated  Only the configurations that are generated from the table of events.
)";

// The run to the farthest state is also repeated as a scenario. That shows that the search's driver
// agrees with the one of the other tests, and puts the run under their rules as well.
bool Check(const Configuration& configuration, size_t* total_states) {
  const auto began = std::chrono::steady_clock::now();
  const SearchResult result = Search(configuration);
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  *total_states += result.states;
  std::printf("%-48s %9zu states, %7zu of single members, depth %2zu, %5.1f s\n",
              std::filesystem::path(configuration.name).stem().c_str(), result.states,
              result.member_states, result.moves, took.count());
  std::fflush(stdout);
  const ScenarioResult repeated = RunScenario(result.scenario);
  std::string why = result.violation;
  if (why.empty() && !repeated.IsSound()) why = repeated.findings.front();
  if (why.empty() && !result.idle_choice.empty()) {
    why = "`may " + result.idle_choice + "` changes nothing in any state, so it tests nothing";
  }
  if (why.empty()) return true;
  std::printf("\n%s\nfailed: %s\nreplay: build/bin/keel-search %s\n", repeated.rewritten.c_str(),
              why.c_str(), configuration.name.c_str());
  return false;
}

int Main(std::vector<std::string> arguments) {
  if (std::erase(arguments, "--help") != 0) return std::fputs(kUsage, stdout) < 0 ? 1 : 0;
  const bool only_quick = std::erase(arguments, "--quick") != 0;
  const bool only_generated = std::erase(arguments, "--generated") != 0;
  Result<std::vector<Configuration>> chosen = ReadConfigurations(arguments);
  if (!chosen.ok()) {
    std::fprintf(stderr, "%s\n\n%s", std::string(chosen.status().message()).c_str(), kUsage);
    return 2;
  }
  std::erase_if(*chosen, [&](const Configuration& one) {
    return (only_quick && !one.is_quick) || (only_generated && !one.is_generated);
  });
  size_t states = 0;
  for (const Configuration& configuration : *chosen) {
    if (!Check(configuration, &states)) return 1;
  }
  std::printf("search: %zu states in %zu configurations keep all rules\n", states, chosen->size());
  return chosen->empty() ? 1 : 0;
}

}  // namespace
}  // namespace keel::raft::search

int main(int argc, char** argv) {
  return keel::raft::search::Main(std::vector<std::string>(argv + 1, argv + argc));
}
