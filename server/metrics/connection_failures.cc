#include "server/metrics/connection_failures.h"

#include <optional>
#include <string>

#include "net/close_reasons.h"
#include "server/log/log.h"

namespace keel::server {

ConnectionFailures::ConnectionFailures(const Clock* clock) : clock_(clock) {
  for (const std::string_view word : net::close_reasons::kAll) cuts_[word] = 0;
}

void ConnectionFailures::OnAcceptFailed(const Status& why) {
  const MutexLock lock(&mutex_);
  const std::optional<uint64_t> left_out = accept_failures_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "accept_failed").Text("reason", why.message()).Number("omitted", *left_out);
}

void ConnectionFailures::OnTlsFailed(std::string_view peer, const Status& why) {
  // Healthy clients do this. For example, the Python library has no thread, so its handshakes with
  // other members stand still between the application's calls.
  if (why.code() == Code::kCancelled) {
    KEEL_LOG(kDebug, "client_tls_abandoned").Word("peer", peer).Text("reason", why.message());
    return;
  }
  const MutexLock lock(&mutex_);
  ++tls_failure_count_;
  const std::optional<uint64_t> left_out = tls_failures_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "client_tls_failed")
      .Word("peer", peer)
      .Text("reason", why.message())
      .Number("omitted", *left_out);
}

void ConnectionFailures::OnCut(std::string_view peer,
                               const net::Session::CloseReason& close_reason) {
  const MutexLock lock(&mutex_);
  ++cuts_[close_reason.word];
  const std::optional<uint64_t> left_out = cut_log_throttle_.Allow(clock_->MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "client_cut")
      .Word("peer", peer)
      .Word("reason", close_reason.word)
      .Text("detail", close_reason.detail)
      .Number("omitted", *left_out);
}

void ConnectionFailures::AddTo(metrics::Page* page) const {
  using Kind = metrics::Page::Kind;
  const MutexLock lock(&mutex_);
  page->Add(
      {"keel_client_tls_failures_total", "TLS handshakes of clients that failed.", Kind::kCounter},
      static_cast<double>(tls_failure_count_));
  for (const auto& [reason, count] : cuts_) {
    page->Add({"keel_client_connections_cut_total",
               "Client connections that this member has closed, by reason.", Kind::kCounter},
              static_cast<double>(count), {{"reason", std::string(reason)}});
  }
}

}  // namespace keel::server
