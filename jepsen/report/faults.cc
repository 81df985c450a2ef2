#include "jepsen/report/faults.h"

#include <algorithm>
#include <map>

#include "jepsen/report/load.h"

namespace keel::jepsen {
namespace {

constexpr size_t kDetailBytesMax = 200;

std::string FaultKind(std::string suffix) {
  if (suffix.starts_with('-')) suffix.erase(0, 1);
  return suffix.empty() ? "fault" : suffix;
}

std::string FaultDetail(const Value& value) {
  if (value.IsNil()) return "";
  const std::string text = value.kind == ValueKind::kString ? value.text : value.ToString();
  return text.size() > kDetailBytesMax ? text.substr(0, kDetailBytesMax) + "..." : text;
}

}  // namespace

std::vector<FaultSpan> FindFaults(const History& history, int64_t origin_ns, int64_t end_ns) {
  std::vector<FaultSpan> faults;
  std::map<std::string, size_t> open;  // the index of each active fault, by kind
  for (const Event& event : history.events) {
    if (event.IsOfClient() || !event.time_ns) continue;
    const int64_t now_ns = TimeSince(origin_ns, *event.time_ns);
    const std::string& f = event.f;
    if (f.starts_with("start") && open.try_emplace(FaultKind(f.substr(5)), faults.size()).second) {
      faults.push_back({FaultKind(f.substr(5)), FaultDetail(event.value), now_ns, end_ns});
    }
    const bool ends_all =
        f.starts_with("heal") || f.starts_with("recover") || f.starts_with("resume");
    std::erase_if(open, [&](const auto& entry) {
      const bool ends =
          ends_all || (f.starts_with("stop") && entry.first == FaultKind(f.substr(4)));
      FaultSpan& fault = faults[entry.second];
      if (ends) fault.end_ns = std::max(fault.begin_ns, now_ns);
      return ends;
    });
  }
  std::stable_sort(faults.begin(), faults.end(),
                   [](const FaultSpan& a, const FaultSpan& b) { return a.begin_ns < b.begin_ns; });
  return faults;
}

}  // namespace keel::jepsen
