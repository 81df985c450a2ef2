#include "server/peer/dial_session.h"

#include <algorithm>
#include <utility>

#include "base/coding.h"
#include "base/mutant.h"
#include "net/close_reasons.h"

namespace keel::peers {

DialSession::DialSession(const SessionOptions& options, const Hello& hello, Environment environment,
                         uint64_t now_us)
    : options_(options),
      environment_(std::move(environment)),
      reader_(/*message_bytes_max=*/0),
      handshake_deadline_us_(now_us + options.handshake_timeout_us) {
  AppendWireFrame(FrameKind::kHello, EncodeHello(hello), &control_);
}

void DialSession::Receive(std::string_view bytes, uint64_t now_us) {
  if (state_ == State::kClosing) return;
  heard_us_ = now_us;
  if (state_ == State::kHandshake && bytes.starts_with("HTTP/")) {
    return End(FailedPrecondition("the peer uses TLS: its peer URL must begin with https://"));
  }
  reader_.Append(bytes);
  FrameReader::Frame frame;
  while (state_ != State::kClosing) {
    const FrameReader::Outcome outcome = reader_.Next(&frame);
    if (outcome == FrameReader::Outcome::kNeedsMore) return;
    if (outcome == FrameReader::Outcome::kBroken) return End(reader_.reason());
    OnFrame(frame, now_us);
  }
}

void DialSession::OnFrame(const FrameReader::Frame& frame, uint64_t now_us) {
  if (state_ == State::kOpen && frame.kind == FrameKind::kReceipt) return;
  if (state_ == State::kOpen && frame.kind == FrameKind::kPong && frame.body.size() == 8) {
    awaits_pong_ = false;
    const uint64_t sent_us = DecodeFixed64(frame.body.view().data());
    if (sent_us <= now_us && environment_.on_pong) environment_.on_pong(now_us - sent_us);
    return;
  }
  if (state_ != State::kHandshake || frame.kind != FrameKind::kHelloReply) {
    return End(DataLoss("the peer sent an unexpected frame"));
  }
  const std::optional<HelloReply> hello_reply = DecodeHelloReply(frame.body.view());
  if (!hello_reply.has_value())
    return End(DataLoss("the peer's reply to the greeting cannot be decoded"));
  if (environment_.check_reply) {
    if (Status bad = environment_.check_reply(*hello_reply); !bad.ok()) return End(std::move(bad));
  }
  if (hello_reply->refusal == Refusal::kNone) {
    state_ = State::kOpen;
    peer_boot_ = hello_reply->boot;
    Ping(now_us);
    return environment_.on_accepted();
  }
  End(PermissionDenied(hello_reply->reason));
  environment_.on_refused(*hello_reply);
}

void DialSession::Produce(net::OutputQueue* out) {
  out->Append(control_);
  control_.clear();
  while (state_ == State::kOpen && !environment_.queue->empty() &&
         out->size_bytes() < options_.output_bytes_max) {
    const WireFrame frame = environment_.queue->Pop();
    if (KEEL_MUTANT(kOwnBytesProveLife77)) awaits_pong_ = false;
    out->Append(frame.header);
    for (const Payload& piece : frame.body) out->AppendShared(piece, piece.view());
  }
  if (state_ == State::kClosing) has_sent_all_ = out->empty();
}

void DialSession::OnTime(uint64_t now_us) {
  if (state_ == State::kClosing) return;
  if (state_ == State::kHandshake) {
    if (now_us >= handshake_deadline_us_)
      End(DeadlineExceeded("the peer did not answer the greeting in time"));
    return;
  }
  if (now_us < NextWakeUs()) return;
  if (awaits_pong_) return End(DeadlineExceeded("the peer is silent"));
  Ping(now_us);
}

void DialSession::Ping(uint64_t now_us) {
  std::string body;
  AppendFixed64(&body, now_us);
  AppendWireFrame(FrameKind::kPing, body, &control_);
  pinged_us_ = now_us;
  awaits_pong_ = true;
}

uint64_t DialSession::NextWakeUs() const {
  if (state_ == State::kClosing) return kNever;
  if (state_ == State::kHandshake) return handshake_deadline_us_;
  return awaits_pong_ ? std::max(pinged_us_, heard_us_) + options_.ping_timeout_us
                      : pinged_us_ + options_.ping_every_us;
}

void DialSession::StartDrain(uint64_t /*now_us*/) { End(Cancelled("this member is stopping")); }

// Only a connection that drains waits until its output is sent.
net::Session::CloseReason DialSession::close_reason() const {
  if (reason_.ok() || reason_.code() == Code::kCancelled) return {};
  const bool is_silent = reason_.code() == Code::kDeadlineExceeded;
  return {.word = is_silent ? net::close_reasons::kKeepalive : net::close_reasons::kProtocolError};
}

void DialSession::OnTransportClosed(const Status& reason) {
  if (reason_.ok()) reason_ = reason;
  state_ = State::kClosing;
}

void DialSession::End(Status reason) {
  if (state_ == State::kClosing) return;
  state_ = State::kClosing;
  reason_ = std::move(reason);
  environment_.host->WantsFlush();
}

}  // namespace keel::peers
