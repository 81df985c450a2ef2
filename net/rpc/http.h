// Plain HTTP requests, such as /health and /metrics, as a handler sees them.
//
// As with gRPC calls (rpc.h), a handler responds now or later through the number of the request,
// and a late response to a closed connection has no effect. Everything runs on the transport's
// executor.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/payload.h"
#include "net/rpc/rpc.h"

namespace keel::net {

// The content types of the Connect protocol.
inline constexpr const char* kConnectType = "application/proto";
inline constexpr const char* kConnectStreamType = "application/connect+proto";

// The other end of a connection. CallContext describes the fields.
struct PeerIdentity {
  std::string address;
  std::string certificate_name = {};
  std::string certificate_key = {};
};

// Valid while the handler runs.
struct HttpRequest {
  // For example "GET" or "POST". GET's handler also serves HEAD, and the session leaves out the
  // body.
  std::string_view method;
  // The path without the query.
  std::string_view path;
  std::string_view query;
  const Metadata& headers;
  std::string_view body;
  const PeerIdentity& peer;
};

struct HttpResponse {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body;
  // Used if `body` is empty. It lets many clients receive the same page without a copy for each.
  Payload shared_body;
  // More header fields, with names in lower case. They must be constants.
  std::span<const Metadata::Field> headers;
  // The length of a streamed response, if it is known. The client then notices an early end.
  size_t stream_bytes = 0;
  // Makes a client of HTTP/1.1 open a new connection for its next request.
  bool ends_connection = false;

  [[nodiscard]] std::string_view text() const { return body.empty() ? shared_body.view() : body; }
};

// Callbacks for a response that takes time. They never run inside one of HttpCall's functions.
struct HttpStreamEvents {
  std::function<void()> on_writable;  // there is room again after a Write that found little or none
  std::function<void()> on_gone;      // the client left before the end; nothing follows
};

class HttpSink : public CallAccount {
 public:
  virtual void Respond(CallId call, HttpResponse response) = 0;
  virtual void Subscribe(CallId call, HttpStreamEvents events) = 0;
  virtual void BeginStream(CallId call, HttpResponse head) = 0;
  [[nodiscard]] virtual WriteResult WriteStream(CallId call, std::string_view bytes) = 0;
  virtual void EndStream(CallId call, std::string_view last) = 0;
};

class HttpCall {
 public:
  HttpCall() = default;
  HttpCall(HttpSink* sink, CallId id) : sink_(sink), id_(id) {}

  // Responses after the first one are ignored.
  void Respond(HttpResponse response) const { sink_->Respond(id_, std::move(response)); }

  // A handler that wants the events calls this before it returns.
  void Subscribe(HttpStreamEvents events) const { sink_->Subscribe(id_, std::move(events)); }
  // Starts a streamed response: sends the head and its body now, and more with each Write. Call it
  // after Subscribe, instead of Respond.
  void Begin(HttpResponse head) const { sink_->BeginStream(id_, std::move(head)); }
  [[nodiscard]] WriteResult Write(std::string_view bytes) const {
    return sink_->WriteStream(id_, bytes);
  }
  // `last` is sent even if there is no room.
  void End(std::string_view last = {}) const { sink_->EndStream(id_, last); }

  // These work like those of a ServerCall.
  [[nodiscard]] CallId id() const { return id_; }
  [[nodiscard]] bool IsSending() const { return sink_->IsSending(id_); }
  [[nodiscard]] bool CheckClientReads() const { return sink_->CheckClientReads(id_); }
  [[nodiscard]] bool CheckRoom() const { return sink_->CheckRoom(id_); }
  void SetUser(std::string_view user) const { sink_->SetUser(id_, user); }
  void SetHandlerBytes(size_t size_bytes) const { sink_->SetHandlerBytes(id_, size_bytes); }

 private:
  HttpSink* sink_ = nullptr;
  CallId id_;
};

using HttpHandler = std::function<void(HttpCall call, const HttpRequest& request)>;

// Which web pages may use this server. As in etcd, "*" stands for all.
struct HttpAccess {
  // Pages of these origins may read the responses (CORS).
  std::vector<std::string> origins;
  // The names by which clients may address this server. A page on the Internet can point its own
  // name at a private address; it is refused here if its name is not in the list (CVE-2018-5702).
  std::vector<std::string> hosts = {"*"};
  // Set if this server has a console: the names under which it may be opened without TLS, besides
  // localhost and IP addresses. "*" has no special meaning here.
  std::optional<std::vector<std::string>> console_hosts;

  static constexpr std::string_view kMethods = "POST, GET, OPTIONS, PUT, DELETE";
  static constexpr std::string_view kHeaders = "accept, content-type, authorization";

  // Returns the Access-Control-Allow-Origin value for a request from `origin`, or an empty string
  // if that origin is not allowed.
  [[nodiscard]] std::string OriginFor(std::string_view origin) const;
  // Returns whether a request comes from this server's own console.
  [[nodiscard]] bool IsFromConsole(const Metadata& headers) const;
  // Returns the response to a request that needs no handler: one for an unknown host, or a CORS
  // preflight. `host` is the value of the header, with or without a port.
  struct Request {
    std::string_view method;
    std::string_view host;
  };
  [[nodiscard]] std::optional<HttpResponse> Intercept(const Request& request) const;
};

// Maps methods and paths to handlers. Filled at start and constant afterwards, as MethodTable is.
class HttpTable {
 public:
  struct Route {
    std::string method;
    std::string path;
    bool checks_host = true;  // whether HttpAccess::Intercept applies
  };

  HttpTable() = default;
  HttpTable(const HttpTable&) = delete;
  HttpTable& operator=(const HttpTable&) = delete;

  void SetAccess(HttpAccess access) { access_ = std::move(access); }
  [[nodiscard]] const HttpAccess& access() const { return access_; }

  void Add(Route route, HttpHandler handler) {
    routes_[std::move(route.path)][std::move(route.method)] = {std::move(handler),
                                                               route.checks_host};
  }

  struct Match {
    const HttpHandler* handler = nullptr;
    // If there is no handler: 404 for an unknown path, 405 for a wrong method.
    int status = 404;
    bool checks_host = true;
  };
  [[nodiscard]] Match Find(const std::string& method, const std::string& path) const {
    const auto route = routes_.find(path);
    if (route == routes_.end()) return {};
    const auto found = route->second.find(method == "HEAD" ? "GET" : method);
    if (found == route->second.end()) return {.status = 405};
    return {.handler = &found->second.first, .status = 200, .checks_host = found->second.second};
  }

 private:
  HttpAccess access_;
  std::unordered_map<std::string, std::unordered_map<std::string, std::pair<HttpHandler, bool>>>
      routes_;
};

}  // namespace keel::net
