// An HTTP/1.1 server and client on Boost.Beast. They run on the event loop. The balancer in front
// of the services takes care of TLS.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "examples/shop/common/basics.h"

namespace shop {

struct HttpRequest {
  std::string method;
  std::string target;                          // the path with its query
  std::map<std::string, std::string> headers;  // the names are in lower case
  std::string body;
};

struct HttpReply {
  int status = 200;
  std::string body;
  std::string content_type = "application/json";
};

class HttpServer {
 public:
  using Handler = std::function<Async<HttpReply>(HttpRequest)>;

  // With port 0 the system chooses a free one.
  HttpServer(const std::string& host, uint16_t port, Handler handler);
  ~HttpServer();

  // "host:port"
  [[nodiscard]] std::string address() const;
  // Refuses new connections. Open ones are closed after their next reply.
  void Close();
  // The number of requests whose reply is not completely sent.
  [[nodiscard]] int busy() const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

// `address` is "IP:port". Throws if no reply arrives within the timeout.
Async<HttpReply> Fetch(std::string address, HttpRequest request, Duration timeout);

}  // namespace shop
