#include "examples/shop/common/http.h"

#include <sys/socket.h>

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <cerrno>

namespace shop {

namespace {

namespace http = boost::beast::http;
using boost::asio::redirect_error;
using boost::asio::ip::make_address;
using boost::asio::ip::tcp;

// The balancers buffer requests of this size, so that they can send them to another instance.
constexpr size_t kBodyBytesMax = size_t{48} << 10;
// Larger than the headers that the balancers accept.
constexpr uint32_t kHeaderBytesMax = 80 << 10;
// The balancers close idle connections earlier.
constexpr Duration kIdleTimeout = 2min;

// After a pause of this process, the balancer may have sent the request to another instance long
// ago. Executing it now would undo newer requests.
bool HasLeft(tcp::socket& socket) {
  char byte = 0;
  const ssize_t size = recv(socket.native_handle(), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
  return size == 0 || (size < 0 && errno != EAGAIN);
}

HttpRequest Convert(http::request<http::string_body> message) {
  HttpRequest request{.method = std::string(message.method_string()),
                      .target = std::string(message.target()),
                      .body = std::move(message.body())};
  for (const auto& field : message) {
    request.headers[boost::to_lower_copy(std::string(field.name_string()))] = field.value();
  }
  return request;
}

http::response<http::string_body> Convert(HttpReply reply, bool keep_alive) {
  http::response<http::string_body> message;
  message.result(static_cast<unsigned>(reply.status));
  message.set(http::field::content_type, reply.content_type);
  message.set(http::field::cache_control, "no-store");
  message.keep_alive(keep_alive);
  message.body() = std::move(reply.body);
  message.prepare_payload();
  return message;
}

}  // namespace

struct HttpServer::State {
  Async<> Accept() {
    if (!acceptor.is_open()) {
      co_return co_await Sleep(1h);
    }
    boost::system::error_code error;
    tcp::socket socket = co_await acceptor.async_accept(redirect_error(use_awaitable, error));
    if (error == boost::asio::error::operation_aborted) co_return;
    if (error) throw boost::system::system_error(error);
    socket.set_option(tcp::no_delay(true));
    Spawn(Serve(boost::beast::tcp_stream(std::move(socket))));
  }

  Async<> Serve(boost::beast::tcp_stream stream) {
    boost::beast::flat_buffer buffer;
    boost::system::error_code error;
    for (bool keep_alive = true; keep_alive && !error;) {
      http::request_parser<http::string_body> parser;
      parser.body_limit(kBodyBytesMax);
      parser.header_limit(kHeaderBytesMax);
      stream.expires_after(kIdleTimeout);
      co_await http::async_read(stream, buffer, parser, redirect_error(use_awaitable, error));
      if (error && error != http::error::body_limit) co_return;
      if (!error && HasLeft(stream.socket())) co_return Log("abandoned", Json::object());

      const Counted counted(&busy);
      HttpReply reply{413, R"({"code":"too_large","message":"the request is larger than 48 KiB"})"};
      keep_alive = !error && parser.keep_alive();
      if (!error) {
        HttpRequest request = Convert(parser.release());
        reply = co_await handler(std::move(request));
      }
      keep_alive = keep_alive && acceptor.is_open();
      auto message = Convert(std::move(reply), keep_alive);
      stream.expires_after(kIdleTimeout);
      co_await http::async_write(stream, message, redirect_error(use_awaitable, error));
    }
  }

  tcp::acceptor acceptor;
  Handler handler;
  int busy = 0;
};

HttpServer::HttpServer(const std::string& host, uint16_t port, Handler handler)
    : state_(new State{.acceptor = tcp::acceptor(EventLoop(), {make_address(host), port}),
                       .handler = std::move(handler)}) {
  Repeat("accept", [state = state_.get()] { return state->Accept(); });
}

HttpServer::~HttpServer() = default;

std::string HttpServer::address() const {
  const tcp::endpoint endpoint = state_->acceptor.local_endpoint();
  return endpoint.address().to_string() + ":" + std::to_string(endpoint.port());
}

void HttpServer::Close() { state_->acceptor.close(); }

int HttpServer::busy() const { return state_->busy; }

Async<HttpReply> Fetch(std::string address, HttpRequest request, Duration timeout) {
  const size_t colon = address.rfind(':');
  const tcp::endpoint endpoint(make_address(address.substr(0, colon)),
                               static_cast<uint16_t>(std::stoi(address.substr(colon + 1))));
  http::request<http::string_body> message(http::string_to_verb(request.method), request.target,
                                           11);
  message.set(http::field::host, address);
  for (const auto& [name, value] : request.headers) message.set(name, value);
  message.body() = std::move(request.body);
  message.prepare_payload();

  boost::beast::tcp_stream stream(EventLoop());
  boost::beast::flat_buffer buffer;
  http::response_parser<http::string_body> parser;
  stream.expires_after(timeout);
  co_await stream.async_connect(endpoint, use_awaitable);
  co_await http::async_write(stream, message, use_awaitable);
  co_await http::async_read(stream, buffer, parser, use_awaitable);
  co_return HttpReply{static_cast<int>(parser.get().result_int()), std::move(parser.get().body())};
}

}  // namespace shop
