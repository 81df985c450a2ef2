#include "jepsen/report/page.h"

#include <algorithm>

#include "base/text.h"
#include "jepsen/report/anomaly_view.h"
#include "jepsen/report/assets.h"
#include "jepsen/report/html.h"
#include "jepsen/report/timeline_data.h"

namespace keel::jepsen {
namespace {

constexpr size_t kAnomaliesOfHistoryMax = 3;
constexpr size_t kOpenOutageRowsMax = 10;
constexpr size_t kOutageRowsMax = 2000;
constexpr size_t kFaultsOfOutageMax = 6;
constexpr size_t kFailureBytesMax = 20'000;

// The policy forbids every request, so the page behaves the same with and without a network.
constexpr std::string_view kPageHead =
    "<meta charset=\"utf-8\">"
    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">"
    "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; "
    "style-src 'unsafe-inline'; script-src 'unsafe-inline'\">";

std::string ToneOf(Verdict verdict) {
  if (verdict == Verdict::kLinearizable) return "good";
  return verdict == Verdict::kUnknown ? "warn" : "bad";
}

size_t CountOutcomes(std::span<const Operation> operations, Outcome outcome) {
  return std::ranges::count(operations, outcome, &Operation::outcome);
}

size_t CountAcknowledged(const Page& page) {
  size_t count = 0;
  for (const CheckedHistory& history : page.histories) {
    count += CountOutcomes(history.operations, Outcome::kOk);
  }
  return count;
}

std::vector<std::string> NamesWith(const Page& page, Verdict verdict) {
  std::vector<std::string> names;
  for (const CheckedHistory& history : page.histories) {
    if (history.report->verdict == verdict) names.push_back(history.name);
  }
  return names;
}

std::string ListNames(std::span<const std::string> names) {
  const std::string others = Join(names.first(names.size() - 1), ", ");
  return (others.empty() ? "" : others + " and ") + names.back();
}

Html DrawVerdict(const Page& page, const Analysis& analysis) {
  const bool is_bad = !page.failure.empty() || !NamesWith(page, Verdict::kNotLinearizable).empty();
  const bool is_open = !NamesWith(page, Verdict::kUnknown).empty();
  const std::string tone = is_bad ? "bad" : is_open ? "warn" : "good";
  Html html = Element("h1", {StateVerdict(page, analysis)});
  html += Element("p", {page.settings});
  if (!page.failure.empty()) html += Element("pre", {Abridge(page.failure, kFailureBytesMax)});
  return Element("header.verdict." + tone, {html});
}

Html Tile(const std::string& label, const std::string& value, const Html& hint) {
  return Element("div.tile",
                 {Element("span", {label}), Element("strong", {value}), Element("small", {hint})});
}

Html DrawTiles(const Page& page, const Analysis& analysis) {
  if (analysis.load.empty()) return {};
  size_t calls = 0;
  for (const CheckedHistory& history : page.histories) calls += history.operations.size();
  Html tiles = Tile("Acknowledged", FormatShare(CountAcknowledged(page), calls),
                    "of " + FormatCount(calls, "call"));
  const std::vector<const Outage*> sorted = analysis.LongestOutages(analysis.outages.size());
  if (sorted.empty()) {
    tiles += Tile("Outages", analysis.has_writes ? "0" : "-", "");
  } else {
    const Outage& longest = *sorted.front();
    tiles += Tile("Outages", FormatCount(sorted.size()),
                  FormatLength(analysis.TotalOutageNs()) + " in all; median " +
                      FormatLength(sorted[sorted.size() / 2]->length_ns()));
    tiles += Tile(
        "Longest outage", FormatLength(longest.length_ns()),
        TimelineLink("at " + FormatSeconds(longest.begin_ns), longest.begin_ns, longest.end_ns));
  }
  if (!analysis.members.names.empty()) {
    tiles += Tile("Leader changes", FormatCount(analysis.members.CountLeaderChanges()),
                  "in " + FormatLength(analysis.end_ns));
  }
  return Element("div.tiles", {tiles});
}

Html DrawAnomalies(const Page& page, const Analysis& analysis, std::vector<AnomalyMark>* marks) {
  Html html;
  bool has_operations = false;
  for (const CheckedHistory& history : page.histories) {
    const std::vector<Judgement>& all = history.report->judgements;
    for (size_t i = 0; i < std::min(all.size(), kAnomaliesOfHistoryMax); i++) {
      const std::string kind(all[i].anomaly.empty() ? ToString(all[i].verdict) : all[i].anomaly);
      const Html summary = Element(
          "summary", {Element("strong", {history.name}),
                      Element("span.badge." + ToneOf(all[i].verdict), {kind}),
                      Element("small", {FormatCount(i + 1) + " of " + FormatCount(all.size())})});
      html += Element("details", {summary, DrawAnomaly(all[i], history.operations, analysis)},
                      i == 0 ? Attributes{{"open", ""}} : Attributes{});
      has_operations |= !all[i].counterexample.empty();
      if (const auto time_ns = AnomalyTimeNs(all[i], analysis)) {
        marks->push_back({.name = history.name + ": " + kind, .time_ns = *time_ns});
      }
    }
  }
  if (html.markup().empty()) return {};
  return Card("anomalies", "Anomalies",
              has_operations
                  ? "The red operations are the proof, and the grey ones ran around them. Each "
                    "shows its key and its arguments, its result after an arrow, and its revision "
                    "after @. A bar reaches from the call to the reply, in order but not to scale; "
                    "it fades if the outcome is unknown."
                  : "",
              html);
}

Html DrawTimelineCard(const Analysis& analysis, std::span<const AnomalyMark> marks) {
  if (analysis.load.empty()) {
    return Card("timeline", "Timeline", "There is none, because no operation has a time.", {});
  }
  return Card(
      "timeline", "Timeline", "Point at a moment to see its details, and drag to zoom in.",
      Element("div.timeline", {Element("noscript", {"The timeline needs JavaScript."}),
                               Element("script", {Html::Raw(MakeTimelineData(analysis, marks))},
                                       {{"type", "application/json"}})}));
}

Html DrawFaultsOf(const Outage& outage) {
  Html html;
  for (size_t i = 0; i < std::min(outage.faults.size(), kFaultsOfOutageMax); i++) {
    const FaultSpan& fault = outage.faults[i];
    const bool is_over = fault.end_ns <= outage.begin_ns;
    html += Element(is_over ? "div.over" : "div",
                    {fault.kind + " ", Element("small", {is_over ? "just ended" : fault.detail})});
  }
  if (outage.faults.size() > kFaultsOfOutageMax) {
    html += Element("small",
                    {"and " + FormatCount(outage.faults.size() - kFaultsOfOutageMax) + " more"});
  }
  return outage.faults.empty() ? "none" : html;
}

Html DrawOutages(const Analysis& analysis) {
  if (analysis.load.empty()) return {};
  std::vector<std::vector<Html>> rows;
  for (const Outage* outage : analysis.LongestOutages(kOutageRowsMax)) {
    rows.push_back({Element("strong", {FormatLength(outage->length_ns())}),
                    TimelineLink(FormatSeconds(outage->begin_ns), outage->begin_ns, outage->end_ns),
                    outage->cause, DrawFaultsOf(*outage)});
  }
  std::string text = DefineOutage(analysis);
  if (rows.empty()) {
    return Card("outages", "Outages", text + (analysis.has_writes ? " There was none." : ""), {});
  }
  text += rows.size() < analysis.outages.size()
              ? " The table has the " + FormatCount(rows.size()) + " longest."
              : " The longest comes first.";
  const std::vector<std::string> headings = {"Length", "Began at", "Cause", "Faults"};
  const size_t open_count = std::min(rows.size(), kOpenOutageRowsMax);
  Html tables = HtmlTable(headings, std::span(rows).first(open_count));
  if (rows.size() > open_count) {
    tables += Element(
        "details", {Element("summary", {FormatCount(rows.size() - open_count, "shorter outage")}),
                    HtmlTable(headings, std::span(rows).subspan(open_count))});
  }
  return Card("outages", "Outages", text, tables);
}

Html DrawFaultEffects(const Page& page, const Analysis& analysis) {
  std::vector<std::vector<Html>> rows;
  for (const auto& [kind, effect] : analysis.effects) {
    const auto help = page.fault_help.find(kind);
    Html name = kind;
    if (help != page.fault_help.end()) name += Element("small", {help->second});
    rows.push_back({name, FormatCount(effect.fault_count), FormatCount(effect.called_count),
                    FormatShare(effect.acknowledged_count, effect.called_count),
                    effect.OutageText(), effect.RecoveryText()});
  }
  if (rows.empty()) return {};
  return Card(
      "faults", "Faults",
      "Faults overlap, so a row includes the effects of others. Recovery is the longest time from "
      "the end of a fault to the next successful call.",
      HtmlTable({"Fault", "Times", "Calls", "Acknowledged", "Longest outage", "Recovery"}, rows));
}

Html DrawHistories(const Page& page) {
  std::vector<std::vector<Html>> rows;
  for (const CheckedHistory& history : page.histories) {
    const Verdict verdict = history.report->verdict;
    Html name = history.name;
    if (!history.file.empty()) name = Element("a", {name}, {{"href", history.file}});
    name += Element("small", {history.help});
    rows.push_back({name, FormatCount(CountOutcomes(history.operations, Outcome::kOk)),
                    FormatCount(CountOutcomes(history.operations, Outcome::kFailed)),
                    FormatCount(CountOutcomes(history.operations, Outcome::kUnknown)),
                    Element("span.badge." + ToneOf(verdict), {std::string(ToString(verdict))})});
  }
  if (rows.empty()) return {};
  return Card("histories", "Histories",
              "A failed call certainly had no effect, like a request for a lock that is taken. An "
              "unknown one may have had an effect. Neither is an anomaly.",
              HtmlTable({"History", "Acknowledged", "Failed", "Unknown", "Verdict"}, rows));
}

Html DrawRun(const Page& page) {
  if (page.replay.empty()) return {};
  Html notes;
  for (const std::string& note : page.notes) notes += Element("li", {note});
  Html logs;
  for (const std::string& log : page.logs) logs += Element("a", {log}, {{"href", log}});
  return Card(
      "run", "About this run", "",
      Element("div.body",
              {Element("ul", {notes}),
               page.logs.empty() ? Html() : Element("div.chips", {"Logs of the members:", logs}),
               Element("div", {"This command repeats the schedule of faults:"}),
               Element("div.command", {Element("pre", {page.replay})})}));
}

}  // namespace

std::string StateVerdict(const Page& page, const Analysis& analysis) {
  if (const auto names = NamesWith(page, Verdict::kNotLinearizable); !names.empty()) {
    return page.subject + " failed: the checker found " +
           (names.size() == 1 ? "an anomaly in " : "anomalies in ") + ListNames(names) + ".";
  }
  if (!page.failure.empty()) {
    return page.histories.empty() ? "The run failed before it checked anything."
                                  : "The run failed, although the replies show no anomaly.";
  }
  if (const auto names = NamesWith(page, Verdict::kUnknown); !names.empty()) {
    return "There is no verdict: the checker could not decide about " + ListNames(names) + ".";
  }
  const std::string under = " under " + FormatCount(analysis.faults.size(), "fault") + " of " +
                            FormatCount(analysis.effects.size(), "kind");
  return page.subject + " passed: no anomaly in " +
         FormatCount(CountAcknowledged(page), "acknowledged operation") +
         (analysis.faults.empty() ? "" : under) + ".";
}

std::string DefineOutage(const Analysis& analysis) {
  if (!analysis.has_writes) return "Outages were not measured, because the clients did not write.";
  return "An outage is a time of at least " + FormatLength(analysis.outage_ns_min) +
         " in which no client got a write acknowledged.";
}

std::string MakePage(const Page& page, const Analysis& analysis) {
  std::vector<AnomalyMark> marks;
  const Html anomalies = DrawAnomalies(page, analysis, &marks);
  const Html head =
      Element("head", {Html::Raw(kPageHead), Element("title", {StateVerdict(page, analysis)}),
                       Element("style", {Html::Raw(EmbeddedStyle())})});
  const Html content =
      Element("main.page", {DrawVerdict(page, analysis), DrawTiles(page, analysis), anomalies,
                            DrawTimelineCard(analysis, marks), DrawOutages(analysis),
                            DrawFaultEffects(page, analysis), DrawHistories(page), DrawRun(page)});
  const Html script =
      analysis.load.empty() ? Html() : Element("script", {Html::Raw(EmbeddedScript())});
  return "<!doctype html>\n" +
         Element("html", {head, Element("body", {content, script})}, {{"lang", "en"}}).markup() +
         "\n";
}

}  // namespace keel::jepsen
