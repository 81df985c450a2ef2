#include "jepsen/network/ping.h"

#include <boost/asio/buffer.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "net/io/asio_socket.h"

namespace keel::jepsen {
namespace {

constexpr std::chrono::milliseconds kConnectTimeout(200);

}  // namespace

struct PingSocket::Io {
  boost::asio::io_context context;
  net::AsioSocket socket{context.get_executor()};
};

PingSocket::PingSocket(const std::string& host) : host_(host), io_(std::make_unique<Io>()) {
  auto local = net::ToEndpoint({.host = host.starts_with("127.") ? host : "0.0.0.0"});
  if (!local.ok()) return;
  net::AsioError error = net::OpenSocket(local->protocol(), &io_->socket);
  if (!error) io_->socket.bind(*local, error);
  if (!error) *local = io_->socket.local_endpoint(error);
  if (!error) port_ = net::ToAddress(*local).port;
}

PingSocket::~PingSocket() = default;

std::optional<std::chrono::microseconds> PingSocket::Measure(uint16_t port, const Load& load) {
  const auto server = net::ToEndpoint({.host = host_, .port = port});
  if (!server.ok() || port_ == 0) return std::nullopt;
  const std::string sent(load.bytes, 'p');
  std::string echo(load.bytes, '\0');
  std::optional<std::chrono::microseconds> round_trip;
  const auto began = std::chrono::steady_clock::now();
  const auto on_echo = [&](const net::AsioError& error, size_t /*bytes*/) {
    const auto elapsed = std::chrono::steady_clock::now() - began;
    if (!error) round_trip = std::chrono::duration_cast<std::chrono::microseconds>(elapsed);
  };
  io_->socket.async_connect(*server, [&](const net::AsioError& error) {
    if (error) return;
    // If the write fails, so does the read.
    boost::asio::async_write(io_->socket, boost::asio::buffer(sent), [](net::AsioError, size_t) {});
    boost::asio::async_read(io_->socket, boost::asio::buffer(echo), on_echo);
  });
  io_->context.run_until(load.deadline);
  return round_trip;
}

bool AcceptsConnections(const std::string& host, uint16_t port) {
  const auto server = net::ToEndpoint({.host = host, .port = port});
  boost::asio::io_context context;
  net::AsioSocket socket(context.get_executor());
  if (!server.ok() || net::OpenSocket(server->protocol(), &socket)) return false;
  bool is_open = false;
  socket.async_connect(*server, [&](const net::AsioError& error) { is_open = !error; });
  context.run_for(kConnectTimeout);
  context.poll();  // on a busy machine, the time may be over before Asio has looked at the socket
  return is_open;
}

}  // namespace keel::jepsen
