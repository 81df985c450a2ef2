#include "server/api/audit/tracer.h"

#include <algorithm>

namespace keel::server_api {

std::unique_ptr<RequestSpan> Tracer::Begin(const Caller& caller) {
  TraceContext context = caller.trace_parent;
  MutexLock lock(&mutex_);
  if (context.span_id == 0 && prng_.Chance(options_.samples_per_million, kMillion)) {
    context = {.trace_id_high = prng_.Next(), .trace_id_low = prng_.Next(), .is_sampled = true};
  }
  if (!context.is_sampled) return nullptr;
  const uint64_t parent_id = std::exchange(context.span_id, prng_.Between(1, UINT64_MAX));
  lock.Unlock();
  return std::make_unique<RequestSpan>(RequestSpan{.context = context,
                                                   .parent_id = parent_id,
                                                   .method = caller.method->path,
                                                   .user = caller.origin.user,
                                                   .address = caller.address,
                                                   .began_wall_us = options_.clock->WallUs(),
                                                   .began_us = options_.clock->MonotonicUs()});
}

void Tracer::End(std::unique_ptr<RequestSpan> span, Code code, const Trace* stages) const {
  span->code = code;
  span->ended_us = options_.clock->MonotonicUs();
  // Stages are timed in whole milliseconds and by several threads, so keep them in order and within
  // the request.
  uint64_t before_us = span->began_us;
  for (size_t stage = 0; stages != nullptr && stage < Trace::kStages; ++stage) {
    if (stages->ended_ms(stage) == 0) continue;
    before_us = std::clamp(stages->ended_ms(stage) * 1'000, before_us, span->ended_us);
    span->stages_ended_us[stage] = before_us;
  }
  options_.on_ended(std::move(span));
}

}  // namespace keel::server_api
