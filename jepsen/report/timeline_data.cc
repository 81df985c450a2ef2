#include "jepsen/report/timeline_data.h"

#include "base/text.h"
#include "jepsen/report/html.h"

namespace keel::jepsen {
namespace {

std::string JsonText(std::string_view text) {
  std::string json;
  AppendJsonString(&json, text, JsonEscapes::kLikeGo);
  return json;
}

std::string JsonMs(int64_t time_ns) { return std::to_string(time_ns / kMillisecondNs); }

std::string JsonObject(const Attributes& fields) {
  std::vector<std::string> parts;
  for (const auto& [name, json] : fields) parts.push_back(JsonText(name) + ":" + json);
  return "{" + Join(parts, ",") + "}";
}

template <class Items, class Convert>
std::string JsonArray(const Items& items, const Convert& convert) {
  std::vector<std::string> parts;
  for (const auto& item : items) parts.push_back(convert(item));
  return "[" + Join(parts, ",") + "]";
}

std::string PhaseJson(const Phase& phase) {
  return JsonObject({{"begin", JsonMs(phase.begin_ns)},
                     {"end", JsonMs(phase.end_ns)},
                     {"state", JsonText(ToString(phase.state))},
                     {"term", std::to_string(phase.term)},
                     {"cut", phase.is_cut_off ? "1" : "0"}});
}

std::string FaultJson(const FaultSpan& fault) {
  return JsonObject({{"begin", JsonMs(fault.begin_ns)},
                     {"end", JsonMs(fault.end_ns)},
                     {"kind", JsonText(fault.kind)},
                     {"detail", JsonText(fault.detail)}});
}

std::string OutageJson(const Outage& outage) {
  return JsonObject({{"begin", JsonMs(outage.begin_ns)},
                     {"end", JsonMs(outage.end_ns)},
                     {"length", JsonText(FormatLength(outage.length_ns()))}});
}

std::string AnomalyJson(const AnomalyMark& mark) {
  return JsonObject({{"time", JsonMs(mark.time_ns)}, {"name", JsonText(mark.name)}});
}

std::string SeriesJson(const LoadSeries& series) {
  const auto number = [](int64_t value) { return std::to_string(value); };
  return JsonObject({{"step", JsonMs(series.step_ns)},
                     {"writes", JsonArray(series.writes, number)},
                     {"reads", JsonArray(series.reads, number)},
                     {"errors", JsonArray(series.errors, number)},
                     {"median_us", JsonArray(series.median_us, number)},
                     {"slowest_us", JsonArray(series.slowest_us, number)}});
}

}  // namespace

std::string MakeTimelineData(const Analysis& analysis, std::span<const AnomalyMark> anomalies) {
  size_t member = 0;
  const auto lane = [&](const std::string& name) {
    const std::vector<Phase> phases = MakeLane(analysis.members, member++, analysis.end_ns);
    return JsonObject({{"name", JsonText(name)}, {"phases", JsonArray(phases, PhaseJson)}});
  };
  return JsonObject({{"end", JsonMs(analysis.end_ns + kMillisecondNs)},
                     {"stopped", JsonMs(analysis.stopped_ns)},
                     {"members", JsonArray(analysis.members.names, lane)},
                     {"faults", JsonArray(analysis.faults, FaultJson)},
                     {"outages", JsonArray(analysis.outages, OutageJson)},
                     {"anomalies", JsonArray(anomalies, AnomalyJson)},
                     {"load", JsonArray(analysis.load, SeriesJson)}});
}

}  // namespace keel::jepsen
