// Puts the HTTP gateway in front of a table of methods, and sends it requests without a network.
// Tests and a fuzzer use it, on one thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "net/services/http_gateway.h"

namespace keel::api_test {

// Records the response to one request.
class RecordingSink final : public net::HttpSink {
 public:
  void Respond(net::CallId /*call*/, net::HttpResponse response) override {
    status = response.status;
    body = response.text();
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
  void EndStream(net::CallId /*call*/, std::string_view last) override {
    body += last;
    is_done = true;
  }
  bool IsSending(net::CallId /*call*/) const override { return false; }
  bool CheckClientReads(net::CallId /*call*/) override { return true; }
  bool CheckRoom(net::CallId /*call*/) override { return !is_full; }
  void SetHandlerBytes(net::CallId /*call*/, size_t size_bytes) override {
    handler_bytes = size_bytes;
  }

  int status = 0;
  std::string body;
  size_t handler_bytes = 0;
  bool is_done = false;
  bool is_full = false;
  net::HttpStreamEvents events;
};

class Gateway {
 public:
  Gateway(const net::MethodTable* methods, Executor* executor,
          net::HttpGateway::CheckLogin check_login)
      : executor_(executor),
        gateway_({.methods = methods,
                  .executor = executor,
                  .pool = executor,
                  .check_login = std::move(check_login)}) {
    gateway_.AddTo(&pages_, net::HttpGateway::Form::kJson);
    gateway_.AddTo(&pages_, net::HttpGateway::Form::kConnect);
  }

  [[nodiscard]] net::HttpTable& pages() { return pages_; }

  void Post(const std::string& path, std::string_view body, RecordingSink* sink,
            const std::string& token = "", net::Metadata headers = {}) {
    const net::HttpTable::Match match = pages_.Find("POST", path);
    KEEL_CHECK(match.handler != nullptr) << path;
    if (!token.empty()) headers.Add({"authorization", token});
    executor_->Post([match, path, text = std::string(body), sink, headers] {
      (*match.handler)(net::HttpCall(sink, {}), {.method = "POST",
                                                 .path = path,
                                                 .query = {},
                                                 .headers = headers,
                                                 .body = text,
                                                 .peer = {"127.0.0.1:1"}});
    });
  }

 private:
  Executor* const executor_;
  net::HttpTable pages_;
  net::HttpGateway gateway_;
};

}  // namespace keel::api_test
