#include "tools/keelctl/rollout/describe.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "base/text.h"
#include "keel/kv.h"
#include "keel/pages.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {

Result<std::vector<releases::InstanceReport>> ReadReports(const keel::Client& client,
                                                          const std::string& prefix) {
  constexpr uint64_t kPageKeys = 2'000;
  const auto range = keel::KeyRange::Prefix(prefix.empty() ? releases::kInstancesPrefix
                                                           : releases::ReportsPrefix(prefix));
  std::vector<releases::InstanceReport> reports;
  for (const Result<keel::KeyValue>& entry : client.List(range, kPageKeys)) {
    KEEL_ASSIGN_OR_RETURN(const keel::KeyValue kv, entry);
    std::optional<releases::InstanceReport> report = releases::InstanceReport::Parse(kv.value);
    if (report.has_value() && kv.key.starts_with(releases::ReportsPrefix(report->prefix)) &&
        (prefix.empty() || report->prefix == prefix)) {
      reports.push_back(*std::move(report));
    }
  }
  std::stable_sort(reports.begin(), reports.end(), [](const auto& a, const auto& b) {
    return std::tie(a.prefix, a.instance.name) < std::tie(b.prefix, b.instance.name);
  });
  return reports;
}

std::vector<keel::Change> ToChanges(
    const std::string& prefix,
    const google::protobuf::RepeatedPtrField<api::ConfigChange>& changes) {
  std::vector<keel::Change> converted;
  for (const api::ConfigChange& change : changes) {
    keel::Change& added = converted.emplace_back(keel::Change{.key = prefix + change.name()});
    if (change.has_before()) added.before = {.key = added.key, .value = change.before()};
    if (change.has_after()) added.after = {.key = added.key, .value = change.after()};
  }
  return converted;
}

std::vector<releases::Release::Target> ToTargets(
    const google::protobuf::RepeatedPtrField<api::ReleaseTarget>& targets) {
  std::vector<releases::Release::Target> converted;
  for (const api::ReleaseTarget& target : targets) {
    converted.push_back({.percent = target.percent()});
    for (const auto& label : target.labels()) converted.back().labels[label.name()] = label.value();
  }
  return converted;
}

std::string DescribeLabels(const releases::Labels& labels) {
  std::vector<std::string> pairs;
  for (const auto& [name, value] : labels) pairs.push_back(Printable(name + "=" + value));
  return Join(pairs, ",");
}

std::string DescribeTargets(const std::vector<releases::Release::Target>& targets) {
  std::vector<std::string> parts;
  for (const auto& [percent, labels] : targets) {
    parts.push_back((percent == 100 ? "all" : std::to_string(percent) + "% of the") + " instances" +
                    (labels.empty() ? "" : " with " + DescribeLabels(labels)));
  }
  return Join(parts, ", and ");
}

std::string CountInstances(int64_t count) {
  return std::to_string(count) + (count == 1 ? " instance" : " instances");
}

std::string ListSomeNames(const std::vector<std::string>& names) {
  constexpr size_t kNamesShownMax = 3;
  std::vector<std::string> shown;
  for (size_t i = 0; i < std::min(names.size(), kNamesShownMax); ++i)
    shown.push_back(Printable(names[i]));
  const size_t more = names.size() - shown.size();
  return Join(shown, ", ") + (more == 0 ? "" : " and " + std::to_string(more) + " more");
}

std::string DescribeObjection(const api::ReleaseObjection& objection) {
  constexpr size_t kDetailsShownMax = 10;
  std::map<std::string, std::vector<std::string>> names_by_detail;
  for (const auto& instance : objection.instances()) {
    std::vector<std::string>& names = names_by_detail[instance.detail()];
    if (std::ranges::count(names, instance.name()) == 0) names.push_back(instance.name());
  }
  std::string text = objection.text() + (names_by_detail.empty() ? "" : ":");
  size_t details = 0;
  for (const auto& [detail, names] : names_by_detail) {
    if (++details > kDetailsShownMax) break;
    text += (detail.empty() ? " " : "\n  ") + ListSomeNames(names);
    if (!detail.empty()) text += ": " + Printable(detail);
  }
  const bool is_whole = details <= kDetailsShownMax &&
                        (details == 0 || objection.instances_size() == objection.count());
  return is_whole ? text : text + "\n  keelctl instances shows the others";
}

std::string DescribeObjections(const api::ReleaseAdoption& adoption) {
  std::string text;
  for (const auto& objection : adoption.objections()) text += DescribeObjection(objection) + "\n";
  return text;
}

JsonObject AdoptionJson(const api::ReleaseAdoption& adoption) {
  JsonArray rejections;
  for (const api::ReleaseObjection& objection : adoption.objections()) {
    if (objection.kind() != api::ReleaseObjection::REJECTED) continue;
    for (const auto& instance : objection.instances()) {
      rejections.Add(
          JsonObject().Text("instance", instance.name()).Text("reason", instance.detail()).End());
    }
  }
  return JsonObject()
      .Unsigned("chosen", adoption.chosen())
      .Unsigned("running", adoption.running())
      .Unsigned("waiting", adoption.waiting())
      .Unsigned("needing_restart", adoption.needing_restart())
      .Unsigned("starting", adoption.starting())
      .Unsigned("unhealthy", adoption.unhealthy())
      .Unsigned("stopped", adoption.stopped())
      .Unsigned("still_unhealthy", adoption.still_unhealthy())
      .Raw("rejections", rejections.End());
}

}  // namespace keel::ctl
