// Compacts the history automatically, after a time or to a number of revisions, as etcd does.
//
// By default etcd never compacts, so a quiet watch can resume at its old revision after any time.
// Our default, "auto", therefore keeps all history until it is large, and then keeps an hour of it.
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
#include "server/node/node.h"

namespace keel::server {

enum class CompactionMode : uint8_t { kPeriodic, kRevision, kAuto };

class CompactionPlan {
 public:
  struct Options {
    CompactionMode mode = CompactionMode::kPeriodic;
    uint64_t retention_ms = 0;         // for kPeriodic; 0: never compact
    uint64_t retention_revisions = 0;  // for kRevision; 0: never compact
  };
  explicit CompactionPlan(const Options& options) : options_(options) {}

  void SetOptions(const Options& options) { options_ = options; }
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
  Options options_;
  std::deque<Sample> samples_;  // samples of one retention time; PeriodMs() limits their number
};

class AutoCompaction {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
  };
  // The options hold while the cluster has no setting.
  AutoCompaction(const CompactionPlan::Options& options, const Environment& environment)
      : flags_(options), plan_(options), environment_(environment) {}
  void Start() {
    planned_ms_ = environment_.clock->MonotonicMs();
    Poll();
  }

 private:
  void Poll();
  void Compact(const kv::ReadView& view, bool only_if_large);

  const CompactionPlan::Options flags_;
  CompactionPlan plan_;
  const Environment environment_;
  uint64_t planned_ms_ = 0;  // when the plan was last asked
};

}  // namespace keel::server
