// The interface to the system's sockets and name lookups: listen, connect, resolve.
//
// Production uses net/io/system_network.h; the simulator of whole nodes has a TCP and a name server
// of its own. An implementation has no policy: timeouts, the choice among addresses and the memory
// of names are in Dialer and NameCache. A Network belongs to one executor, on which its callbacks
// run, never inside the call that registered them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/once_callback.h"
#include "base/result.h"
#include "net/byte_stream.h"
#include "net/io/tcp.h"

namespace keel::net {

class Network {
 public:
  // The destructor cancels the operation. The operation's callback may destroy it.
  class Operation {
   public:
    virtual ~Operation() = default;
  };
  struct Listener {
    Address address;  // with the port that the system chose
    std::unique_ptr<Operation> accepting;
  };
  struct ConnectResult {
    Result<std::unique_ptr<ByteStream>> stream;
    bool is_refused = false;  // nothing listens at the address
  };
  // Numeric hosts, at least one.
  using LookupResult = Result<std::vector<std::string>>;

  struct ListenOptions {
    Address address;
    tls::AcceptorOptions tls = {};
    // The system ends a connection whose bytes the other machine does not take for this long
    // (TCP_USER_TIMEOUT). 0 keeps the system's default of about 15 minutes.
    uint64_t user_timeout_us = 0;
  };
  struct ConnectOptions {
    Address address;      // numeric, or a Unix socket; the stream has no TLS
    std::string context;  // the beginning of error messages
    uint64_t user_timeout_us = 0;
  };

  Network() = default;
  Network(const Network&) = delete;
  Network& operator=(const Network&) = delete;
  virtual ~Network() = default;

  [[nodiscard]] virtual Result<Listener> Listen(const ListenOptions& options,
                                                TcpListener::OnAccept on_accept) = 0;
  [[nodiscard]] virtual std::unique_ptr<Operation> Connect(const ConnectOptions& options,
                                                           OnceCallback<ConnectResult> done) = 0;
  // A lookup cannot be cancelled, and it never waits for another one.
  virtual void LookUp(const std::string& name, OnceCallback<LookupResult> done) = 0;
};

}  // namespace keel::net
