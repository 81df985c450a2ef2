// Chooses HTTP/2 or HTTP/1.1 by the first bytes of a connection.
//
// HTTP/2's preface begins with "PRI", which is not a method of HTTP/1.1; a connection that begins
// differently speaks HTTP/1.1. The session keeps the few bytes until it can decide, and closes the
// connection if they do not arrive in time. Then it forwards everything to the chosen session. It
// tells a client that begins a TLS handshake that this port has no TLS. A connection owns it, on
// its executor.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "net/session.h"
#include "net/transport/grpc_server_session.h"
#include "net/transport/http1_session.h"

namespace keel::net {

// The ALPN name of HTTP/1.1 from a client that makes only its own requests. Any proxy speaks
// HTTP/1.1 for strangers, and no header reliably shows that. So only a client that offers this name
// is the user that its certificate names.
inline constexpr char kDirectHttp1[] = "keel-http/1.1";

enum class Protocol : uint8_t { kUndecided, kHttp1, kHttp2, kTls };
[[nodiscard]] Protocol ProtocolOf(std::string_view first_bytes);

struct ServerSessionOptions {
  GrpcServerOptions grpc;
  Http1Options http1;
};

class ServerSession final : public Session {
 public:
  struct Environment {
    const MethodTable* methods = nullptr;
    const HttpTable* http = nullptr;
    CallRegistry* registry = nullptr;
    SessionHost* host = nullptr;
    std::string peer;
    // The common name in the client's certificate, if TLS has verified one.
    std::string certificate_name = {};
    std::string certificate_key = {};
    bool is_direct_http1 = false;  // ALPN has chosen kDirectHttp1
  };

  // `options` must outlive the session.
  ServerSession(const ServerSessionOptions& options, Environment environment, uint64_t now_us);

  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(OutputQueue* out) override;
  [[nodiscard]] bool WantsInput() const override {
    return chosen_ == nullptr || chosen_->WantsInput();
  }
  [[nodiscard]] uint64_t wasteful_frames() const override {
    return chosen_ == nullptr ? 0 : chosen_->wasteful_frames();
  }
  [[nodiscard]] size_t open_streams() const override {
    return chosen_ == nullptr ? 0 : chosen_->open_streams();
  }
  [[nodiscard]] bool has_had_request() const override {
    return chosen_ != nullptr && chosen_->has_had_request();
  }
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override;
  void OnTransportClosed(const Status& reason) override;
  [[nodiscard]] CloseReason close_reason() const override;
  [[nodiscard]] MemoryUsage memory_usage() const override;

 private:
  void Choose(Protocol protocol, uint64_t now_us);
  void End(const CloseReason& close_reason);

  const ServerSessionOptions& options_;
  const Environment environment_;
  const uint64_t decide_by_us_;
  std::string first_bytes_;
  std::unique_ptr<Session> chosen_;
  std::string_view final_reply_;
  bool closing_ = false;
  CloseReason close_reason_;
};

}  // namespace keel::net
