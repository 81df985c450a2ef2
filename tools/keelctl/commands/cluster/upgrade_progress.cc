#include "tools/keelctl/commands/cluster/upgrade_progress.h"

#include "base/text.h"

namespace keel::ctl {

std::string ProgramVersionOf(const SurveyedMember& member) {
  if (!member.answers) return "-";
  const auto builds = member.metrics.ByLabel("keel_build_info", "version");
  return builds.empty() ? "etcd " + member.status.version() : "keel " + builds.begin()->first;
}

UpgradeProgress UpgradeProgress::Of(const Survey& survey) {
  UpgradeProgress progress{.version = survey.ClusterVersion()};
  for (const SurveyedMember& each : survey.members) {
    (each.version_max() == 0 ? progress.unknown : progress.program_versions[ProgramVersionOf(each)])
        .push_back(each.name());
    if (!survey.IsUp(each)) {
      progress.obstacles.push_back(each.name() +
                                   " is down: start it, or remove it from the cluster");
    } else if (each.version_max() > progress.version) {
      progress.has_next = true;
    } else if (each.version_max() != 0) {
      progress.obstacles.push_back(each.name() + " supports only version " +
                                   std::to_string(each.version_max()) +
                                   ": install the new keeld on it");
    }
  }
  return progress;
}

std::string UpgradeProgress::NextStep() const {
  std::string raise = "save a snapshot, then raise the cluster version to " +
                      std::to_string(version + 1) + ": keelctl cluster upgrade";
  if (has_next && !obstacles.empty()) return Join(obstacles, "; ");
  if (!unknown.empty()) {
    return "check the Keel version on " + Join(unknown, ", ") +
           ", whose metrics cannot be read from here" + (has_next ? "; " + raise : "");
  }
  if (!has_next) {
    return program_versions.size() > 1 ? "install the same Keel version on all members"
                                       : "none: no running member supports a later cluster version";
  }
  return raise;
}

std::string UpgradeProgress::WayBack() const {
  const std::string number = std::to_string(version);
  if (has_next) return "possible until the cluster version rises above " + number;
  if (version > 1 && program_versions.size() <= 1) {
    return "no longer possible to a keeld that lacks cluster version " + number;
  }
  return "possible to any keeld that supports cluster version " + number;
}

std::string UpgradeProgress::Describe() const {
  std::vector<std::string> groups;
  for (const auto& [program_version, names] : program_versions)
    groups.push_back(program_version + " on " + Join(names, ", "));
  if (!unknown.empty()) groups.push_back("unknown on " + Join(unknown, ", "));
  return "  programs    " + Join(groups, "; ") + "\n  next step   " + NextStep() +
         "\n  rollback    " + WayBack() + "\n";
}

}  // namespace keel::ctl
