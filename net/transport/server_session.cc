#include "net/transport/server_session.h"

#include <algorithm>
#include <utility>

#include "net/close_reasons.h"
#include "net/http2/http2_frames.h"
#include "net/tls/acceptor.h"

namespace keel::net {

namespace {

using http2::kPreface;
// The reply to a TLS handshake on a port without TLS. The client reports a protocol error, and some
// clients show this text.
constexpr std::string_view kAnswerToTls =
    "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n"
    "this port speaks plain text: use http://\n";

}  // namespace

Protocol ProtocolOf(std::string_view first_bytes) {
  if (tls::IsHandshake(first_bytes)) return Protocol::kTls;
  const size_t compared = std::min(first_bytes.size(), kPreface.size());
  if (first_bytes.substr(0, compared) != kPreface.substr(0, compared)) return Protocol::kHttp1;
  return compared == kPreface.size() ? Protocol::kHttp2 : Protocol::kUndecided;
}

ServerSession::ServerSession(const ServerSessionOptions& options, Environment environment,
                             uint64_t now_us)
    : options_(options),
      environment_(std::move(environment)),
      decide_by_us_(now_us + options.http1.request_timeout_us) {}

void ServerSession::Receive(std::string_view bytes, uint64_t now_us) {
  if (chosen_ != nullptr) return chosen_->Receive(bytes, now_us);
  if (closing_) return;
  first_bytes_.append(bytes);
  const Protocol protocol = ProtocolOf(first_bytes_);
  if (protocol == Protocol::kUndecided) return;
  if (protocol == Protocol::kTls) {
    final_reply_ = kAnswerToTls;
    return End({.word = close_reasons::kTlsOnPlainPort,
                .detail = "the client speaks TLS on a plain-text port: it must use http://"});
  }
  Choose(protocol, now_us);
  chosen_->Receive(std::exchange(first_bytes_, {}), now_us);
}

void ServerSession::Choose(Protocol protocol, uint64_t now_us) {
  if (protocol == Protocol::kHttp2) {
    chosen_ = std::make_unique<GrpcServerSession>(
        options_.grpc,
        GrpcServerSession::Environment{.methods = environment_.methods,
                                       .registry = environment_.registry,
                                       .host = environment_.host,
                                       .peer = environment_.peer,
                                       .certificate_name = environment_.certificate_name,
                                       .certificate_key = environment_.certificate_key,
                                       .http = environment_.http,
                                       .http_body_bytes_max = options_.http1.body_bytes_max},
        now_us);
  } else {
    chosen_ = std::make_unique<Http1Session>(
        options_.http1,
        Http1Session::Environment{
            environment_.http,
            environment_.registry,
            environment_.host,
            {.address = environment_.peer,
             .certificate_name = environment_.is_direct_http1 ? environment_.certificate_name : "",
             .certificate_key = environment_.certificate_key}},
        now_us);
  }
}

void ServerSession::Produce(OutputQueue* out) {
  if (chosen_ != nullptr) return chosen_->Produce(out);
  out->Append(std::exchange(final_reply_, {}));
}

void ServerSession::OnTime(uint64_t now_us) {
  if (chosen_ != nullptr) return chosen_->OnTime(now_us);
  if (closing_ || now_us < decide_by_us_) return;
  // A client that has only opened the connection for later has done nothing wrong.
  if (first_bytes_.empty()) return End({});
  End({.word = close_reasons::kRequestTimeout,
       .detail = "the client did not send the first bytes of a request in time"});
}

void ServerSession::End(const CloseReason& close_reason) {
  closing_ = true;
  close_reason_ = close_reason;
}

uint64_t ServerSession::NextWakeUs() const {
  if (chosen_ != nullptr) return chosen_->NextWakeUs();
  return closing_ ? kNever : decide_by_us_;
}

void ServerSession::StartDrain(uint64_t now_us) {
  if (chosen_ != nullptr) return chosen_->StartDrain(now_us);
  closing_ = true;
  environment_.host->WantsFlush();
}

bool ServerSession::WantsClose() const {
  return chosen_ != nullptr ? chosen_->WantsClose() : closing_;
}

void ServerSession::OnTransportClosed(const Status& reason) {
  if (chosen_ != nullptr) chosen_->OnTransportClosed(reason);
}

Session::CloseReason ServerSession::close_reason() const {
  return chosen_ != nullptr ? chosen_->close_reason() : close_reason_;
}

Session::MemoryUsage ServerSession::memory_usage() const {
  return chosen_ != nullptr ? chosen_->memory_usage()
                            : MemoryUsage{.requests_bytes = first_bytes_.size()};
}

}  // namespace keel::net
