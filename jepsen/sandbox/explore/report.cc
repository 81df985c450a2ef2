#include "jepsen/sandbox/explore/report.h"

#include <algorithm>
#include <map>

#include "base/text.h"

namespace keel::jepsen::explore {
namespace {

constexpr size_t kListedCallsMax = 30;
constexpr size_t kFindingLinesMax = 45;
constexpr size_t kCheckLinesMax = 20;
constexpr size_t kOtherLinesMax = 5;
constexpr size_t kAllLines = 100'000;
constexpr size_t kNamedRunsMax = 3;

std::string IndentLastLines(const std::string& output, size_t lines_max) {
  std::vector<std::string> lines = Split(Trim(output), '\n');
  if (lines.size() > lines_max) {
    lines.erase(lines.begin(), lines.end() - static_cast<ptrdiff_t>(lines_max));
    lines.insert(lines.begin(), "...");
  }
  return "    " + Join(lines, "\n    ") + "\n";
}

}  // namespace

std::string CountOf(size_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string QuoteForShell(const std::vector<std::string>& words) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+,-./:=@_";
  std::vector<std::string> quoted;
  for (const std::string& word : words) {
    const bool is_plain = !word.empty() && word.find_first_not_of(kPlain) == std::string::npos;
    quoted.push_back(is_plain ? word : "'" + Join(Split(word, '\''), "'\\''") + "'");
  }
  return Join(quoted, " ");
}

std::string DescribeCalls(const std::vector<Call>& calls, bool has_names) {
  std::string text;
  for (size_t place = 0; place < std::min(calls.size(), kListedCallsMax); place++) {
    const Call& call = calls[place];
    const std::string name = call.request.name + ":" + std::to_string(call.count) + "  ";
    text += "    " + (has_names ? name : "") + call.request.text +
            (call.is_polled ? " (polled)\n" : "\n");
  }
  return text + (calls.size() > kListedCallsMax ? "    ...\n" : "");
}

std::string NameRun(const Outcome& outcome) {
  const std::vector<Call> calls = outcome.trace.ExploredCalls();
  return std::string(WordsOf(outcome.options.plan->fault).name) + " at call " +
         std::to_string(calls.size()) + ", " + calls.back().request.keys;
}

std::string DescribeRun(const Outcome& outcome, Detail detail) {
  const bool has_all = detail == Detail::kAll;
  std::string text = outcome.trace.ToText(has_all ? kAllLines : kFindingLinesMax);
  for (const auto& [role, output] : outcome.outputs) {
    const auto end = outcome.ends.find(role);
    const bool has_failed = end != outcome.ends.end() && !end->second.is_ok;
    const bool is_check = role == Role::kCheck;
    // After a fault, the program's own error is no news.
    const bool is_expected = role == Role::kProgram && outcome.has_fault;
    if (!has_all && !is_check && (!has_failed || is_expected)) continue;
    if (Trim(output).empty() && !is_check) continue;
    text += "  The " + NameOf(role) + (role == Role::kRestart ? "'s second start " : " ") +
            (end == outcome.ends.end() ? "still runs" : end->second.words);
    if (Trim(output).empty()) {
      text += ", and prints nothing.\n";
      continue;
    }
    text += ":\n" + IndentLastLines(output, has_all    ? kAllLines
                                            : is_check ? kCheckLinesMax
                                                       : kOtherLinesMax);
  }
  return text;
}

std::vector<std::string> ListNotices(const std::vector<Outcome>& outcomes) {
  std::map<std::string, std::vector<std::string>> runs_by_notice;
  for (const Outcome& outcome : outcomes) {
    const auto note = [&](const std::string& notice) {
      runs_by_notice[notice].push_back(outcome.options.plan->ToString());
    };
    const Fault fault = outcome.options.plan->fault;
    if (!outcome.status.ok()) {
      note("There is no verdict, because " + std::string(outcome.status.message()));
    } else if (!outcome.has_fault) {
      note(outcome.has_failed ? "The check has failed without a fault, so the test is not reliable"
                              : "The program has not made the planned call, so it got no fault");
    }
    for (const std::string& hang : outcome.hangs)
      note("A command hangs: " + hang + ", and was killed");
    if (outcome.has_rival_waited && IsPause(fault)) {
      note("The rival waits for the paused program, so it could not run within the pause");
    }
    if (outcome.has_outwaited_call && !outcome.has_failed) {
      note(
          "The paused call has timed out before the rival ended, so a race may be hidden; give the "
          "program a longer timeout");
    }
    if (!outcome.too_long.empty() && (IsPause(fault) || outcome.options.is_real_time)) {
      note("The end of " + outcome.too_long + " was not tried, because --max-wait is shorter");
    }
  }
  std::vector<std::string> notices;
  for (auto& [notice, runs] : runs_by_notice) {
    const std::string count = CountOf(runs.size(), "run");
    if (runs.size() > kNamedRunsMax) {
      runs.resize(kNamedRunsMax);
      runs.emplace_back("...");
    }
    notices.push_back(notice + " (" + count + ": " + Join(runs, ", ") + ").");
  }
  return notices;
}

}  // namespace keel::jepsen::explore
