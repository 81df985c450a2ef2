// keel-search-mutants checks that the search finds known bugs (mutants) of the Raft core.
//
//   keel-search-mutants                                hunts every mutant that breaks safety
//   keel-search-mutants --mutant NAME [CONFIGURATION]  prints a run that shows this mutant
//
// A configuration must find the mutants that it names, and some generated one must find each of the
// others. A mutant counts as found only if the printed scenario also fails under the rules of the
// other tests.
#include <algorithm>
#include <cstdio>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/mutant.h"
#include "tests/sim/scenarios/runner.h"
#include "tests/sim/search/search.h"

namespace keel::raft::search {
namespace {

using mutants::Mutant;

const std::map<std::string, Mutant> kMutants = {
#define KEEL_MUTANT_ROW(name, text) {#name, Mutant::name},
    KEEL_MUTANT_LIST(KEEL_MUTANT_ROW)
#undef KEEL_MUTANT_ROW
};

// These stop or disturb a cluster, or waste its resources, but lose no data. The search checks only
// safety, and must find every other mutant.
constexpr Mutant kNotAboutSafety[] = {
    Mutant::kNoAutoLeave15,       Mutant::kJointNoSelfVote17,     Mutant::kRecoveredJoint18,
    Mutant::kStepsDownInJoint19,  Mutant::kRemovedLeaderWedges20, Mutant::kRemovedDisrupts21,
    Mutant::kPromotesLaggard24,   Mutant::kPreVoteDeadlock25,     Mutant::kOldPreVotes26,
    Mutant::kNoCheckQuorum27,     Mutant::kStalledDiskLeads28,    Mutant::kFloodsASlowPeer49,
    Mutant::kTooLargeTaken50,     Mutant::kHeartbeatResends59,    Mutant::kLeadsWithoutProgress61,
    Mutant::kDegradedDiskLeads73, Mutant::kSkipsAcknowledgement68};
// This one needs three changes of the members: an id is removed, added again, and promoted.
constexpr Mutant kBeyondTheBounds = Mutant::kIdReused22;

struct Counterexample {
  std::string configuration;  // its name
  std::string scenario;       // empty if all states keep all rules
};

// Searches the configurations in their order, until one shows the active mutant.
Counterexample FindScenario(std::span<const Configuration> configurations) {
  for (const Configuration& configuration : configurations) {
    const ChildResult child = RunInChild([&] {
      const SearchResult result = Search(configuration);
      if (!result.violation.empty()) std::fputs(result.scenario.c_str(), stdout);
    });
    KEEL_CHECK(!child.has_crashed || !child.output.empty())
        << "the search has crashed: try keel-search " << configuration.name;
    if (!child.output.empty()) return {configuration.name, child.output};
  }
  return {};
}

// Returns the generated configurations. The quick ones come first, to keep the hunt short.
std::vector<Configuration> OnlyGenerated(std::vector<Configuration> configurations) {
  std::erase_if(configurations, [](const Configuration& one) { return !one.is_generated; });
  std::ranges::stable_sort(configurations, std::greater(), &Configuration::is_quick);
  return configurations;
}

bool Finds(std::span<const Configuration> configurations, const std::string& name) {
  if (!kMutants.contains(name)) {
    std::printf("%s names the unknown mutant %s\n", configurations[0].name.c_str(), name.c_str());
    return false;
  }
  mutants::active = kMutants.at(name);
  const auto [configuration, scenario] = FindScenario(configurations);
  const std::string finding = scenario.empty() ? "" : FirstFinding(scenario);
  const bool is_found = finding.find("violation: ") != std::string::npos ||
                        finding.find("CHECK") != std::string::npos;
  const std::string why = scenario.empty() ? "all states keep all rules"
                                           : configuration + ": " + Script::Parse(scenario).Title();
  std::printf("%-28s %-9s %s\n", name.c_str(), is_found ? "killed" : "SURVIVED", why.c_str());
  return is_found;
}

int FindAll(const std::vector<Configuration>& configurations) {
  std::map<std::string, bool> found;
  for (const Configuration& configuration : configurations) {
    for (const std::string& name : configuration.finds) {
      found.try_emplace(name, true).first->second &= Finds({&configuration, 1}, name);
    }
  }
  const std::vector<Configuration> generated = OnlyGenerated(configurations);
  for (const auto& [name, mutant] : kMutants) {
    if (mutant == kBeyondTheBounds || std::ranges::count(kNotAboutSafety, mutant) != 0) continue;
    if (!found.contains(name)) found[name] = Finds(generated, name);
  }
  const auto survived = static_cast<size_t>(
      std::ranges::count_if(found, [](const auto& one) { return !one.second; }));
  std::printf("mutants: killed=%zu survived=%zu\n", found.size() - survived, survived);
  return survived == 0 ? 0 : 1;
}

int PrintScenario(std::span<const Configuration> configurations) {
  const std::string scenario = FindScenario(configurations).scenario;
  const ChildResult traced =
      RunInChild([&] { std::fputs(RunScenario(scenario).rewritten.c_str(), stdout); });
  std::fputs(scenario.empty()     ? "All states keep all rules.\n"
             : traced.has_crashed ? scenario.c_str()
                                  : traced.output.c_str(),
             stdout);
  return scenario.empty() ? 1 : 0;
}

int Main(const std::vector<std::string>& arguments) {
  const bool is_one = (arguments.size() == 2 || arguments.size() == 3) &&
                      arguments[0] == "--mutant" && kMutants.contains(arguments[1]);
  if (!is_one && !arguments.empty()) {
    std::fputs(
        "usage: keel-search-mutants [--mutant NAME [CONFIGURATION]]\n"
        "base/mutant_list.h has the names. The default is all generated configurations.\n",
        stderr);
    return 2;
  }
  std::vector<std::string> names;
  if (arguments.size() == 3) names.push_back(arguments[2]);
  const auto configurations = ReadConfigurations(names);
  if (!configurations.ok()) {
    std::fprintf(stderr, "%s\n", std::string(configurations.status().message()).c_str());
    return 2;
  }
  if (!is_one) return FindAll(*configurations);
  mutants::active = kMutants.at(arguments[1]);
  return PrintScenario(names.empty() ? OnlyGenerated(*configurations) : *configurations);
}

}  // namespace
}  // namespace keel::raft::search

int main(int argc, char** argv) {
  return keel::raft::search::Main(std::vector<std::string>(argv + 1, argv + argc));
}
