// Decides which requests are traced, and records their spans.
//
// A request with a `traceparent` is traced if its client has sampled it; of the others, a random
// share is. A span has no keys, values, passwords, tokens or error messages, because the people who
// read traces have no role in Keel. Any thread may use the Tracer.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/prng.h"
#include "base/status.h"
#include "server/api/audit/slow_requests.h"
#include "server/api/request/caller.h"
#include "server/api/request/trace_context.h"

namespace keel::server_api {

struct RequestSpan {
  TraceContext context;
  uint64_t parent_id = 0;  // 0: the span is the root of its trace
  std::string method;      // for example "/etcdserverpb.KV/Put"
  std::string user;
  std::string address;
  Code code = Code::kOk;
  uint64_t began_wall_us = 0;
  // The other times are monotonic.
  uint64_t began_us = 0;
  uint64_t ended_us = 0;
  std::array<uint64_t, Trace::kStages> stages_ended_us{};  // 0: the request had no such stage
};

class Tracer {
 public:
  static constexpr uint64_t kMillion = 1'000'000;

  struct Options {
    const Clock* clock = nullptr;
    uint64_t seed = 0;
    uint64_t samples_per_million = 0;
    std::function<void(std::unique_ptr<RequestSpan>)> on_ended;  // must not block
  };
  explicit Tracer(Options options) : options_(std::move(options)), prng_(options_.seed) {}

  // Returns null if the request is not traced.
  [[nodiscard]] std::unique_ptr<RequestSpan> Begin(const Caller& caller);
  // `stages` may be null.
  void End(std::unique_ptr<RequestSpan> span, Code code, const Trace* stages) const;

 private:
  const Options options_;
  Mutex mutex_;
  Prng prng_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
