// The dialing side of a connection between members, without a socket. It sends Hello, waits for the
// HelloReply, and then sends the messages in the queue.
//
// Messages go one way, from the dialer; only hello replies and pongs come back. The dialer pings at
// a fixed interval, however busy the connection is, which measures the round trip. The session ends
// when the peer sends nothing after a ping. That the socket takes bytes proves nothing, because it
// does so while the path is dead. Belongs to a Connection, on its executor; the queue and the
// environment outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "net/session.h"
#include "server/peer/framing.h"
#include "server/peer/handshake.h"
#include "server/peer/link_queue.h"

namespace keel::peers {

struct SessionOptions {
  // From the first byte of the connection to the end of the greeting.
  uint64_t handshake_timeout_us = 2'000'000;
  // The dialer sends a ping this often. It closes the connection if the peer then sends nothing for
  // `ping_timeout_us`.
  uint64_t ping_every_us = 500'000;
  uint64_t ping_timeout_us = 2'000'000;
  // The accepting side closes the connection after this time without a byte.
  uint64_t idle_timeout_us = 4'000'000;
  // A larger message is never sent, and is refused when it arrives.
  size_t message_bytes_max = size_t{24} << 20;
  // Limit on the framed bytes that wait for the socket; further messages stay in the queue.
  size_t output_bytes_max = size_t{256} << 10;
};

class DialSession final : public net::Session {
 public:
  struct Environment {
    net::SessionHost* host = nullptr;
    LinkQueue* queue = nullptr;
    // At most one of on_accepted and on_refused is called, once.
    std::function<void()> on_accepted;
    std::function<void(const HelloReply&)> on_refused;
    std::function<void(uint64_t round_trip_us)> on_pong;
    // An error ends the session, and the reply is not used. May be null.
    std::function<Status(const HelloReply&)> check_reply = {};
  };
  DialSession(const SessionOptions& options, const Hello& hello, Environment environment,
              uint64_t now_us);

  [[nodiscard]] bool is_accepted() const { return state_ == State::kOpen; }
  // The boot of the process that has accepted the greeting.
  [[nodiscard]] raft::BootId peer_boot() const { return peer_boot_; }
  // The reason why the session wants to close, if it does.
  [[nodiscard]] const Status& reason() const { return reason_; }

  // After the end: whether the connection has sent every message that it took from the queue.
  [[nodiscard]] bool has_sent_all() const { return has_sent_all_; }

  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(net::OutputQueue* out) override;
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override { return state_ == State::kClosing; }
  [[nodiscard]] CloseReason close_reason() const override;
  void OnTransportClosed(const Status& reason) override;

 private:
  enum class State : uint8_t { kHandshake, kOpen, kClosing };
  void OnFrame(const FrameReader::Frame& frame, uint64_t now_us);
  void Ping(uint64_t now_us);
  void End(Status reason);

  const SessionOptions& options_;
  const Environment environment_;
  State state_ = State::kHandshake;
  bool has_sent_all_ = false;
  FrameReader reader_;
  const uint64_t handshake_deadline_us_;
  std::string control_;  // hello and pings: before anything that is queued
  uint64_t pinged_us_ = 0;
  bool awaits_pong_ = false;
  uint64_t heard_us_ = 0;  // when the peer last sent bytes
  raft::BootId peer_boot_;
  Status reason_;
};

}  // namespace keel::peers
