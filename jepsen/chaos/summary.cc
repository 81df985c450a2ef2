#include "jepsen/chaos/summary.h"

#include <algorithm>
#include <cstdarg>
#include <cstdio>

#include "base/text.h"
#include "jepsen/checker/print.h"
#include "jepsen/report/html.h"

namespace keel::jepsen {
namespace {

constexpr size_t kPrintedOutagesMax = 5;
constexpr size_t kPrintedFaultsMax = 3;

[[gnu::format(printf, 1, 2)]] std::string Line(const char* format, ...) {
  char text[512];
  va_list arguments;
  va_start(arguments, format);
  std::vsnprintf(text, sizeof(text), format, arguments);
  va_end(arguments);
  return text;
}

std::string FaultLines(const Analysis& analysis) {
  if (analysis.effects.empty()) return "";
  std::string text = Line("%-22s %5s %8s %13s %15s %10s\n", "fault", "times", "calls",
                          "acknowledged", "longest outage", "recovery");
  for (const auto& [kind, effect] : analysis.effects) {
    text += Line("%-22s %5zu %8zu %13s %15s %10s\n", kind.c_str(), effect.fault_count,
                 effect.called_count,
                 FormatShare(effect.acknowledged_count, effect.called_count).c_str(),
                 effect.OutageText().c_str(), effect.RecoveryText().c_str());
  }
  return text + "\n";
}

std::string OutageLines(const Analysis& analysis) {
  if (analysis.load.empty()) return "";
  std::string text = DefineOutage(analysis);
  if (!analysis.has_writes) return text + "\n\n";
  if (analysis.outages.empty()) return text + " There was none.\n\n";
  text += " The run had " + FormatCount(analysis.outages.size()) +
          (analysis.outages.size() > kPrintedOutagesMax ? "; the longest were:\n" : ":\n");
  for (const Outage* outage : analysis.LongestOutages(kPrintedOutagesMax)) {
    std::vector<std::string> kinds;
    for (const FaultSpan& fault : outage->faults) kinds.push_back(fault.kind);
    if (kinds.size() > kPrintedFaultsMax) {
      kinds[kPrintedFaultsMax] = "and " + FormatCount(kinds.size() - kPrintedFaultsMax) + " more";
      kinds.resize(kPrintedFaultsMax + 1);
    }
    text += Line("%9s at %9s  ", FormatLength(outage->length_ns()).c_str(),
                 FormatSeconds(outage->begin_ns).c_str()) +
            outage->cause + (kinds.empty() ? "" : " Faults: " + Join(kinds, ", ") + ".") + "\n";
  }
  return text + "\n";
}

std::string WorkloadLines(const RunResult& result) {
  if (result.workloads.empty()) return "";
  std::string text =
      Line("%-12s %8s %8s %8s  %s\n", "workload", "ok", "failed", "unknown", "verdict");
  for (const WorkloadResult& workload : result.workloads) {
    text += Line("%-12s %8zu %8zu %8zu  %s\n", workload.name.c_str(), workload.ok_count,
                 workload.fail_count, workload.unknown_count,
                 std::string(ToString(workload.report.verdict)).c_str());
  }
  return text + "\n";
}

// Shows whether the nodes noticed the flipped bits; otherwise the run has not tested their repair.
void NoteDamage(const RunResult& result, std::vector<std::string>* notes) {
  for (const char* event : {"event=log_damaged", "event=log_damage_skipped", "event=value_damaged",
                            "event=value_repaired"}) {
    size_t count = 0;
    for (const auto& [name, log] : result.logs) {
      for (size_t at = log.find(event); at != std::string::npos; at = log.find(event, at + 1)) {
        count++;
      }
    }
    if (count == 0) continue;
    notes->push_back("The logs have " + FormatCount(count, "line") + " with " + event + ".");
  }
}

void NoteSkippedSteps(const Driver::Steps& steps, std::vector<std::string>* notes) {
  const size_t skipped = steps.skipped_waiting + steps.skipped_late;
  if (skipped == 0) return;
  notes->push_back(
      "The clients skipped " + FormatCount(skipped) + " of the " +
      FormatCount(skipped + steps.taken) +
      " steps (each one call or a few) that --rate planned: " + FormatCount(steps.skipped_waiting) +
      " because all clients of a workload were still waiting for replies, and " +
      FormatCount(steps.skipped_late) +
      " because this tool fell behind. A skipped step sends nothing, so it is not an error.");
}

// Returns what a reader needs to judge how much the run has tested.
std::vector<std::string> CoverageNotes(const ChaosArguments& arguments, const RunResult& result) {
  std::vector<std::string> notes;
  if (result.overlap.count() > 0) {
    notes.push_back("Several faults were active at once for " +
                    FormatLength(result.overlap.count() * kMillisecondNs) + ".");
  }
  if (result.status.ok()) {
    notes.push_back("After each round of faults, all members served requests again within " +
                    FormatLength((result.healed_after.count() + 1) * kMillisecondNs) + ".");
  }
  NoteSkippedSteps(result.steps, &notes);
  std::vector<std::string> idle;
  for (const auto& [kind, tally] : result.tallies) {
    if (tally.nothing > 0) idle.push_back(kind + " (" + FormatCount(tally.nothing, "time") + ")");
  }
  if (!idle.empty()) {
    notes.push_back(
        "These faults found nothing to do, such as no leader to move: " + Join(idle, ", ") + ".");
  }
  NoteDamage(result, &notes);
  std::vector<std::string> missed = arguments.faults;
  for (const auto& [kind, tally] : result.tallies) {
    if (tally.confirmed > 0) std::erase(missed, kind);
  }
  if (!missed.empty()) {
    notes.push_back("Not tested: " + Join(missed, ", ") +
                    ". The run ended before they had an effect; raise --time, or use --once.");
  }
  for (const LeftOut& left_out : FindLeftOut(arguments)) {
    notes.push_back("Not tested: " + Join(left_out.names, ", ") + ". Each " + left_out.why + ".");
  }
  return notes;
}

std::string DescribeSettings(const ChaosArguments& arguments) {
  std::string text = FormatCount(arguments.nodes, "member") +
                     (arguments.attached.empty() ? "" : " of a running cluster") + ", " + "rate " +
                     FormatCount(arguments.rate) + ", " + std::string(ToString(arguments.network)) +
                     " network, seed " + std::to_string(arguments.seed);
  return arguments.mutant.empty() ? text : text + ", with the planted bug " + arguments.mutant;
}

// A failure may end with an excerpt of a log, of which the last line of the output has only the
// end.
std::string ExcerptLines(const Status& status) {
  const std::string_view message = Trim(status.message());
  const size_t first_end = message.find('\n');
  const size_t last_end = message.rfind('\n');
  if (first_end == last_end) return "";
  return "These lines came before the error below:" +
         std::string(message.substr(first_end, last_end - first_end)) + "\n\n";
}

size_t OkCount(const RunResult& result) {
  size_t count = 0;
  for (const WorkloadResult& workload : result.workloads) count += workload.ok_count;
  return count;
}

// Returns in one line why the run failed, or an empty string if it succeeded.
std::string WhyNotWell(const RunResult& result) {
  std::string why;
  for (const WorkloadResult& workload : result.workloads) {
    if (workload.report.judgements.empty()) continue;
    const Judgement& worst = workload.report.judgements.front();
    why += (why.empty() ? "" : "; ") + workload.name + " is " +
           std::string(ToString(worst.verdict)) + ": " +
           (worst.anomaly.empty() ? worst.reason : worst.anomaly);
  }
  if (!result.status.ok()) why += (why.empty() ? "" : "; ") + result.status.ToString();
  while (why.ends_with('\n')) why.pop_back();
  // If the reason contains the end of a log, keep only the first and the last line.
  const size_t first_end = why.find('\n');
  if (first_end == std::string::npos) return why;
  return why.substr(0, first_end) + " " + why.substr(why.rfind('\n') + 1);
}

}  // namespace

size_t AnomalyCount(const RunResult& result) {
  size_t count = 0;
  for (const WorkloadResult& workload : result.workloads)
    count += workload.report.judgements.size();
  return count;
}

Page DescribeRun(const ChaosArguments& arguments, const RunResult& result) {
  Page page{.subject = arguments.target == Target::kKeel ? "Keel" : "etcd",
            .settings = DescribeSettings(arguments),
            .failure = std::string(Trim(result.status.message())),
            .notes = CoverageNotes(arguments, result),
            .replay = ReplayCommand(arguments)};
  for (const WorkloadResult& workload : result.workloads) {
    const auto entry = std::ranges::find(Workloads(), workload.name, &WorkloadEntry::name);
    page.histories.push_back({.name = workload.name,
                              .help = std::string(entry->help),
                              .file = workload.name + ".edn",
                              .report = &workload.report,
                              .operations = workload.paired.operations});
  }
  for (const FaultEntry& fault : Faults()) page.fault_help.emplace(fault.name, fault.help);
  // The terminal has already shown the notes of the nemesis when they happened.
  page.notes.insert(page.notes.end(), result.notes.begin(), result.notes.end());
  for (const auto& [name, log] : result.logs) page.logs.push_back(name + ".log");
  return page;
}

std::string Summary(const ChaosArguments& arguments, const RunResult& result,
                    const std::string& report) {
  std::string text;
  for (const WorkloadResult& workload : result.workloads) {
    if (workload.report.judgements.empty()) continue;
    text += "-- " + workload.name + "\n" + PrintReport(workload.report) + "\n";
  }
  text += FaultLines(result.analysis) + WorkloadLines(result) + OutageLines(result.analysis);
  for (const std::string& note : CoverageNotes(arguments, result)) text += note + "\n";
  text += "\n" + ExcerptLines(result.status) + "replay: " + ReplayCommand(arguments) + "\n";
  if (!report.empty()) text += "report: " + report + "\n";
  text += "chaos: ops_ok=" + std::to_string(OkCount(result)) +
          " anomalies=" + std::to_string(AnomalyCount(result)) +
          " seed=" + std::to_string(arguments.seed);
  const std::string why = WhyNotWell(result);
  return text + (why.empty() ? "" : " failed: " + why) + "\n";
}

}  // namespace keel::jepsen
