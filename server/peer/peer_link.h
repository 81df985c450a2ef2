// One lane to one peer: connects, greets, sends messages, and reconnects after a failure.
//
// If a connection has lasted for some time, the link reconnects at once when it breaks; if the
// peer's process has died, the refused connection shows it. After that it waits with exponential
// backoff and jitter, so that a peer that resets every connection costs little. Without a
// connection, messages are lost, and the owner is informed. Callbacks run on the executor, never
// inside Send(). The class belongs to the transport and runs on its executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "base/prng.h"
#include "net/connection.h"
#include "net/lifetime_token.h"
#include "net/tcp.h"
#include "server/peer/dial_session.h"
#include "server/peer/send_queue.h"

namespace keel::peers {

struct LinkOptions {
  SessionOptions session;
  uint64_t connect_timeout_us = 2'000'000;
  // Short, because a dying process may accept one more connection before it refuses them.
  uint64_t backoff_min_us = 2'000;
  uint64_t backoff_max_us = 1'000'000;
  // Shortest delay after the peer has refused this member.
  uint64_t refused_backoff_min_us = 500'000;
  // A connection that lasted this long is replaced at once.
  uint64_t stable_us = 1'000'000;
  // If the queue reaches this size, new messages are lost, and the node is informed.
  size_t urgent_queue_bytes_max = size_t{1} << 20;
  size_t bulk_queue_bytes_max = size_t{64} << 20;
};

class PeerLink {
 public:
  struct Environment {
    net::EventLoop* executor = nullptr;
    net::tls::Client* tls = nullptr;  // for addresses with TLS
    std::span<char> receive_buffer;
    const LinkOptions* options = nullptr;
    std::function<Hello()> hello;
    std::function<void()> on_open;
    // Called when messages are lost, or the connection on which they were sent.
    std::function<void(const Status& why)> on_lost;
    // Called when all addresses of the peer refuse connections. It is not called again until the
    // link has been open.
    std::function<void()> on_unreachable;
    // Called when an attempt fails for another reason, which an operator may have to solve.
    std::function<void(const Status& why)> on_cannot_connect;
    std::function<void(const HelloReply&)> on_rejected;
    std::function<void(uint64_t round_trip_us)> on_pong;
  };
  PeerLink(node::Lane lane, uint64_t seed, Environment environment);
  ~PeerLink();
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  // Sets the peer's addresses. A running attempt is restarted; an open connection stays, unless the
  // new addresses differ in the use of TLS.
  void SetAddresses(std::vector<net::Address> addresses);
  // Tells the link that the peer is alive, so it reconnects now instead of after the delay.
  void RetryNow();
  void Send(WireFrame frame);

  // True if there is a connection or an attempt is running. Otherwise messages are lost.
  [[nodiscard]] bool CanSend() const { return dialing_ || connection_ != nullptr; }
  [[nodiscard]] bool IsOpen() const { return open_; }
  [[nodiscard]] bool HasTls() const { return open_ && has_tls_; }
  [[nodiscard]] size_t queued_bytes() const { return queue_.size_bytes(); }

 private:
  void Dial();
  void OnConnect(Result<std::unique_ptr<net::ByteStream>> stream);
  void OnAccepted();
  void OnClosed(const Status& reason);
  // Drops the queued messages and schedules the next attempt.
  void Fail(const Status& why, bool had_messages);
  void DialLater(uint64_t delay_us);
  [[nodiscard]] uint64_t BackoffUs();
  [[nodiscard]] uint64_t NowUs() const { return environment_.executor->clock().MonotonicUs(); }

  const Environment environment_;
  const LinkOptions& options_;
  Prng prng_;
  SendQueue queue_;
  std::vector<net::Address> addresses_;
  size_t next_address_ = 0;

  std::unique_ptr<net::TcpConnector> connector_;
  std::unique_ptr<net::Connection> connection_;
  TimerId timer_;         // starts the next attempt, or ends the running one at its timeout
  bool dialing_ = false;  // an attempt is running or starts at once
  bool open_ = false;
  bool is_replaced_ = false;  // the connection drains, and the next one differs in TLS
  bool has_tls_ = false;      // whether the connection or the running attempt uses TLS
  bool is_rejected_ = false;
  bool unreachable_reported_ = false;
  size_t refused_in_a_row_ = 0;
  uint32_t failures_ = 0;
  uint32_t short_lived_ = 0;  // consecutive connections that opened and soon broke
  uint64_t opened_us_ = 0;
  net::LifetimeToken alive_;
};

}  // namespace keel::peers
