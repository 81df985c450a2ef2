#include "jepsen/report/load.h"

#include <algorithm>
#include <array>
#include <string_view>

namespace keel::jepsen {
namespace {

constexpr int64_t kStepNsMin = 25 * kMillisecondNs;
constexpr int64_t kIntervalsMax = 20'000;
// The page needs no series that is coarser than the first one with so few intervals.
constexpr int64_t kIntervalsOnScreen = 100;
constexpr int64_t kTimeNsMax = 1'000'000'000'000'000'000;

CallKind KindOf(const Operation& operation) {
  constexpr std::array<std::string_view, 10> kReads = {"read",   "get",     "check", "version",
                                                       "leader", "read-at", "renew", "keepalive",
                                                       "query",  "verify"};
  if (operation.f == "watch" || operation.f == "campaign") return CallKind::kWait;
  const auto reads = [](const Value& part) {
    return !part.items.empty() && part.items.front().IsKeyword("r");
  };
  const bool is_read = operation.f == "txn" ? std::ranges::all_of(operation.input.items, reads)
                                            : std::ranges::count(kReads, operation.f) > 0;
  return is_read ? CallKind::kRead : CallKind::kWrite;
}

LoadSeries MeasureSeries(std::span<const TimedCall> calls, int64_t end_ns, int64_t step_ns) {
  const std::vector<int64_t> zeros(end_ns / step_ns + 1);
  LoadSeries series{step_ns, zeros, zeros, zeros, zeros, zeros};
  std::vector<std::vector<int64_t>> latencies_us(zeros.size());
  for (const TimedCall& call : calls) {
    const auto at = static_cast<size_t>(std::clamp<int64_t>(call.ended_ns, 0, end_ns) / step_ns);
    auto& acknowledged = call.kind == CallKind::kWrite ? series.writes : series.reads;
    (call.is_ok ? acknowledged : series.errors)[at]++;
    if (!call.is_ok || call.kind == CallKind::kWait) continue;
    latencies_us[at].push_back(std::max<int64_t>(1, (call.ended_ns - call.called_ns) / 1000));
  }
  for (size_t at = 0; at < zeros.size(); at++) {
    std::vector<int64_t>& values = latencies_us[at];
    if (values.empty()) continue;
    const auto middle = values.begin() + std::ssize(values) / 2;
    std::nth_element(values.begin(), middle, values.end());
    series.median_us[at] = *middle;
    series.slowest_us[at] = *std::max_element(middle, values.end());
  }
  return series;
}

}  // namespace

int64_t TimeSince(int64_t origin_ns, int64_t time_ns) {
  int64_t since_ns = 0;
  if (__builtin_sub_overflow(time_ns, origin_ns, &since_ns)) return kTimeNsMax;
  return std::clamp<int64_t>(since_ns, 0, kTimeNsMax);
}

void AppendCalls(std::span<const Operation> operations, int64_t origin_ns,
                 std::vector<TimedCall>* calls) {
  for (const Operation& operation : operations) {
    if (!operation.call_time_ns) continue;
    const int64_t called_ns = TimeSince(origin_ns, *operation.call_time_ns);
    const int64_t ended_ns = TimeSince(origin_ns, operation.answer_time_ns.value_or(origin_ns));
    calls->push_back({.called_ns = called_ns,
                      .ended_ns = std::max(called_ns, ended_ns),
                      .kind = KindOf(operation),
                      .is_ok = operation.outcome == Outcome::kOk});
  }
}

std::vector<LoadSeries> MeasureLoad(std::span<const TimedCall> calls, int64_t end_ns) {
  std::vector<LoadSeries> all;
  for (int64_t step_ns = kStepNsMin;; step_ns *= 2) {
    if (end_ns / step_ns < kIntervalsMax) all.push_back(MeasureSeries(calls, end_ns, step_ns));
    if (end_ns / step_ns < kIntervalsOnScreen) return all;
  }
}

}  // namespace keel::jepsen
