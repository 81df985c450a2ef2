// The server's side of HTTP/1.1 on one connection, without a socket.
//
// It serves probes, metrics and the HTTP gateway: one request at a time and no upgrades. Pipelined
// requests wait while the client does not read the responses to earlier ones; when their buffer is
// full, the connection reads no more. Boost.Beast parses the requests, because attackers aim at
// request parsers and this one is well tested. The session itself rejects what Beast accepts: no
// Host header or several, too many fields, and unknown transfer codings. It ignores trailers.
//
// A connection owns the session, on its executor; the table, the registry and the host outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "net/rpc/call_registry.h"
#include "net/rpc/http.h"
#include "net/session.h"
#include "net/size_limit.h"

namespace keel::net {

struct Http1Options {
  // Size of the request line and the header fields; larger ones get status 431.
  uint32_t header_bytes_max = 8 * 1024;
  // Number of header fields; more get status 431. A field takes far more memory than its text.
  uint32_t header_fields_max = 100;
  // Larger bodies get status 413.
  SizeLimit body_bytes_max = 64 * 1024;
  // Bound of the responses that wait for the socket: at the bound no further request begins. Also
  // the bound of the waiting requests: at the bound the connection reads no more.
  size_t buffer_bytes_max = 64 * 1024;
  // Time from a request's first byte to its last. Each 16 KiB of its body add a second.
  uint64_t request_timeout_us = 10'000'000;
  // Longest pause between two requests.
  uint64_t idle_timeout_us = 60'000'000;
};

class Http1Session final : public Session, public HttpSink {
 public:
  struct Environment {
    const HttpTable* table = nullptr;
    CallRegistry* registry = nullptr;
    SessionHost* host = nullptr;
    PeerIdentity peer;
  };

  Http1Session(const Http1Options& options, Environment environment, uint64_t now_us);
  ~Http1Session() override;

  // ---- Session ----
  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(OutputQueue* out) override;
  [[nodiscard]] bool WantsInput() const override {
    return input_.size() < options_.buffer_bytes_max;
  }
  [[nodiscard]] size_t open_streams() const override;
  [[nodiscard]] bool has_had_request() const override { return request_number_ > 0; }
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override;
  void OnTransportClosed(const Status& reason) override;
  [[nodiscard]] CloseReason close_reason() const override { return close_reason_; }
  [[nodiscard]] MemoryUsage memory_usage() const override;

  // ---- HttpSink ----
  void Respond(CallId call, HttpResponse response) override;
  void Subscribe(CallId call, HttpStreamEvents events) override;
  void BeginStream(CallId call, HttpResponse head) override;
  [[nodiscard]] WriteResult WriteStream(CallId call, std::string_view bytes) override;
  void EndStream(CallId call, std::string_view last) override;
  [[nodiscard]] bool IsSending(CallId call) const override {
    return call.stream.value() == request_number_ && !answer_.empty();
  }
  // HTTP/1.1 has no ping, but a request begins only when the earlier responses have been sent.
  [[nodiscard]] bool CheckClientReads(CallId /*call*/) override { return true; }
  [[nodiscard]] bool CheckRoom(CallId call) override;
  void SetHandlerBytes(CallId call, size_t size_bytes) override;
  void SetUser(CallId /*call*/, std::string_view user) override {
    environment_.host->SetUser(user);
  }

 private:
  struct Parser;

  enum class State : uint8_t {
    kIdle,       // waits for a request
    kReading,    // receives a request
    kAnswering,  // waits for the handler's response
    kStreaming,  // the handler has begun a streamed response
    kClosing,    // sends the last response
  };

  // Parses the input until a request is complete or more input is needed.
  void Parse();
  // Returns the status with which the header fields so far must be refused, or 0.
  [[nodiscard]] int CheckHeader() const;
  void TakeHeader();
  void Dispatch();
  // Responds with an error status and takes no more requests.
  void Refuse(int status);
  void Format(const HttpResponse& response, bool with_body);
  void FormatHead(const HttpResponse& response, std::string_view length);
  void AppendChunk(std::string_view bytes);
  void EndResponse();
  [[nodiscard]] bool IsCurrent(CallId call, State state) const {
    return state_ == state && call.stream.value() == request_number_;
  }

  const Http1Options options_;
  const Environment environment_;
  const ConnectionId id_;
  std::unique_ptr<Parser> parser_;
  State state_ = State::kIdle;
  std::string input_;
  std::string answer_;
  HttpStreamEvents stream_;
  size_t handler_bytes_ = 0;
  size_t missing_bytes_ = 0;  // of a streamed response whose length is known
  bool stream_wants_room_ = false;
  bool chunked_ = false;  // HTTP/1.0 knows no chunks: there the response ends with the connection
  std::string allowed_origin_;
  CloseReason close_reason_;
  // Numbers the requests, so that a second response to one request is not sent for the next one.
  uint64_t request_number_ = 0;
  uint64_t since_us_;
  uint64_t now_us_;
  bool keep_alive_ = true;
  bool head_request_ = false;
  bool driving_ = false;
};

}  // namespace keel::net
