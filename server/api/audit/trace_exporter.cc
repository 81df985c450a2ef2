#include "server/api/audit/trace_exporter.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "base/numbers.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

// About half a megabyte.
constexpr size_t kSpansPerBatchMax = 1024;
constexpr auto kExportInterval = std::chrono::milliseconds(500);
constexpr auto kExportRetryFirst = std::chrono::milliseconds(250);
constexpr auto kExportRetryMax = std::chrono::milliseconds(4'000);
constexpr uint64_t kRetryAfterSecondsMax = 60;
constexpr uint64_t kExportTimeoutUs = 10 * kUsPerSecond;
constexpr uint64_t kExportAtStopUs = kUsPerSecond;

// OTLP allows to send a batch again only after these codes.
bool MayExportAgain(int code) { return code == 429 || code == 502 || code == 503 || code == 504; }

}  // namespace

Result<std::unique_ptr<TraceExporter>> TraceExporter::Start(const TracingConfig& config,
                                                            const Clock* clock, uint64_t seed) {
  auto client = net::HttpClient::Open(config.collector, config.tls);
  if (!client.ok()) {
    return client.status().WithContext("--distributed-tracing-cacert, -cert or -key");
  }
  KEEL_LOG(kInfo, "tracing")
      .Word("collector", config.collector.ToString())
      .Number("samples_per_million", config.samples_per_million);
  return std::unique_ptr<TraceExporter>(new TraceExporter(config, *std::move(client), clock, seed));
}

TraceExporter::TraceExporter(TracingConfig config, std::unique_ptr<net::HttpClient> client,
                             const Clock* clock, uint64_t seed)
    : config_(std::move(config)),
      client_(std::move(client)),
      clock_(clock),
      tracer_({.clock = clock,
               .seed = seed,
               .samples_per_million = config_.samples_per_million,
               .on_ended = [this](auto span) { Add(std::move(span)); }}),
      thread_([this] { Loop(); }) {}

TraceExporter::~TraceExporter() {
  client_->CloseAfter(kExportAtStopUs);
  {
    const MutexLock lock(&mutex_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  thread_.join();
}

void TraceExporter::Add(std::unique_ptr<server_api::RequestSpan> span) {
  const MutexLock lock(&mutex_);
  if (queue_.size() >= kQueuedMax) return void(++dropped_);
  queue_.push_back(std::move(span));
  if (queue_.size() == kSpansPerBatchMax) wake_.NotifyOne();
}

void TraceExporter::Loop() {
  ::pthread_setname_np(::pthread_self(), "keel-traces");
  for (RequestSpans batch = TakeBatch(); !batch.empty(); batch = TakeBatch()) {
    (Export(batch) ? exported_ : dropped_) += batch.size();
  }
}

RequestSpans TraceExporter::TakeBatch() {
  const MutexLock lock(&mutex_);
  do {
    const auto deadline = ConditionVariable::After(kExportInterval);
    while (!stopping_ && queue_.size() < kSpansPerBatchMax) {
      if (!wake_.WaitUntil(&mutex_, deadline)) break;
    }
  } while (queue_.empty() && !stopping_);
  const auto end =
      queue_.begin() + static_cast<ptrdiff_t>(std::min(queue_.size(), kSpansPerBatchMax));
  RequestSpans batch(std::make_move_iterator(queue_.begin()), std::make_move_iterator(end));
  queue_.erase(queue_.begin(), end);
  return batch;
}

bool TraceExporter::Export(const RequestSpans& batch) {
  const std::string body = EncodeOtlp(config_, batch);
  const std::string headers = "Content-Type: application/x-protobuf\r\n" + config_.headers;
  for (auto backoff = kExportRetryFirst;; backoff = std::min(2 * backoff, kExportRetryMax)) {
    const Result<net::HttpClient::Reply> reply = client_->Send({.method = "POST",
                                                                .path = config_.path,
                                                                .headers = headers,
                                                                .body = body,
                                                                .timeout_us = kExportTimeoutUs});
    if (reply.ok() && reply->code / 100 == 2) return true;
    std::chrono::milliseconds pause = backoff;
    if (reply.ok()) {
      LogFailure(Unavailable("the collector answered with HTTP " + std::to_string(reply->code)));
      if (!MayExportAgain(reply->code)) return false;
      const uint64_t wanted_s = ParseNumber<uint64_t>(reply->Header("retry-after")).value_or(0);
      pause = std::max<std::chrono::milliseconds>(
          pause, std::chrono::seconds(std::min(wanted_s, kRetryAfterSecondsMax)));
    } else {
      LogFailure(reply.status());
    }
    const MutexLock lock(&mutex_);
    const auto deadline = ConditionVariable::After(pause);
    while (!stopping_ && wake_.WaitUntil(&mutex_, deadline)) continue;
    if (stopping_) return false;
  }
}

void TraceExporter::LogFailure(const Status& why) {
  const std::optional<uint64_t> left_out = failures_logged_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "traces_not_sent")
      .Text("reason", why.message())
      .Text("hint", "--distributed-tracing-address must accept OTLP over HTTP")
      .Number("omitted", *left_out);
}

}  // namespace keel::server
