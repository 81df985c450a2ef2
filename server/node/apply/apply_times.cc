#include "server/node/apply/apply_times.h"

namespace keel::node {

bool ApplyTimes::OnApplied(AppliedBatch* batch, uint64_t now_ms) {
  for (AppliedBatch::Own& own : batch->own) {
    ForgetBefore(own.applied.index);
    own.applied.times.committed_ms = commits_.empty() ? now_ms : commits_.front().at_ms;
    own.applied.times.applied_ms = now_ms;
  }
  ForgetBefore(batch->through.Next());
  histogram_.Add(batch->took_us);
  const bool is_slow = slow_ms_ != 0 && batch->took_us >= 1'000 * slow_ms_;
  if (is_slow) ++slow_count_;
  return is_slow;
}

void ApplyTimes::ForgetBefore(Index index) {
  while (!commits_.empty() && commits_.front().through < index) commits_.pop_front();
}

}  // namespace keel::node
