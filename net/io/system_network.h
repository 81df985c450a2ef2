// The Network of the real machine, on an EventLoop.
//
// Each lookup has a thread of its own, because getaddrinfo blocks and cannot be cancelled. Nobody
// waits for these threads: one that outlives the loop drops its answer. Asio's async_resolve would
// run all lookups of a loop on one thread, and the loop's destructor would wait for it.
#pragma once

#include <memory>
#include <string>

#include "net/io/event_loop.h"
#include "net/io/network.h"

namespace keel::net {

class SystemNetwork final : public Network {
 public:
  // `loop` must outlive the network.
  explicit SystemNetwork(EventLoop* loop);
  ~SystemNetwork() override;

  // Returns the network that every loop has.
  [[nodiscard]] static Network* Of(EventLoop* loop);

  [[nodiscard]] Result<Listener> Listen(const ListenOptions& options,
                                        TcpListener::OnAccept on_accept) override;
  [[nodiscard]] std::unique_ptr<Operation> Connect(const ConnectOptions& options,
                                                   OnceCallback<ConnectResult> done) override;
  void LookUp(const std::string& name, OnceCallback<LookupResult> done) override;

 private:
  struct Mailbox;
  struct Lookup;

  EventLoop* const loop_;
  const std::shared_ptr<Mailbox> mailbox_;  // shared with the threads of the lookups
};

}  // namespace keel::net
