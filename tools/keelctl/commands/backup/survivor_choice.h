// Chooses the member from which a cluster is recovered after it has lost its majority.
//
// The rule is that of an election (Raft §5.4.1): the newer log is the one whose last entry has the
// higher term, and only with equal terms the longer one. A long log of an old term belongs to a
// deposed leader, and ends with writes that have failed. Pure functions; any thread may call them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/backup/restore/stopped_member.h"

namespace keel::ctl {

struct Survivor {
  restore::StoppedMember member;
  std::string data_dir;
  std::string key_flag;  // opens the directory if it is encrypted; may be empty

  [[nodiscard]] std::string name() const;
};

// A report has one line for each member, so the reports of several hosts can be joined.
[[nodiscard]] std::string WriteSurvivorReport(const std::vector<Survivor>& survivors);
[[nodiscard]] Result<std::vector<Survivor>> ParseSurvivorReport(std::string_view text);

struct SurvivorChoice {
  std::vector<Survivor> ranked;  // the newest log first
  size_t chosen = 0;             // the first one without a problem
  // The members of the chosen one's cluster that were not compared, by name.
  std::vector<std::string> missing;
};
// Returns FAILED_PRECONDITION if the members belong to several clusters, or all have a problem.
[[nodiscard]] Result<SurvivorChoice> ChooseSurvivor(std::vector<Survivor> survivors);

}  // namespace keel::ctl
