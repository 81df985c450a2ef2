// How far an upgrade of the cluster has come, for `status` and `cluster upgrade`. Plain values and
// pure functions; any thread may use them.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tools/keelctl/commands/cluster/survey.h"

namespace keel::ctl {

// Returns a text such as "keel 0.1.0", or "-" if the member does not answer.
[[nodiscard]] std::string ProgramVersionOf(const SurveyedMember& member);

struct UpgradeProgress {
  uint32_t version = 0;   // the cluster version; 0 if no member reports one
  bool has_next = false;  // whether any member supports a later one
  // The names of the members that answer, by their program version.
  std::map<std::string, std::vector<std::string>> program_versions;
  std::vector<std::string> unknown;  // the names of the members whose metrics cannot be read
  // The reasons why the version cannot rise yet, each with what to do. The leader checks this
  // again, also for members that cannot be reached from here.
  std::vector<std::string> obstacles;

  [[nodiscard]] static UpgradeProgress Of(const Survey& survey);

  [[nodiscard]] bool IsUnderWay() const { return has_next || program_versions.size() > 1; }
  [[nodiscard]] std::string NextStep() const;
  [[nodiscard]] std::string WayBack() const;
  // Returns three lines: the program versions, the next step and the way back.
  [[nodiscard]] std::string Describe() const;
};

}  // namespace keel::ctl
