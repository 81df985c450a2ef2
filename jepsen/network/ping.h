// Measures the round-trip time of bytes over a TCP socket. The local port is known before the
// socket connects, so that a proxy can recognise the ping.
//
// The socket belongs to the network namespace of the thread that creates it. One thread at a time
// may use it.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace keel::jepsen {

class PingSocket {
 public:
  // `host` is the IPv4 address to which the socket will connect.
  explicit PingSocket(const std::string& host = "127.0.0.1");
  ~PingSocket();

  [[nodiscard]] uint16_t port() const { return port_; }  // 0 if the socket could not be created

  struct Load {
    size_t bytes = 1;
    std::chrono::steady_clock::time_point deadline;
  };
  // Connects to a port of the host, sends the bytes and waits for their echo. Returns how long that
  // took, or nothing if an error or the deadline came first. Call it only once.
  [[nodiscard]] std::optional<std::chrono::microseconds> Measure(uint16_t port, const Load& load);

 private:
  struct Io;

  const std::string host_;
  const std::unique_ptr<Io> io_;
  uint16_t port_ = 0;
};

// Returns whether a server accepts connections at this address.
[[nodiscard]] bool AcceptsConnections(const std::string& host, uint16_t port);

}  // namespace keel::jepsen
