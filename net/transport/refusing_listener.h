// Listens at the address of a server that is not ready, and tells each client why.
//
// To a gRPC client this is a failed attempt to connect, as if nothing listened (net/tls/refusal.h).
// An HTTP/1 client gets the status 503. The listener is created, used and destroyed on one
// executor.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/result.h"
#include "net/io/tcp.h"

namespace keel::net {

class RefusingListener {
 public:
  // Calls `explain` for each client.
  [[nodiscard]] static Result<std::unique_ptr<RefusingListener>> Listen(
      EventLoop* executor, const TcpListener::Options& options,
      std::function<std::string()> explain);
  RefusingListener(const RefusingListener&) = delete;
  RefusingListener& operator=(const RefusingListener&) = delete;
  ~RefusingListener();

  [[nodiscard]] const Address& address() const { return listener_->address(); }

 private:
  class Client;
  explicit RefusingListener(std::function<std::string()> explain);
  void Accept(std::unique_ptr<ByteStream> stream);

  const std::function<std::string()> explain_;
  std::map<uint64_t, std::unique_ptr<Client>> clients_;  // the oldest first
  uint64_t next_number_ = 0;
  std::unique_ptr<TcpListener> listener_;
};

}  // namespace keel::net
