// One test run: it starts a cluster and clients, injects faults, waits for recovery, reads the
// final state and checks the histories.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "jepsen/chaos/arguments.h"
#include "jepsen/cluster/interrupt.h"
#include "jepsen/nemesis/nemesis.h"
#include "jepsen/report/analysis.h"
#include "jepsen/workload/driver.h"

namespace keel::jepsen {

struct WorkloadResult {
  std::string name;
  History history;  // operations of the clients and events of the nemesis, in order of time
  size_t ok_count = 0;
  size_t fail_count = 0;
  size_t unknown_count = 0;
  Report report;
  PairedHistory paired;
};

struct RunResult {
  // An error if the run itself failed: a fault had no effect, or a server crashed or did not
  // recover.
  Status status;
  std::vector<WorkloadResult> workloads;
  std::map<std::string, Nemesis::Tally> tallies;
  std::chrono::milliseconds overlap{0};
  // longest time from the end of a round of faults until all nodes served requests
  std::chrono::milliseconds healed_after{0};
  // notes of the nemesis about faults that went differently than planned
  std::vector<std::string> notes;
  Driver::Steps steps;
  Analysis analysis;
  std::vector<std::pair<std::string, std::string>> logs;  // name and log of each node
};

// If the user interrupts the run, the status is Cancelled and no history is checked.
[[nodiscard]] RunResult RunChaos(const ChaosArguments& arguments, Interrupt* interrupt);

}  // namespace keel::jepsen
