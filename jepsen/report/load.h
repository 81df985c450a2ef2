// The calls of the clients, reduced to their times and outcomes, and their rate and latency over
// time. These are plain values and pure functions.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "jepsen/history/op.h"

namespace keel::jepsen {

constexpr int64_t kMillisecondNs = 1'000'000;

enum class CallKind : uint8_t {
  kWrite,
  kRead,  // also the renewal of a lease, which a leader answers without a majority
  kWait,  // a watch or a campaign, whose duration says nothing about the cluster
};

// An hour has millions of calls, so this is much smaller than an Operation.
struct TimedCall {
  int64_t called_ns = 0;
  int64_t ended_ns = 0;  // equal to called_ns if the history has no end for the call
  CallKind kind = CallKind::kWrite;
  bool is_ok = true;
};

// Returns the time from `origin_ns` to `time_ns`. Absurd times of a foreign history are limited to
// about 30 years, so that no sum overflows.
[[nodiscard]] int64_t TimeSince(int64_t origin_ns, int64_t time_ns);

// Appends the operations that have times, which then count from `origin_ns`.
void AppendCalls(std::span<const Operation> operations, int64_t origin_ns,
                 std::vector<TimedCall>* calls);

// The calls that ended in each interval of `step_ns`, from time 0 on.
struct LoadSeries {
  int64_t step_ns = 0;
  std::vector<int64_t> writes;  // acknowledged writes
  std::vector<int64_t> reads;   // all other acknowledged calls
  std::vector<int64_t> errors;
  // the latency of the acknowledged calls, or 0 if there are none
  std::vector<int64_t> median_us;
  std::vector<int64_t> slowest_us;
};

// Returns the load at several resolutions, the finest first, because a page cannot compute the
// median of merged intervals. Their total size has a limit, however long the run is.
[[nodiscard]] std::vector<LoadSeries> MeasureLoad(std::span<const TimedCall> calls, int64_t end_ns);

}  // namespace keel::jepsen
