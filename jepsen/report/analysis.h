// Everything that the report and the terminal say about the course of a run. All times count from
// the begin of the run. These are plain values and pure functions.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "jepsen/report/outages.h"

namespace keel::jepsen {

// The effect of all faults of one kind. Other faults may have been active at the same time.
struct FaultEffect {
  size_t fault_count = 0;
  size_t called_count = 0;        // calls that began during the faults
  size_t acknowledged_count = 0;  // calls among these that succeeded
  int64_t longest_outage_ns = 0;  // of those that overlap a fault
  // longest time from the end of a fault to the first reply to a later call
  int64_t longest_recovery_ns = 0;
  bool has_recovered = true;

  [[nodiscard]] std::string OutageText() const;
  [[nodiscard]] std::string RecoveryText() const;
};

struct Analysis {
  int64_t origin_ns = 0;   // the :time at which the run began
  int64_t stopped_ns = 0;  // after this, the clients only read the final state
  int64_t end_ns = 0;
  MemberHistory members;
  std::vector<FaultSpan> faults;
  std::map<std::string, FaultEffect> effects;  // by kind
  std::vector<LoadSeries> load;                // empty if no operation has a time
  bool has_writes = false;
  int64_t outage_ns_min = 0;
  std::vector<Outage> outages;  // in order of time

  // Returns up to `count` outages, the longest first.
  [[nodiscard]] std::vector<const Outage*> LongestOutages(size_t count) const;
  [[nodiscard]] int64_t TotalOutageNs() const;
};

// The input of Analyse. Its times are those of the history.
struct Recording {
  const History* history = nullptr;  // a history with the events of the nemesis
  std::vector<std::span<const Operation>> operations;
  std::optional<int64_t> origin_ns;   // by default the first time in the history
  std::optional<int64_t> stopped_ns;  // when the clients were told to stop
  MemberHistory members;
};

[[nodiscard]] Analysis Analyse(Recording recording);

}  // namespace keel::jepsen
