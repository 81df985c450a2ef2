// Sends spans to an OpenTelemetry collector, as OTLP over HTTP, from a thread of its own.
//
// Requests never wait for the collector. Their spans go into a queue of kQueuedMax; a span that
// does not fit is dropped and counted. A batch is sent again until the collector takes or refuses
// it. The member owns the exporter, which outlives the services. The destructor sends the queued
// spans for at most a second.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <thread>

#include "base/clock.h"
#include "base/log_throttle.h"
#include "base/mutex.h"
#include "base/result.h"
#include "net/transport/http_client.h"
#include "server/api/audit/otlp.h"
#include "server/api/audit/tracer.h"

namespace keel::server {

class TraceExporter {
 public:
  static constexpr size_t kQueuedMax = 8192;

  // `seed` is for the ids of spans, so it must be random.
  [[nodiscard]] static Result<std::unique_ptr<TraceExporter>> Start(const TracingConfig& config,
                                                                    const Clock* clock,
                                                                    uint64_t seed);
  ~TraceExporter();
  TraceExporter(const TraceExporter&) = delete;
  TraceExporter& operator=(const TraceExporter&) = delete;

  [[nodiscard]] server_api::Tracer* tracer() { return &tracer_; }
  // Return the number of requests whose traces were sent or dropped. Any thread may call them.
  [[nodiscard]] uint64_t exported() const { return exported_.load(std::memory_order_relaxed); }
  [[nodiscard]] uint64_t dropped() const { return dropped_.load(std::memory_order_relaxed); }

 private:
  TraceExporter(TracingConfig config, std::unique_ptr<net::HttpClient> client, const Clock* clock,
                uint64_t seed);

  void Add(std::unique_ptr<server_api::RequestSpan> span);
  void Loop();
  // Waits for spans. Returns none once the exporter stops and the queue is empty.
  [[nodiscard]] RequestSpans TakeBatch();
  // Returns whether the collector has accepted the batch.
  [[nodiscard]] bool Export(const RequestSpans& batch);
  void LogFailure(const Status& why);

  const TracingConfig config_;
  const std::unique_ptr<net::HttpClient> client_;
  const Clock* const clock_;
  server_api::Tracer tracer_;
  LogThrottle failures_logged_;
  std::atomic<uint64_t> exported_ = 0;
  std::atomic<uint64_t> dropped_ = 0;
  Mutex mutex_;
  ConditionVariable wake_;
  std::deque<std::unique_ptr<server_api::RequestSpan>> queue_ KEEL_GUARDED_BY(mutex_);
  bool stopping_ KEEL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace keel::server
