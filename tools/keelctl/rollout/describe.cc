#include "tools/keelctl/rollout/describe.h"

#include <algorithm>
#include <map>

#include "base/text.h"
#include "tools/keelctl/cli/flags.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {

std::string DescribeLabels(const client::Labels& labels) {
  std::vector<std::string> pairs;
  for (const auto& [name, value] : labels) pairs.push_back(Printable(name + "=" + value));
  return Join(pairs, ",");
}

std::string DescribeTargets(const client::Release& release) {
  std::vector<std::string> parts;
  for (const auto& [percent, labels] : release.targets) {
    parts.push_back((percent == 100 ? "all" : std::to_string(percent) + "% of the") + " instances" +
                    (labels.empty() ? "" : " with " + DescribeLabels(labels)));
  }
  return Join(parts, ", and ");
}

std::string CountInstances(size_t count) {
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

std::string DescribeRejections(const Uptake& uptake) {
  constexpr size_t kReasonsShownMax = 10;
  std::map<std::string, std::vector<std::string>> names_by_reason;
  for (const client::InstanceReport& report : uptake.rejecting) {
    names_by_reason[report.rejected->reason].push_back(report.instance.name);
  }
  std::string text;
  size_t reasons = 0;
  for (const auto& [reason, names] : names_by_reason) {
    if (++reasons > kReasonsShownMax) return text + "\n  keelctl instances shows more reasons";
    text += "\n  " + ListSomeNames(names) + ": " + Printable(reason);
  }
  return text;
}

std::string MakePromotionNote(const client::Release& release) {
  constexpr size_t kNameBytesMax = 200;
  std::vector<std::string> people;
  if (!release.proposer.empty())
    people.push_back("proposed by " + CutText(release.proposer, kNameBytesMax));
  if (!release.releaser.empty())
    people.push_back("released by " + CutText(release.releaser, kNameBytesMax));
  const std::string end = people.empty() ? "" : " (" + Join(people, ", ") + ")";
  return CutText(release.note.empty() ? "release of version " + release.version : release.note,
                 kNoteBytesMax - end.size()) +
         end;
}

JsonObject UptakeJson(const Uptake& uptake) {
  JsonArray rejections;
  for (const client::InstanceReport& report : uptake.rejecting) {
    rejections.Add(JsonObject()
                       .Text("instance", report.instance.name)
                       .Text("reason", report.rejected->reason)
                       .End());
  }
  return JsonObject()
      .Unsigned("chosen", uptake.chosen)
      .Unsigned("running", uptake.running)
      .Unsigned("waiting", uptake.silent.size())
      .Raw("rejections", rejections.End());
}

}  // namespace keel::ctl
