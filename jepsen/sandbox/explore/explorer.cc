#include "jepsen/sandbox/explore/explorer.h"

#include <algorithm>
#include <cstdio>
#include <map>
#include <regex>
#include <tuple>
#include <utility>

#include "base/text.h"
#include "jepsen/sandbox/explore/report.h"
#include "jepsen/sandbox/explore/scheduler.h"

namespace keel::jepsen::explore {
namespace {

// One bug often fails many runs, and each of them may take a timeout to confirm.
constexpr size_t kFindingsMax = 12;
constexpr int kTriesMax = 3;

void Print(const std::string& text) {
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
}

bool CouldRun(const Outcome& outcome) { return outcome.status.ok(); }

bool HasVerdict(const Outcome& outcome) { return outcome.status.ok() && outcome.has_fault; }

bool IsFailure(const Outcome& outcome) { return HasVerdict(outcome) && outcome.has_failed; }

bool HasPassed(const Outcome& outcome) { return outcome.status.ok() && !outcome.has_failed; }

// If the check is silent, only the fault tells one failure from another.
std::string SymptomOf(const Outcome& outcome) {
  const std::string& output = outcome.outputs.at(Role::kCheck);
  if (Trim(output).empty()) return std::string(WordsOf(outcome.options.plan->fault).name);
  // Stack traces have addresses, and messages may name the run's directory.
  static const std::regex kOfOneRun("0x[0-9a-f]{1,16}|goroutine [0-9]{1,9}|/[0-9]{1,9}/files");
  return std::regex_replace(output, kOfOneRun, "");
}

// Each run has other leases, whose ids end the keys of locks, and another port for its server.
std::string WithoutOwnIds(const std::string& keys) {
  static const std::regex kIds(R"(/[0-9a-f]{12,16}\b|:[0-9]{5}\b)");
  return std::regex_replace(keys, kIds, "");
}

// Moves the failures that differ from the earlier ones to the front, since those are other bugs.
std::vector<Outcome> SortByNovelty(const std::vector<Outcome>& failures) {
  std::map<std::string, size_t> of_output;
  std::map<std::pair<std::string, Fault>, size_t> of_both;
  std::map<Fault, size_t> of_fault;
  std::multimap<std::tuple<size_t, bool, size_t>, const Outcome*> ranked;
  for (const Outcome& failure : failures) {
    const std::string output = SymptomOf(failure);
    const Fault fault = failure.options.plan->fault;
    const size_t repeats = of_both[{output, fault}]++;
    ranked.emplace(std::tuple(repeats, of_output[output]++ > 0, of_fault[fault]++), &failure);
  }
  std::vector<Outcome> sorted;
  for (const auto& [rank, failure] : ranked) sorted.push_back(*failure);
  return sorted;
}

class Explorer {
 public:
  Explorer(ExploreOptions options, std::unique_ptr<TempDirectory> directory)
      : options_(std::move(options)),
        scheduler_(&options_.test, std::move(directory), options_.is_fixture) {}

  Result<bool> Explore() {
    const Time began = Now();
    KEEL_ASSIGN_OR_RETURN(const Outcome first, Record());
    const std::vector<Call> calls = first.trace.ExploredCalls();
    const std::vector<RunOptions> runs = PlanRuns(calls);
    if (runs.empty()) {
      return FailedPrecondition(
          "none of these faults fits a call of the program; some need a rival, a watch or a lease "
          "(docs/reference/explore.md)");
    }
    if (!options_.replay) {
      KEEL_RETURN_IF_ERROR(Repeat(calls));
      KEEL_RETURN_IF_ERROR(TryCheckAlone());
      Print("Without a fault, the check passes, and the program makes " +
            CountOf(calls.size(), "call") + ":\n" + DescribeCalls(calls, /*has_names=*/false) +
            "Trying " + CountOf(runs.size(), "fault") + ", each in a run of its own.\n");
    }
    KEEL_ASSIGN_OR_RETURN(std::vector<Outcome> outcomes, Retry(runs, options_.jobs, CouldRun));
    if (options_.replay) {
      Print("The run " + options_.replay->ToString() + ":\n" +
            DescribeRun(outcomes[0], Detail::kAll));
    }
    for (const std::string& notice : ListNotices(outcomes)) notices_.push_back(notice);
    const auto judged = static_cast<size_t>(std::ranges::count_if(outcomes, HasVerdict));
    undecided_ = outcomes.size() - static_cast<size_t>(std::ranges::count_if(outcomes, CouldRun));
    const bool is_unreliable = std::ranges::any_of(outcomes, [](const Outcome& each) {
      return each.status.ok() && each.has_failed && !each.has_fault;
    });
    std::erase_if(outcomes, [](const Outcome& each) { return !IsFailure(each); });
    KEEL_RETURN_IF_ERROR(Confirm(SortByNovelty(outcomes)));
    for (const std::string& notice : notices_) Print("\nNotice: " + notice + "\n");
    if (is_unreliable && findings_ == 0)
      return FailedPrecondition("the check sometimes fails without any fault: fix that first");
    if (undecided_ > 0 && findings_ == 0) {
      return FailedPrecondition("the exploration is incomplete, because " +
                                CountOf(undecided_, "run") +
                                " could not be made or repeated: the notices say why");
    }
    if (judged == 0) {
      return FailedPrecondition(
          "no run with a fault has got a verdict. The program's calls are:\n" +
          DescribeCalls(calls, /*has_names=*/true));
    }
    Print(
        "\n" + DescribeGaps(calls) + "\n" +
        (findings_ == 0 ? "PASSED: no bug is found" : "FAILED: " + CountOf(findings_, "finding")) +
        " with " + CountOf(judged, "fault") + " at " + CountOf(calls.size(), "call") + " (" +
        CountOf(scheduler_.run_count(), "run") + " with all repetitions, in " +
        ShowSeconds(Now() - began) + ").\n");
    return findings_ == 0;
  }

 private:
  // ---- runs without a fault ----

  Result<Outcome> RunWithoutFault(const std::string& context) {
    KEEL_ASSIGN_OR_RETURN(const auto outcomes, scheduler_.Execute({RunOptions()}, 1));
    const Outcome& outcome = outcomes[0];
    if (HasPassed(outcome)) return outcome;
    const std::string reason(outcome.status.ok() ? "the check fails" : outcome.status.message());
    const std::string advice = outcome.callers.contains(Role::kProgram) ||
                                       !outcome.ends.contains(Role::kProgram) ||
                                       !outcome.hangs.empty() || options_.test.Has(Role::kDriver)
                                   ? ""
                                   : "Besides, " + DescribeSilence();
    return FailedPrecondition(context + ", " + reason + "\n" +
                              DescribeRun(outcome, Detail::kFinding) + advice);
  }

  [[nodiscard]] std::string DescribeSilence() const {
    return std::string("the program has made no call to the sandbox: ") +
           (options_.is_fixture ? "let it use the client that it gets"
                                : "let it take the address from KEELCTL_ENDPOINTS or "
                                  "ETCDCTL_ENDPOINTS, instead of a fixed one");
  }

  Result<Outcome> Record() {
    KEEL_ASSIGN_OR_RETURN(Outcome first, RunWithoutFault("without any fault"));
    if (first.trace.ExploredCalls().empty()) return FailedPrecondition(DescribeSilence());
    options_.test.usual_times = first.times;
    const bool has_rival = options_.test.Has(Role::kRival);
    if (has_rival && first.ends.at(Role::kRival).is_missing) {
      return FailedPrecondition("the rival cannot be started: " + first.outputs.at(Role::kRival));
    }
    options_.test.does_rival_call = first.callers.contains(Role::kRival);
    options_.test.calls_before_driver = first.has_called_before_driver;
    options_.test.does_rival_succeed = has_rival && first.ends.at(Role::kRival).is_ok;
    if (has_rival && !options_.test.does_rival_succeed) {
      notices_.push_back(
          "Even without a fault, the rival " + first.ends.at(Role::kRival).words +
          ". Its output ends with: " + Split(Trim(first.outputs.at(Role::kRival)), '\n').back());
    } else if (has_rival && !first.callers.contains(Role::kRival) &&
               !options_.test.Has(Role::kDriver)) {
      notices_.emplace_back("The rival makes no call to the sandbox. Does it use a fixed address?");
    }
    return first;
  }

  // Finds out whether the calls stay the same, and whether two runs can share the machine.
  Status Repeat(const std::vector<Call>& calls) {
    std::vector<Outcome> repeats;
    if (options_.jobs > 1) {
      std::atomic<int> absent = 2;
      KEEL_ASSIGN_OR_RETURN(repeats, scheduler_.Execute({2, {.absent_runs = &absent}}, 2));
    }
    if (repeats.empty() || !std::ranges::all_of(repeats, HasPassed)) {
      KEEL_ASSIGN_OR_RETURN(
          const Outcome alone,
          RunWithoutFault("the first run has passed, so something outlives a run; "
                          "in another one without any fault"));
      if (!repeats.empty()) {
        notices_.emplace_back(
            "The runs disturb each other, so they have run one at a time. Use "
            "KEEL_RUN_DIR and KEEL_RUN_PORT instead of fixed files and ports.");
      }
      options_.jobs = 1;
      repeats = {alone};
    }
    for (const Outcome& repeat : repeats) {
      for (const auto& [role, time] : repeat.times) {
        options_.test.usual_times[role] = std::max(options_.test.usual_times[role], time);
      }
    }
    for (const Outcome& repeat : repeats) {
      if (NoteDifference(calls, repeat.trace.ExploredCalls())) break;
    }
    return {};
  }

  // A server's check may call the server, and would then wait for it.
  Status TryCheckAlone() {
    if (options_.test.Has(Role::kDriver)) return {};
    KEEL_ASSIGN_OR_RETURN(const auto outcomes, scheduler_.Execute({{.has_only_check = true}}, 1));
    if (!HasPassed(outcomes[0])) return {};
    notices_.emplace_back(
        "The check also passes if the program does not run, so it cannot notice lost work. Make "
        "sure that it can fail, and that it reads only this run's cluster and KEEL_RUN_DIR.");
    return {};
  }

  bool NoteDifference(const std::vector<Call>& first, const std::vector<Call>& second) {
    for (size_t at = 0; at < std::max(first.size(), second.size()); at++) {
      const std::string one = at < first.size() ? first[at].request.keys : "nothing";
      const std::string other = at < second.size() ? second[at].request.keys : "nothing";
      if (WithoutOwnIds(one) == WithoutOwnIds(other)) continue;
      notices_.push_back("The program's calls differ between runs: call " + std::to_string(at + 1) +
                         " is \"" + one + "\" in one run, and \"" + other +
                         "\" in another. Each "
                         "verdict holds, but some calls may have got no fault.");
      return true;
    }
    return false;
  }

  // ---- runs with a fault ----

  [[nodiscard]] bool IsChosen(Fault fault) const {
    return options_.faults.empty() || options_.faults.contains(fault);
  }

  [[nodiscard]] std::vector<RunOptions> PlanRuns(const std::vector<Call>& calls) const {
    if (options_.replay) return {{options_.replay, options_.is_real_time}};
    std::vector<RunOptions> runs;
    for (const Call& call : calls) {
      for (const FaultWords& each : kFaults) {
        if (!IsChosen(each.fault) || !Fits(each.fault, call, options_.test.Has(Role::kRival)))
          continue;
        runs.push_back({Plan{each.fault, call.request.name, call.count}, options_.is_real_time});
      }
    }
    return runs;
  }

  [[nodiscard]] std::string DescribeGaps(const std::vector<Call>& calls) const {
    std::vector<std::string> gaps;
    std::vector<std::string_view> left_out;
    for (const FaultWords& each : kFaults) {
      if (!IsChosen(each.fault)) left_out.push_back(each.name);
    }
    if (options_.replay) gaps.emplace_back("all other runs");
    if (!left_out.empty()) gaps.push_back("the faults " + Join(left_out, ", "));
    if (!options_.test.Has(Role::kRival))
      gaps.emplace_back("races with other clients, which need a rival");
    if (std::ranges::any_of(calls, &Call::is_polled))
      gaps.emplace_back("the later rounds of polls");
    if (!options_.is_real_time)
      gaps.emplace_back("bugs that show only after real waiting (--real-time)");
    gaps.emplace_back("two faults in one run");
    return "Not tried: " + Join(gaps, "; ") + ".";
  }

  // ---- findings ----

  Status Confirm(std::vector<Outcome> failures) {
    std::vector<std::string> skipped;
    while (!failures.empty()) {
      std::vector<Outcome> batch;
      const size_t room = options_.jobs == 1 ? 1 : kFindingsMax - findings_;
      for (; !failures.empty() && batch.size() < std::max<size_t>(room, 1);
           failures.erase(failures.begin())) {
        const Outcome& next = failures.front();
        // One at a time, the same bug would cost a timeout again and again.
        const bool is_costly =
            options_.jobs == 1 && next.has_taken_shortcut && explained_.contains(SymptomOf(next));
        if (findings_ >= kFindingsMax || is_costly) {
          skipped.push_back(next.options.plan->ToString());
        } else {
          batch.push_back(next);
        }
      }
      KEEL_RETURN_IF_ERROR(ConfirmBatch(batch));
    }
    if (!skipped.empty()) {
      notices_.push_back("The check has failed in " + CountOf(skipped.size(), "more run") +
                         ", probably for the same reasons. To save time, they were not repeated: " +
                         Join(skipped, ", ") + ".");
    }
    return {};
  }

  // A program with threads may miss its call, or its race, in one run, and a busy machine may break
  // one. A run that breaks at each try prevents a pass anyway, so the later ones are not retried.
  Result<std::vector<Outcome>> Retry(const std::vector<RunOptions>& runs, size_t jobs,
                                     bool (*is_settled)(const Outcome&)) {
    KEEL_ASSIGN_OR_RETURN(std::vector<Outcome> outcomes, scheduler_.Execute(runs, jobs));
    for (Outcome& outcome : outcomes) {
      for (int tries = 1; tries < kTriesMax && !is_settled(outcome); tries++) {
        KEEL_ASSIGN_OR_RETURN(const auto again, scheduler_.Execute({outcome.options}, 1));
        if (HasVerdict(again[0]) || !HasVerdict(outcome)) outcome = again[0];
      }
      if (!CouldRun(outcome)) break;
    }
    return outcomes;
  }

  Status ConfirmBatch(const std::vector<Outcome>& failures) {
    std::vector<RunOptions> runs;
    for (const Outcome& failure : failures) {
      runs.push_back(failure.options);
      runs.back().is_second_opinion = !options_.is_real_time;
    }
    KEEL_ASSIGN_OR_RETURN(const std::vector<Outcome> alone, Retry(runs, 1, IsFailure));
    std::vector<size_t> hasty;
    std::vector<std::string> names;
    runs.clear();
    for (size_t at = 0; at < alone.size(); at++) {
      if (!IsFailure(alone[at])) {
        NoteUnconfirmed(alone[at], failures[at].has_ended_ttl
                                       ? "when the program started again before its TTLs had ended"
                                       : "when it ran again");
      } else if (!failures[at].has_taken_shortcut) {
        Report(failures[at]);
      } else {
        hasty.push_back(at);
        names.push_back(failures[at].options.plan->ToString());
        runs.push_back({failures[at].options.plan, /*is_real_time=*/true});
      }
    }
    if (runs.empty()) return {};
    Print("\nConfirming " + CountOf(runs.size(), "failure") +
          " with real waiting, which takes as long as the program's timeouts and leases: " +
          Join(names, ", ") + "\n");
    KEEL_ASSIGN_OR_RETURN(const std::vector<Outcome> real, Retry(runs, options_.jobs, HasVerdict));
    for (size_t at = 0; at < real.size(); at++) {
      const Outcome& first = failures[hasty[at]];
      const std::string& ended_long = alone[hasty[at]].ended_long;
      if (IsFailure(real[at])) {
        Report(real[at]);
      } else if (!ended_long.empty()) {
        Report(first, "The sandbox could not wait for the end of " + ended_long +
                          ", because --max-wait is shorter. It has ended it early instead.");
      } else if (real[at].has_outwaited_call && !first.has_ended_ttl) {
        Report(first,
               "The call's timeout is shorter than the lease or the claim, so the sandbox could "
               "not wait for their end within the call. It has ended them early instead.");
      } else {
        NoteUnconfirmed(real[at], "with real waiting");
      }
    }
    return {};
  }

  void NoteUnconfirmed(const Outcome& again, const std::string& when) {
    if (!HasVerdict(again)) {
      undecided_++;
      notices_.push_back("The run " + again.options.plan->ToString() +
                         " has failed, and could not be repeated, because " +
                         (CouldRun(again) ? "the program has not made that call again"
                                          : std::string(again.status.message())) +
                         ".");
      return;
    }
    std::string reason;
    if (!again.too_long.empty())
      reason = ", perhaps because " + again.too_long + " outlasts --max-wait";
    if (again.has_outwaited_call) reason = ", because the call's timeout is shorter than the TTL";
    notices_.push_back("A failure is not confirmed: the run " + again.options.plan->ToString() +
                       " has failed at first, but not " + when + reason + ".");
  }

  // A run whose check says the same as an earlier one probably shows the same bug.
  void Report(const Outcome& outcome, const std::string& caveat = "") {
    const Plan& plan = *outcome.options.plan;
    const FaultWords& words = WordsOf(plan.fault);
    const std::string remedy = "docs/guides/common_bugs.md#" + std::string(words.name);
    const auto [first, is_new] = explained_.emplace(SymptomOf(outcome), ++findings_);
    Print("\nFinding " + std::to_string(findings_) + ": " + NameRun(outcome) + "\n  ");
    if (!is_new) {
      return Print("It fails like finding " + std::to_string(first->second) + ". See " +
                   (options_.is_fixture ? "KEEL_SANDBOX_REPLAY=" : "--replay=") + plan.ToString() +
                   " and " + remedy + "\n");
    }
    Print(std::string(words.effect) + "\n" + (caveat.empty() ? "" : "  " + caveat + "\n") +
          DescribeRun(outcome, Detail::kFinding) + "  Replay: " + MakeReplayLine(plan) +
          "\n  Remedy: " + std::string(words.remedy) + "\n          " + remedy + "\n");
  }

  [[nodiscard]] std::string MakeReplayLine(const Plan& plan) const {
    if (options_.is_fixture) return "run this test with KEEL_SANDBOX_REPLAY=" + plan.ToString();
    std::vector<std::string> words = options_.command_line;
    if (options_.replay) return QuoteForShell(words);
    words.insert(std::ranges::find(words, "--"), "--replay=" + plan.ToString());
    return QuoteForShell(words);
  }

  ExploreOptions options_;
  Scheduler scheduler_;
  std::vector<std::string> notices_;
  size_t findings_ = 0;
  size_t undecided_ = 0;  // runs that could not be made, and failures that could not be repeated
  std::map<std::string, size_t> explained_;  // the first finding for each symptom
};

}  // namespace

Result<bool> Explore(ExploreOptions options) {
  KEEL_ASSIGN_OR_RETURN(auto directory, TempDirectory::Start("keel-sandbox"));
  return Explorer(std::move(options), std::move(directory)).Explore();
}

}  // namespace keel::jepsen::explore
