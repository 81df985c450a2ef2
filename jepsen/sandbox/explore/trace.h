// The record of one run: the calls of its commands, and the events between them.
//
// A plain value, which the run's thread fills.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "jepsen/sandbox/explore/calls.h"
#include "jepsen/sandbox/explore/roles.h"

namespace keel::jepsen::explore {

// An event that is no call has only a `request.text`.
struct Call {
  Role role = Role::kProgram;
  Request request;
  size_t count = 0;  // 1 for the role's first call with this name, and so on
  std::string result = {};
  std::string failure = {};  // the error that a fault has shown to the program instead
  bool is_polled = false;
  bool has_found_no_task = false;
  bool has_fault = false;
  bool is_explored = false;   // the program has made it while it could get a fault
  bool has_holdings = false;  // the program has had a lease, a claim or a TTL at that time
  bool has_holdings_after = false;
  bool has_watch = false;  // it has begun a watch
};

class Trace {
 public:
  struct Added {
    size_t place = 0;
    bool is_new = false;  // false for a retry and a poll, which get the place of the earlier call
  };
  // `identity` is the sequence number of a write in its session, if it has one, or all of a read.
  Added Add(Role role, const Request& request, const std::string& identity);
  // Returns its place.
  size_t AddEvent(std::string text);

  [[nodiscard]] Call& at(size_t place) { return calls_.at(place); }
  // It leaves out the claims of idle workers, except for the first one of each queue.
  [[nodiscard]] std::vector<Call> ExploredCalls() const;
  // The time at which a command has last done something that it had not done before.
  [[nodiscard]] Time progress_time() const { return progress_time_; }
  // Returns an indented line for each call and event. It leaves out those far from the fault.
  [[nodiscard]] std::string ToText(size_t lines_max) const;

 private:
  using OfRole = std::pair<Role, std::string>;

  std::vector<Call> calls_;
  std::map<std::string, size_t> place_by_sequence_;
  std::map<OfRole, size_t> count_by_name_;
  std::map<Role, std::map<std::string, std::vector<size_t>>> reads_since_write_;
  std::set<OfRole> seen_;
  Time progress_time_;
};

}  // namespace keel::jepsen::explore
