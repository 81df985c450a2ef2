#include "jepsen/report/analysis.h"

#include <algorithm>
#include <limits>

#include "jepsen/report/html.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kNoTime = std::numeric_limits<int64_t>::max();

void AddEffect(const FaultSpan& fault, std::span<const TimedCall> calls,
               std::span<const Outage> outages, FaultEffect* effect) {
  effect->fault_count++;
  auto call = std::ranges::lower_bound(calls, fault.begin_ns, {}, &TimedCall::called_ns);
  for (; call != calls.end() && call->called_ns < fault.end_ns; ++call) {
    effect->called_count++;
    if (call->is_ok) effect->acknowledged_count++;
  }
  int64_t recovered_ns = kNoTime;
  for (; call != calls.end() && call->called_ns < recovered_ns; ++call) {
    if (call->is_ok) recovered_ns = std::min(recovered_ns, call->ended_ns);
  }
  if (recovered_ns == kNoTime) {
    effect->has_recovered = false;
  } else {
    effect->longest_recovery_ns =
        std::max(effect->longest_recovery_ns, recovered_ns - fault.end_ns);
  }
  for (const Outage& outage : outages) {
    if (outage.begin_ns < fault.end_ns && outage.end_ns > fault.begin_ns) {
      effect->longest_outage_ns = std::max(effect->longest_outage_ns, outage.length_ns());
    }
  }
}

}  // namespace

std::string FaultEffect::OutageText() const {
  return longest_outage_ns == 0 ? "none" : FormatLength(longest_outage_ns);
}

std::string FaultEffect::RecoveryText() const {
  return has_recovered ? FormatLength(longest_recovery_ns) : "not seen";
}

std::vector<const Outage*> Analysis::LongestOutages(size_t count) const {
  std::vector<const Outage*> longest;
  for (const Outage& outage : outages) longest.push_back(&outage);
  std::stable_sort(longest.begin(), longest.end(), [](const Outage* a, const Outage* b) {
    return a->length_ns() > b->length_ns();
  });
  longest.resize(std::min(count, longest.size()));
  return longest;
}

int64_t Analysis::TotalOutageNs() const {
  int64_t total_ns = 0;
  for (const Outage& outage : outages) total_ns += outage.length_ns();
  return total_ns;
}

Analysis Analyse(Recording recording) {
  int64_t first_ns = kNoTime;
  int64_t last_ns = std::numeric_limits<int64_t>::min();
  for (const Event& event : recording.history->events) {
    first_ns = std::min(first_ns, event.time_ns.value_or(first_ns));
    last_ns = std::max(last_ns, event.time_ns.value_or(last_ns));
  }
  const int64_t origin_ns = recording.origin_ns.value_or(first_ns);
  Analysis analysis{.origin_ns = origin_ns, .members = std::move(recording.members)};
  std::vector<TimedCall> calls;
  for (const auto& operations : recording.operations) AppendCalls(operations, origin_ns, &calls);
  if (calls.empty()) return analysis;
  std::sort(calls.begin(), calls.end(),
            [](const TimedCall& a, const TimedCall& b) { return a.called_ns < b.called_ns; });
  analysis.end_ns = TimeSince(origin_ns, std::max(origin_ns, last_ns));
  for (const TimedCall& call : calls) {
    analysis.end_ns = std::max(analysis.end_ns, call.ended_ns);
    analysis.has_writes |= call.kind == CallKind::kWrite;
  }
  for (ClusterSample& sample : analysis.members.samples) {
    sample.time_ns = TimeSince(origin_ns, sample.time_ns);
  }
  for (auto& pause : analysis.members.pauses) {
    pause = {TimeSince(origin_ns, pause.first), TimeSince(origin_ns, pause.second)};
  }
  analysis.faults = FindFaults(*recording.history, origin_ns, analysis.end_ns);
  analysis.load = MeasureLoad(calls, analysis.end_ns);
  analysis.outage_ns_min = ShortestOutageNs(calls);
  analysis.stopped_ns =
      recording.stopped_ns ? TimeSince(origin_ns, *recording.stopped_ns) : analysis.end_ns;
  analysis.outages = FindOutages(calls, analysis.stopped_ns);
  for (Outage& outage : analysis.outages) ExplainOutage(analysis.members, analysis.faults, &outage);
  for (const FaultSpan& fault : analysis.faults) {
    AddEffect(fault, calls, analysis.outages, &analysis.effects[fault.kind]);
  }
  return analysis;
}

}  // namespace keel::jepsen
