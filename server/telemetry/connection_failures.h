// Logs and counts the client connections that fail or that the member closes. Clients can cause
// these at any rate, so each kind has its own throttle in the log.
//
// All client threads share one. It must outlive their servers.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string_view>

#include "base/clock.h"
#include "base/log_throttle.h"
#include "base/status.h"
#include "net/transport/server.h"
#include "server/admin/metrics.h"

namespace keel::server {

class ConnectionFailures {
 public:
  explicit ConnectionFailures(const Clock* clock);

  void OnAcceptFailed(const Status& why);
  void OnTlsFailed(std::string_view peer, const Status& why);
  void OnCut(std::string_view peer, const net::Session::Cut& cut);

  void AddTo(admin::Page* page) const;

 private:
  const Clock* const clock_;
  mutable std::mutex mutex_;  // guards all fields below
  LogThrottle accept_failures_;
  LogThrottle cut_log_throttle_;
  LogThrottle tls_failures_;
  uint64_t tls_failure_count_ = 0;
  // The number of closed connections by reason. Every reason is present from the start, so that
  // Prometheus can compute a rate from the first event on.
  std::map<std::string_view, uint64_t> cuts_;
};

}  // namespace keel::server
