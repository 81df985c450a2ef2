// The accepting side of a connection between members, without a socket. It reads the greeting,
// accepts or refuses the peer, and then receives its messages.
//
// A ping may wait for long behind messages on a slow path. So while bytes arrive and no ping does,
// the session sends receipts, which show the dialer that the connection works.
//
// Instead of a greeting, the first frame may ask for this member's identity; then the session
// answers and ends. A refused peer gets the reason before the connection closes. on_message is
// called only after an accepted greeting. The session belongs to a Connection and runs on its
// executor; the callbacks run inside Receive().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "base/payload.h"
#include "net/session.h"
#include "server/peer/dial_session.h"
#include "server/peer/framing.h"
#include "server/peer/handshake.h"

namespace keel::peers {

class AcceptSession final : public net::Session {
 public:
  struct Environment {
    net::SessionHost* host = nullptr;
    std::function<HelloReply(const Hello&)> check_hello;
    // Gets the body of a message frame. Returns false if it is invalid, which ends the connection.
    std::function<bool(NodeId from, const Payload& body)> on_message;
    // Returns this member's encoded MemberDescription. If it is empty, because the member does not
    // know its identity yet, the connection just ends.
    std::function<std::string()> describe_self;
    // Called when the connection ends because the peer has violated the protocol, not when it was
    // lost.
    std::function<void(const Status&)> on_protocol_error;
  };
  AcceptSession(const SessionOptions& options, Environment environment, uint64_t now_us);

  // The greeting of the accepted peer.
  [[nodiscard]] const std::optional<Hello>& hello() const { return hello_; }
  // True if the session has ended because the peer sent nothing for too long.
  [[nodiscard]] bool has_timed_out() const { return has_timed_out_; }

  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(net::OutputQueue* out) override;
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override { return closing_; }
  [[nodiscard]] CloseReason close_reason() const override;
  void OnTransportClosed(const Status& reason) override;

 private:
  void OnFrame(const FrameReader::Frame& frame);
  void OnFirst(const FrameReader::Frame& frame);
  void ReadFrames(std::string_view bytes);
  void RefuseClient(std::string_view request);
  void Reject(Status what);
  void End();

  const SessionOptions& options_;
  const Environment environment_;
  FrameReader reader_;
  std::optional<Hello> hello_;
  std::string out_;
  uint64_t end_by_us_;
  uint64_t replied_us_ = 0;  // when the session last had something to send
  bool closing_ = false;
  bool is_client_ = false;  // a client has come to the wrong port, and was told so
  bool has_timed_out_ = false;
};

}  // namespace keel::peers
