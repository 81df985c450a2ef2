#include "jepsen/report/anomaly_view.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "base/text.h"

namespace keel::jepsen {
namespace {

constexpr size_t kProofRowsMax = 40;
// The view adds so many other operations on each side of the first and the last one of the proof.
constexpr size_t kNeighbourRows = 4;
constexpr size_t kOperationBytesMax = 240;
constexpr size_t kFaultsBytesMax = 600;
constexpr size_t kReasonBytesMax = 2000;

struct OperationRow {
  const Operation* operation = nullptr;
  bool is_proof = false;
};
using OperationRows = std::map<size_t, OperationRow>;  // by the position of the call

OperationRows ChooseRows(const Judgement& judgement, std::span<const Operation> operations) {
  const std::span<const Operation> proof = judgement.counterexample;
  OperationRows rows;
  std::set<std::string> keys;
  for (const Operation& operation : proof.last(std::min(proof.size(), kProofRowsMax))) {
    rows[operation.called] = {.operation = &operation, .is_proof = true};
    if (operation.key) keys.insert(operation.key->Canonical());
  }
  const auto add = [&](auto from, auto to) {
    for (size_t count = kNeighbourRows; from != to && count > 0; ++from) {
      const bool is_related = keys.empty() || (from->key && keys.contains(from->key->Canonical()));
      if (!is_related || from->outcome == Outcome::kFailed) continue;
      if (!rows.try_emplace(from->called, OperationRow{&*from, false}).first->second.is_proof)
        count--;
    }
  };
  const std::array ends = {rows.begin()->first, rows.rbegin()->first};
  for (const size_t called : ends) {
    const auto at = std::ranges::lower_bound(operations, called, {}, &Operation::called);
    add(std::make_reverse_iterator(at), operations.rend());
    add(at, operations.end());
  }
  return rows;
}

// The bars show the order of calls and replies. To scale, most of them would be invisible.
Html DrawBar(const OperationRow& row, const std::vector<size_t>& places) {
  const auto percent = [&](size_t place) {
    const auto rank = std::ranges::lower_bound(places, place) - places.begin();
    return 100.0 * static_cast<double>(rank) / static_cast<double>(places.size());
  };
  const double left = percent(row.operation->called);
  const double width = percent(row.operation->answered) - left;
  const std::string selector = std::string("span.bar") + (row.is_proof ? ".bad" : ".neutral") +
                               (row.operation->answered == kNever ? ".open" : "");
  return Element(selector, {},
                 {{"style", "margin-left:" + std::to_string(left) +
                                "%;width:" + std::to_string(width) + "%"}});
}

Html DrawOperations(const OperationRows& rows, int64_t origin_ns) {
  std::vector<size_t> places;
  for (const auto& [called, row] : rows) {
    places.push_back(called);
    if (row.operation->answered != kNever) places.push_back(row.operation->answered);
  }
  std::sort(places.begin(), places.end());
  std::vector<std::vector<Html>> cells;
  for (const auto& [called, row] : rows) {
    const Operation& operation = *row.operation;
    const auto& call_ns = operation.call_time_ns;
    const bool has_length = call_ns && operation.answer_time_ns;
    cells.push_back(
        {std::to_string(operation.call_line), operation.process,
         call_ns ? FormatSeconds(TimeSince(origin_ns, *call_ns)) : "-",
         has_length ? FormatLength(TimeSince(*call_ns, *operation.answer_time_ns)) : "-",
         Element(row.is_proof ? "strong.mono" : "span.mono",
                 {Abridge(operation.Describe(), kOperationBytesMax)}),
         DrawBar(row, places)});
  }
  return HtmlTable({"Line", "Client", "Called at", "Took", "Operation", "Order"}, cells);
}

// A fault may strike between the operations of the proof, so all of that time counts.
Html DescribeTime(const Judgement& judgement, int64_t end_ns, const Analysis& analysis) {
  const auto& first_ns = judgement.counterexample.front().call_time_ns;
  const int64_t begin_ns = first_ns ? TimeSince(analysis.origin_ns, *first_ns) : end_ns;
  std::vector<std::string> active;
  for (const FaultSpan& fault : analysis.faults) {
    if (fault.begin_ns > end_ns || fault.end_ns < begin_ns) continue;
    active.push_back(fault.kind + (fault.detail.empty() ? "" : " (" + fault.detail + ")"));
  }
  const std::string span = "from " + FormatSeconds(begin_ns) + " to " + FormatSeconds(end_ns);
  return Element(
      "p", {"The operations of the proof ran ", TimelineLink(span, begin_ns, end_ns),
            active.empty() ? ", when no fault was active."
                           : ", during " + Abridge(Join(active, ", "), kFaultsBytesMax) + "."});
}

}  // namespace

std::optional<int64_t> AnomalyTimeNs(const Judgement& judgement, const Analysis& analysis) {
  std::optional<int64_t> last_ns;
  for (const Operation& operation : judgement.counterexample) {
    const auto& time_ns =
        operation.answered == kNever ? operation.call_time_ns : operation.answer_time_ns;
    if (time_ns) last_ns = std::max(last_ns.value_or(0), TimeSince(analysis.origin_ns, *time_ns));
  }
  return last_ns;
}

Html DrawAnomaly(const Judgement& judgement, std::span<const Operation> operations,
                 const Analysis& analysis) {
  const std::string key = judgement.key ? "Key " + judgement.key->ToString() + ": " : "";
  Html text = Element("p.reason", {Abridge(key + judgement.reason, kReasonBytesMax)});
  if (const auto time_ns = AnomalyTimeNs(judgement, analysis)) {
    text += DescribeTime(judgement, *time_ns, analysis);
  }
  const size_t count = judgement.counterexample.size();
  if (count == 0) return Element("div.body", {text});
  if (count > kProofRowsMax) {
    text += Element("p", {"The proof has " + FormatCount(count, "operation") +
                          "; these are its last " + FormatCount(kProofRowsMax) + "."});
  }
  return Element("div.anomaly",
                 {Element("div.body", {text}),
                  DrawOperations(ChooseRows(judgement, operations), analysis.origin_ns)});
}

Html TimelineLink(const std::string& text, int64_t begin_ns, int64_t end_ns) {
  return Element("a", {text},
                 {{"href", "#timeline"},
                  {"title", "Show in the timeline"},
                  {"data-begin", std::to_string(begin_ns / kMillisecondNs)},
                  {"data-end", std::to_string(end_ns / kMillisecondNs)}});
}

std::string Abridge(const std::string& text, size_t bytes_max) {
  if (text.size() <= bytes_max) return text;
  return text.substr(0, bytes_max / 2) + " ... " + text.substr(text.size() - bytes_max / 2);
}

}  // namespace keel::jepsen
