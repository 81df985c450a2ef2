// Runs a schedule of faults on a cluster, confirms the effect of each fault and records it in the
// history.
//
// Heal ends all faults that are still active: it repairs the links and restarts the processes. Call
// it at the end of a run and after an error. Use the nemesis on the main thread only.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "jepsen/history/history.h"
#include "jepsen/nemesis/fault.h"
#include "jepsen/nemesis/schedule.h"

namespace keel::jepsen {

class Nemesis {
 public:
  explicit Nemesis(FaultContext* arena) : arena_(arena), began_ns_(NowNs()) {}

  // Runs the schedule. Returns Cancelled if the run must stop. Run and Heal also run the
  // deferred tasks of the faults.
  Status Run(std::vector<PlannedFault> schedule);
  // Ends all faults. Fails if the deferred tasks make no progress for `patience`.
  Status Heal(std::chrono::milliseconds patience = std::chrono::minutes(1));

  // Returns the events of the process :nemesis: start-KIND, stop-KIND and note. The KIND of an
  // unconfirmed fault begins with "attempted-".
  [[nodiscard]] const std::vector<Event>& events() const { return events_; }
  [[nodiscard]] const std::vector<std::string>& notes() const { return notes_; }
  // Returns the :time from which the printed times count.
  [[nodiscard]] int64_t began_ns() const { return began_ns_; }
  struct Tally {
    size_t confirmed = 0;
    size_t nothing = 0;
  };
  [[nodiscard]] const std::map<std::string, Tally>& tallies() const { return tallies_; }
  // Returns how long at least two faults were active at once.
  [[nodiscard]] std::chrono::milliseconds overlap() const { return overlap_; }

 private:
  struct Active {
    PlannedFault plan;
    std::unique_ptr<Fault> fault;
    std::chrono::steady_clock::time_point ends_at;
  };

  // Starts a fault, which ends at `ends_at` or earlier.
  Result<Effect> Begin(const PlannedFault& plan, std::chrono::steady_clock::time_point ends_at);
  // Schedules an unconfirmed fault again. Returns false if too little of its time is left.
  [[nodiscard]] bool Postpone(PlannedFault plan, size_t next, uint64_t now_ms);
  [[nodiscard]] std::vector<Active>::iterator FirstToEnd();
  Status WaitUntil(std::chrono::steady_clock::time_point due);
  Status FinishDeferredTasks(std::chrono::milliseconds patience);
  Status End(Active* active);
  // Adds an event to the history and prints it.
  void Note(const std::string& f, const std::string& what, int64_t time_ns);
  void LogNotes();
  [[nodiscard]] int64_t NowNs() const;

  FaultContext* const arena_;
  const int64_t began_ns_;
  std::vector<PlannedFault> schedule_;
  std::vector<Active> active_;
  std::set<std::string> open_attempts_;  // they last until the deferred tasks are done
  std::vector<Event> events_;
  std::vector<std::string> notes_;
  std::map<std::string, Tally> tallies_;
  std::chrono::milliseconds overlap_{0};
  std::chrono::steady_clock::time_point two_since_;
  std::chrono::steady_clock::time_point deferred_tasks_run_at_;
};

}  // namespace keel::jepsen
