// One run of the user's test: a new member, the setup, the program, the rival and the check, with
// at most one fault (docs/reference/explore.md).
//
// A run has a thread of its own, on which it also runs its proxy while it waits.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "jepsen/sandbox/explore/command.h"
#include "jepsen/sandbox/explore/faults.h"
#include "jepsen/sandbox/explore/trace.h"

namespace keel::jepsen::explore {

// The things that all runs share.
struct Test {
  std::string server;
  Launcher launcher;
  std::set<Role> optional_roles;  // those of the setup, the driver and the rival that it has
  Duration timeout{};
  Duration wait_max{};
  // The longest time of each command without a fault; empty until that is known.
  std::map<Role, Duration> usual_times = {};
  bool does_rival_succeed = false;
  bool does_rival_call = false;     // otherwise it may be a client of the program
  bool calls_before_driver = true;  // the program makes a call before it gets any request

  [[nodiscard]] bool Has(Role role) const { return optional_roles.contains(role); }
};

struct RunOptions {
  std::optional<Plan> plan = {};
  bool is_real_time = false;
  // Makes the other choice wherever the test leaves open whether something has expired yet. So the
  // program's TTLs outlast its restart, unless they hinder it, and its leases end before the check.
  bool is_second_opinion = false;
  bool has_only_check = false;  // and the setup
  // Runs that share this counter wait for each other before their checks, so that they overlap.
  std::atomic<int>* absent_runs = nullptr;
};

struct Outcome {
  RunOptions options;
  // If this is an error, the run has no verdict. ABORTED means that no further run is possible.
  Status status = {};
  bool has_fault = false;   // the program has reached the call of the plan
  bool has_failed = false;  // the check has failed
  bool has_taken_shortcut = false;
  // The paused call has timed out. A program that pauses just before it would not see that.
  bool has_outwaited_call = false;
  bool has_ended_ttl = false;
  bool has_rival_waited = false;
  bool has_called_before_driver = false;
  std::vector<std::string> hangs = {};
  std::string too_long = {};    // a lease, claim or TTL that could not end
  std::string ended_long = {};  // such a one that a shortcut has ended, unlike real waiting
  Trace trace = {};
  std::map<Role, Duration> times = {};
  std::map<Role, Command::End> ends = {};
  std::map<Role, std::string> outputs = {};
  std::set<Role> callers = {};
};

struct RunControl {
  std::string directory;  // the run creates it, and removes it
  // The run starts its member at once, and its commands when this is true.
  std::atomic<bool> may_begin = false;
  std::atomic<bool> is_cancelled = false;
};

[[nodiscard]] Outcome ExecuteRun(const Test& test, const RunOptions& options,
                                 const RunControl& control);

}  // namespace keel::jepsen::explore
