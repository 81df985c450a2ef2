// Puts the JSON gateway in front of a table of methods, and sends it requests without a network.
// Tests and a fuzzer use it, on one thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "net/services/json_gateway.h"

namespace keel::api_test {

// Records the response to one request.
class RecordingSink final : public net::HttpSink {
 public:
  void Respond(net::CallId /*call*/, net::HttpResponse response) override {
    status = response.status;
    body = std::move(response.body);
    is_done = true;
  }
  void Subscribe(net::CallId /*call*/, net::HttpStreamEvents subscribed) override {
    events = std::move(subscribed);
  }
  void BeginStream(net::CallId /*call*/, net::HttpResponse head) override { status = head.status; }
  net::WriteResult WriteStream(net::CallId /*call*/, std::string_view bytes) override {
    if (is_full) return net::WriteResult::kRefused;
    body += bytes;
    return net::WriteResult::kMore;
  }
  void EndStream(net::CallId /*call*/) override { is_done = true; }

  int status = 0;
  std::string body;
  bool is_done = false;
  bool is_full = false;
  net::HttpStreamEvents events;
};

class Gateway {
 public:
  Gateway(const net::MethodTable* methods, Executor* executor, const Clock* clock)
      : gateway_({.methods = methods, .executor = executor, .pool = executor, .clock = clock}) {
    gateway_.AddTo(&pages_);
  }

  [[nodiscard]] net::HttpTable& pages() { return pages_; }

  void Post(const std::string& path, std::string_view body, RecordingSink* sink,
            const std::string& token = "", net::Metadata headers = {}) {
    const net::HttpTable::Match match = pages_.Find("POST", path);
    KEEL_CHECK(match.handler != nullptr) << path;
    if (!token.empty()) headers.Add({"authorization", token});
    (*match.handler)(net::HttpCall(sink, {}), {.method = "POST",
                                               .path = path,
                                               .query = {},
                                               .headers = headers,
                                               .body = body,
                                               .peer = "127.0.0.1:1"});
  }

 private:
  net::HttpTable pages_;
  net::JsonGateway gateway_;
};

}  // namespace keel::api_test
