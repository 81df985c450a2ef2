// Serves plain HTTP requests on an HTTP/2 connection, like Http1Session on HTTP/1.1. Browsers, curl
// and Prometheus prefer HTTP/2 on ports with TLS.
//
// The session of the connection owns the pages and passes them the events of their streams.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "net/http2/http2_session.h"
#include "net/rpc/call_registry.h"
#include "net/rpc/http.h"
#include "net/session.h"
#include "net/size_limit.h"

namespace keel::net {

class Http2Pages final : public HttpSink {
 public:
  struct Environment {
    const HttpTable* table = nullptr;
    CallRegistry* registry = nullptr;
    SessionHost* host = nullptr;
    Http2Session* http2 = nullptr;
    PeerIdentity peer;
    SizeLimit body_bytes_max = 64 * 1024;  // larger bodies get status 413
  };
  explicit Http2Pages(Environment environment);
  ~Http2Pages() override;

  void Begin(StreamId stream, const Metadata& fields);
  [[nodiscard]] bool Has(StreamId stream) const { return requests_.contains(stream.value()); }
  void OnData(StreamId stream, std::string_view bytes);
  void OnEnd(StreamId stream);
  void OnWritable(StreamId stream);
  void OnClosed(StreamId stream);
  // Bytes of the headers, bodies and handlers of unanswered requests.
  [[nodiscard]] size_t held_bytes() const { return held_bytes_; }

  void Respond(CallId call, HttpResponse response) override;
  void Subscribe(CallId call, HttpStreamEvents events) override;
  void BeginStream(CallId call, HttpResponse head) override;
  [[nodiscard]] WriteResult WriteStream(CallId call, std::string_view bytes) override;
  void EndStream(CallId call, std::string_view last) override;
  [[nodiscard]] bool IsSending(CallId call) const override;
  [[nodiscard]] bool CheckClientReads(CallId call) override;
  [[nodiscard]] bool CheckRoom(CallId call) override;
  void SetHandlerBytes(CallId call, size_t size_bytes) override;
  void SetUser(CallId /*call*/, std::string_view user) override {
    environment_.host->SetUser(user);
  }

 private:
  // Limits the pages that a client has requested but not read. A page is much larger than its
  // request and needs no login, so anyone could otherwise use up the server's memory.
  static constexpr size_t kUnreadPagesMax = 16;

  struct Request {
    Metadata fields;
    std::string body;
    HttpStreamEvents events;  // set once the handler has subscribed
    size_t handler_bytes = 0;
  };
  // Sends the status, the type and `length`, which may be empty.
  void SendHead(StreamId stream, const HttpResponse& response, std::string_view length, bool end);
  [[nodiscard]] Request* FindSubscribed(StreamId stream);
  void Forget(StreamId stream);

  const Environment environment_;
  const ConnectionId id_;
  std::unordered_map<uint64_t, Request> requests_;
  std::vector<StreamId> gets_;  // GET requests whose responses may be unfinished or unsent
  size_t held_bytes_ = 0;
};

}  // namespace keel::net
