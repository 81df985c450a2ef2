// Measures how long entries take from their commit until they are applied, for the metrics and the
// log of slow requests.
//
// The node owns the object, and it belongs to the node role. Any thread may read the histogram.
#pragma once

#include <cstdint>
#include <deque>

#include "base/histogram.h"
#include "base/ids.h"
#include "server/node/apply/state_machine.h"

namespace keel::node {

class ApplyTimes {
 public:
  // Batches that take `slow_ms` or longer count as slow; 0: none does.
  explicit ApplyTimes(uint64_t slow_ms) : slow_ms_(slow_ms) {}

  void OnCommitted(Index through, uint64_t now_ms) { commits_.push_back({through, now_ms}); }
  // Writes the times into the outcomes of this member's proposals. Returns whether the batch was
  // slow.
  [[nodiscard]] bool OnApplied(AppliedBatch* batch, uint64_t now_ms);

  [[nodiscard]] uint64_t slow_count() const { return slow_count_; }
  [[nodiscard]] const Histogram& histogram() const { return histogram_; }

 private:
  struct Commit {
    Index through;
    uint64_t at_ms = 0;
  };
  void ForgetBefore(Index index);

  const uint64_t slow_ms_;
  // Entries that are committed but not applied, grouped by the step that committed them.
  std::deque<Commit> commits_;
  uint64_t slow_count_ = 0;
  Histogram histogram_;
};

}  // namespace keel::node
