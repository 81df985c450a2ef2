// Finds problems of a cluster by comparing two surveys that were taken a moment apart. `doctor`
// collects the surveys and prints the findings. Pure functions; any thread may call them.
#pragma once

#include <string>
#include <vector>

#include "kv/index/settings.h"
#include "tools/keelctl/commands/cluster/survey.h"

namespace keel::ctl {

struct Finding {
  enum class Severity : uint8_t { kWarning, kFault };
  Severity severity = Severity::kFault;
  std::string name;     // one word, for scripts: "member-down"
  std::string what;     // the observation
  std::string meaning;  // its consequence
  std::string advice;   // advice for the operator
};

struct Thresholds {
  double slow_sync_seconds = 0.064;      // limit for the 90th percentile of the syncs of the log
  double slow_round_trip_seconds = 0.1;  // between members
  double clock_apart_seconds = 2;        // difference from the median of all members
  double quota_part = 0.8;               // used part of the quota
  double descriptors_part = 0.8;         // used part of the file descriptors
  double lag_entries = 5000;             // how far a member may be behind the leader
  double leader_changes = 3;  // between the two surveys, or since a recent start of the process
  double history_revisions = 5'000'000;  // revisions of history that are kept
  // The default retention keeps a smaller history, however many revisions it has.
  double history_bytes = kv::kAutoHistoryBytes;
  double pending_part = 0.5;  // part of the limit on pending proposals
};

// Compares the two surveys and returns the findings, the most severe first.
[[nodiscard]] std::vector<Finding> Diagnose(const Survey& before, const Survey& after,
                                            const Thresholds& thresholds = {});

// The number of checks that Diagnose() runs.
[[nodiscard]] size_t CheckCount();

}  // namespace keel::ctl
