// Compacts the history automatically, after a time or to a number of revisions, as etcd does.
//
// Every member records which revision was the newest at which time, so that any new leader knows
// what is old. Only the leader proposes compactions. CompactionPlan decides and has no clock.
// AutoCompaction runs it on an executor, to which it belongs.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "base/clock.h"
#include "base/executor.h"
#include "server/config/config.h"
#include "server/node/node.h"

namespace keel::server {

class CompactionPlan {
 public:
  struct Options {
    CompactionMode mode = CompactionMode::kPeriodic;
    uint64_t retention_ms = 0;         // for kPeriodic; 0: never compact
    uint64_t retention_revisions = 0;  // for kRevision; 0: never compact
  };
  explicit CompactionPlan(const Options& options) : options_(options) {}

  // How often to call Next(); 0: never.
  [[nodiscard]] uint64_t PeriodMs() const;
  struct Now {
    uint64_t monotonic_ms = 0;
    Revision revision;
    Revision compacted;
  };
  // Returns the revision to compact to now, if any.
  [[nodiscard]] std::optional<Revision> Next(const Now& now);

 private:
  struct Sample {
    uint64_t at_ms = 0;
    Revision revision;
  };
  const Options options_;
  std::deque<Sample> samples_;  // samples of one retention time; PeriodMs() limits their number
};

class AutoCompaction {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
  };
  AutoCompaction(const CompactionPlan::Options& options, const Environment& environment)
      : plan_(options), environment_(environment) {}
  void Start() { Later(); }

 private:
  void Later();
  void Poll();

  CompactionPlan plan_;
  const Environment environment_;
};

}  // namespace keel::server
