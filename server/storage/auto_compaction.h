// Compacts the history automatically: by its age or to a number of revisions, as etcd does, or by
// its size.
//
// By default etcd never compacts, so a quiet watch can resume at its old revision after any time.
// Our default, "auto", therefore keeps all history until it is large. It then drops the older half,
// but never the last hour.
//
// The store records the elapsed time and the changed bytes at each revision, so a restart or a new
// leader loses neither ages nor sizes. The size is not that of the files, which also hold kept
// history, and garbage that is not freed yet. Only the leader proposes compactions. PlanCompaction
// decides and has no clock. AutoCompaction belongs to an executor that may wait for the disk.
#pragma once

#include <cstdint>

#include "base/clock.h"
#include "base/executor.h"
#include "server/node/node.h"

namespace keel::server {

enum class CompactionMode : uint8_t { kPeriodic, kRevision, kAuto };

struct HistoryRetention {
  // Returns the time between two compactions; 0: there are none.
  [[nodiscard]] uint64_t PeriodMs() const;

  CompactionMode mode = CompactionMode::kPeriodic;
  uint64_t age_ms = 0;                          // for kPeriodic; 0: never compact
  uint64_t revisions = 0;                       // for kRevision; 0: never compact
  uint64_t size_bytes = kv::kAutoHistoryBytes;  // for kAuto
};

struct CompactionPlan {
  Revision target;          // none: no compaction is due
  bool awaits_age = false;  // one will be due later, even without any further write
};
// `elapsed_ms` is the elapsed time of the log now. Requires retention.PeriodMs() != 0.
[[nodiscard]] Result<CompactionPlan> PlanCompaction(const HistoryRetention& retention,
                                                    const kv::ReadView& view, uint64_t elapsed_ms);

class AutoCompaction {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;  // that of the node
    Executor* executor = nullptr;
  };
  // The flags hold while the cluster has no setting.
  AutoCompaction(const HistoryRetention& flags, const Environment& environment)
      : flags_(flags), environment_(environment) {}
  void Start();

 private:
  void Poll();
  void CompactIfDue();
  void Compact(const HistoryRetention& retention, const kv::ReadView& view, uint64_t period_ms);

  const HistoryRetention flags_;
  const Environment environment_;
  uint64_t planned_ms_ = 0;  // the time of the last plan
  Term term_;                // of the newest view
  uint64_t term_began_ms_ = 0;
};

}  // namespace keel::server
