#include "jepsen/chaos/hunt.h"

#include <array>
#include <cstdio>
#include <filesystem>

#include "jepsen/chaos/run.h"
#include "jepsen/chaos/save.h"

namespace keel::jepsen {
namespace {

constexpr std::chrono::seconds kTimeForEach{300};
constexpr uint64_t kRoundSeconds = 20;
constexpr uint64_t kRate = 400;
constexpr int kInterrupted = 130;

// A mutant, and the workloads and faults that reveal it. A server may also detect the mutant before
// a checker does: a failed assertion stops the server.
struct Planted {
  const char* bug;
  const char* mutant;
  std::vector<std::string> workloads;
  std::vector<std::string> faults;
  // the message of that assertion in the server's log; null if only a checker can find the mutant
  const char* own_check;
};

const std::array kPlanted = {
    Planted{
        "ack before fsync", "kWalAckBeforeSync3", {"register", "set"}, {"lost-writes"}, nullptr},
    Planted{"stale read", "kReadsAtOnce31", {"register", "set"}, {"pause", "delay"}, nullptr},
    Planted{"lost vote",
            "kVoteUnsynced",
            {"register", "append"},
            {"lost-writes", "partition-leader"},
            "the log has entries of a later term than the vote"},
    Planted{"double apply on retry",
            "kForwardedAgain58",
            {"session", "register"},
            {"pause", "kill", "partition-leader", "transfer"},
            nullptr},
    Planted{"watch gap", "kWatchGap48", {"watch"}, {"kill", "restart"}, nullptr},
    Planted{"early lease expiry", "kLeaseEndsEarly", {"lease"}, {"pause", "delay"}, nullptr},
    Planted{"repeated add",
            "kAddRepeated132",
            {"orders"},
            {"pause", "kill", "partition-clients", "delay"},
            nullptr},
    Planted{"early key expiry", "kKeyExpiresEarly133", {"expiry"}, {"pause", "delay"}, nullptr},
    Planted{"missed conflict", "kDigestIgnoresChanges", {"transact"}, {"pause", "delay"}, nullptr},
};

// Returns the first anomaly that a checker found, or an empty string.
std::string AnomalyIn(const RunResult& result) {
  for (const WorkloadResult& workload : result.workloads) {
    for (const Judgement& judgement : workload.report.judgements) {
      if (judgement.verdict != Verdict::kNotLinearizable) continue;
      return "the checker of " + workload.name + ": " +
             (judgement.anomaly.empty() ? judgement.reason : judgement.anomaly);
    }
  }
  return "";
}

// Returns which server stopped with the expected assertion, or an empty string.
std::string OwnCheckIn(const RunResult& result, const Planted& planted) {
  if (planted.own_check == nullptr) return "";
  for (const auto& [name, log] : result.logs) {
    if (log.find(planted.own_check) != std::string::npos) {
      return name + " stopped with a failed assertion: " + planted.own_check;
    }
  }
  return "";
}

// Runs one test and returns the evidence for the mutant with the path of its report, or an empty
// string. A failed run is no evidence, because a busy machine or a bug in this tool can also make a
// run fail.
std::string Hunt(const Planted& planted, const ChaosArguments& round, Interrupt* interrupt) {
  const RunResult result = RunChaos(round, interrupt);
  const std::string anomaly = AnomalyIn(result);
  std::string evidence = anomaly.empty() ? OwnCheckIn(result, planted) : anomaly;
  if (evidence.empty() || round.out.empty()) return evidence;
  const Result<std::string> report = Save(round, result);
  return evidence + "\n  report: " + (report.ok() ? *report : report.status().ToString());
}

}  // namespace

int HuntMutants(const ChaosArguments& arguments, Interrupt* interrupt) {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  size_t found = 0;
  std::printf("%-24s %-24s %-10s %8s  %s\n", "bug", "mutant", "result", "seconds", "by");
  for (const Planted& planted : kPlanted) {
    ChaosArguments round = arguments;
    round.seconds = kRoundSeconds;
    round.runs_each_fault_once = false;
    round.rate = kRate;
    round.mutant = planted.mutant;
    if (!round.out.empty()) round.out += "/" + round.mutant;
    round.workloads = planted.workloads;
    round.faults = planted.faults;
    if (round.server.empty()) round.server = (self.parent_path() / "keeld-mutants").string();
    const auto began = std::chrono::steady_clock::now();
    std::string evidence;
    while (evidence.empty() && std::chrono::steady_clock::now() - began < kTimeForEach) {
      evidence = Hunt(planted, round, interrupt);
      if (interrupt->has_come()) return kInterrupted;
      round.seed++;
    }
    const auto seconds =
        std::chrono::duration_cast<std::chrono::seconds>(std::chrono::steady_clock::now() - began);
    found += evidence.empty() ? 0 : 1;
    std::printf("%-24s %-24s %-10s %8lld  %s\n", planted.bug, planted.mutant,
                evidence.empty() ? "NOT FOUND" : "found", static_cast<long long>(seconds.count()),
                evidence.c_str());
    std::fflush(stdout);
  }
  std::printf("chaos: planted=%zu found=%zu seed=%llu\n", kPlanted.size(), found,
              static_cast<unsigned long long>(arguments.seed));
  return found == kPlanted.size() ? 0 : 1;
}

}  // namespace keel::jepsen
