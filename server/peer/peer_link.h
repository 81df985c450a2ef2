// One link to one peer: connects, greets, sends messages, and reconnects after a failure.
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
#include "net/io/dialer.h"
#include "net/lifetime_token.h"
#include "net/transport/connection.h"
#include "server/peer/dial_session.h"
#include "server/peer/link_queue.h"

namespace keel::peers {

// The default times are those for an election timeout of one second.
struct LinkOptions {
  [[nodiscard]] static LinkOptions ForElectionTimeout(uint64_t election_timeout_ms);

  SessionOptions session;
  // For one address; a lookup has the same time again.
  uint64_t connect_timeout_us = 2'000'000;
  // Short, because a dying process may accept one more connection before it refuses them.
  uint64_t backoff_min_us = 2'000;
  uint64_t backoff_max_us = 1'000'000;
  // The longest delay for the first attempts to reach a peer that still reaches this member. A
  // leader must hear from its followers again before its election timeout ends.
  uint64_t backoff_alive_max_us = 100'000;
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
    net::Dialer::Environment dialing;
    const Clock* clock = nullptr;
    std::span<char> receive_buffer;
    const LinkOptions* options = nullptr;
    std::function<Hello()> hello;
    std::function<Status(const HelloReply&, const net::tls::PeerCertificate*)> check_reply;
    // Returns whether the peer has a connection to this member.
    std::function<bool()> is_peer_connected;
    std::function<void()> on_open;
    // Called when an open connection is closed because the peer is silent.
    std::function<void()> on_timeout;
    // Called when messages are lost, or the connection on which they were sent.
    std::function<void(const Status& why)> on_lost;
    // Called when an attempt ends because the peer's port refuses connections.
    std::function<void()> on_port_closed;
    // Called when an attempt fails for another reason, which an operator may have to solve.
    std::function<void(const Status& why)> on_cannot_connect;
    std::function<void(const HelloReply&)> on_rejected;
    std::function<void(uint64_t round_trip_us)> on_pong;
  };
  PeerLink(node::Traffic traffic, uint64_t seed, Environment environment);
  ~PeerLink();
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  // Sets the peer's addresses. A running attempt is restarted; an open connection stays, unless the
  // new addresses differ in the use of TLS.
  void SetAddresses(std::vector<net::Address> addresses);
  // Tells the link that this process of the peer has connected to this member. The link then does
  // not wait for its next attempt, and gives up a connection to an older process.
  void OnPeerGreeted(raft::BootId boot);
  void Send(WireFrame frame);

  // True if there is a connection or an attempt is running. Otherwise messages are lost.
  [[nodiscard]] bool CanSend() const { return dialing_ || connection_ != nullptr; }
  [[nodiscard]] bool IsOpen() const { return open_; }
  // True if the last attempt has found the peer's port closed.
  [[nodiscard]] bool IsPortClosed() const { return is_port_closed_; }
  [[nodiscard]] bool HasTls() const { return open_ && has_tls_; }
  [[nodiscard]] size_t queued_bytes() const { return queue_.size_bytes(); }

 private:
  void Dial();
  void OnConnect(net::Dialer::Outcome outcome);
  void OnAccepted();
  void OnClosed(const Status& reason);
  // Drops the queued messages and schedules the next attempt.
  void Fail(const Status& why, bool had_messages);
  void DialLater(uint64_t delay_us);
  [[nodiscard]] uint64_t BackoffUs();
  [[nodiscard]] uint64_t NowUs() const { return environment_.clock->MonotonicUs(); }
  [[nodiscard]] const DialSession& session() const {
    return *static_cast<const DialSession*>(connection_->session());
  }

  const Environment environment_;
  Executor* const executor_;
  const LinkOptions& options_;
  Prng prng_;
  LinkQueue queue_;
  std::vector<net::Address> addresses_;
  size_t rotation_ = 0;       // counts the connections that did not open the link
  raft::BootId newest_boot_;  // of the peer's greetings

  std::unique_ptr<net::Dialer> dialer_;
  std::unique_ptr<net::Connection> connection_;
  TimerId timer_;         // starts the next attempt
  bool dialing_ = false;  // an attempt is running or starts at once
  bool open_ = false;
  bool is_replaced_ = false;  // the connection drains, and the next one differs in TLS
  bool has_tls_ = false;      // whether the connection uses TLS
  bool is_rejected_ = false;
  bool is_port_closed_ = false;
  uint32_t failures_ = 0;
  uint32_t short_lived_ = 0;  // consecutive connections that opened and soon broke
  uint64_t dialed_us_ = 0;
  uint64_t opened_us_ = 0;
  net::LifetimeToken alive_;
};

}  // namespace keel::peers
