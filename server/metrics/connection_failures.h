// Logs and counts the client connections that fail or that the member closes. Clients can cause
// these at any rate, so each kind has its own throttle in the log.
//
// All client threads share one. It must outlive their servers.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "base/clock.h"
#include "base/log_throttle.h"
#include "base/mutex.h"
#include "base/status.h"
#include "net/transport/server.h"
#include "server/metrics/metrics.h"

namespace keel::server {

class ConnectionFailures {
 public:
  explicit ConnectionFailures(const Clock* clock);

  void OnAcceptFailed(const Status& why);
  void OnTlsFailed(std::string_view peer, const Status& why);
  void OnCut(std::string_view peer, const net::Session::CloseReason& close_reason);

  void AddTo(metrics::Page* page) const;

 private:
  const Clock* const clock_;
  mutable Mutex mutex_;
  LogThrottle accept_failures_ KEEL_GUARDED_BY(mutex_);
  LogThrottle cut_log_throttle_ KEEL_GUARDED_BY(mutex_);
  LogThrottle tls_failures_ KEEL_GUARDED_BY(mutex_);
  uint64_t tls_failure_count_ KEEL_GUARDED_BY(mutex_) = 0;
  // The number of closed connections by reason. Every reason is present from the start, so that
  // Prometheus can compute a rate from the first event on.
  std::map<std::string_view, uint64_t> cuts_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server
