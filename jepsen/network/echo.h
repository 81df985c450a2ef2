// A TCP server that sends back all bytes that it receives. It may listen in several network
// namespaces.
//
// The server runs on its own thread, which the destructor stops. One other thread at a time may
// call Listen.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/result.h"
#include "jepsen/network/loop_thread.h"
#include "net/io/tcp.h"

namespace keel::jepsen {

class EchoServer {
 public:
  EchoServer();
  ~EchoServer();

  // Listens in the network namespace of the calling thread. Returns the address with the port that
  // the system chose.
  Result<net::Address> Listen(const net::Address& address);

 private:
  struct Connection;
  void Accept(std::unique_ptr<net::ByteStream> stream);

  LoopThread thread_;
  std::vector<std::unique_ptr<net::TcpListener>> listeners_;
  // Only the thread of the server uses the members below.
  uint64_t last_connection_ = 0;
  std::map<uint64_t, std::unique_ptr<Connection>> connections_;
};

}  // namespace keel::jepsen
