#include "server/peer/accept_session.h"

#include <utility>

#include "net/close_reasons.h"
#include "net/tls/acceptor.h"
#include "net/tls/refusal.h"

namespace keel::peers {

AcceptSession::AcceptSession(const SessionOptions& options, Environment environment,
                             uint64_t now_us)
    : options_(options),
      environment_(std::move(environment)),
      reader_(options.message_bytes_max),
      end_by_us_(now_us + options.handshake_timeout_us) {}

void AcceptSession::Receive(std::string_view bytes, uint64_t now_us) {
  if (closing_ || is_client_) return;
  ReadFrames(bytes);
  if (closing_ || !hello_.has_value()) return;
  end_by_us_ = now_us + options_.idle_timeout_us;
  if (out_.empty() && now_us >= replied_us_ + options_.ping_every_us) {
    AppendWireFrame(FrameKind::kReceipt, {}, &out_);
  }
  if (!out_.empty()) replied_us_ = now_us;
}

void AcceptSession::ReadFrames(std::string_view bytes) {
  const bool is_first = !hello_.has_value() && reader_.buffered_bytes() == 0;
  reader_.Append(bytes);
  FrameReader::Frame frame;
  while (!closing_) {
    // Before the greeting, an unknown peer must not make this member buffer a large message.
    if (!hello_.has_value() && reader_.buffered_bytes() > kFrameHeaderBytes + kSmallBodyBytesMax) {
      return Reject(DataLoss("the peer sent more than a greeting before the reply"));
    }
    const FrameReader::Outcome outcome = reader_.Next(&frame);
    if (outcome == FrameReader::Outcome::kNeedsMore) return;
    if (outcome == FrameReader::Outcome::kBroken && is_first && net::tls::IsHandshake(bytes)) {
      return Reject(
          InvalidArgument("the peer uses TLS, but this port has none: its URL for this "
                          "member must begin with http://"));
    }
    if (outcome == FrameReader::Outcome::kBroken && is_first && net::IsHttp(bytes)) {
      return RefuseClient(bytes);
    }
    if (outcome == FrameReader::Outcome::kBroken) return Reject(reader_.reason());
    OnFrame(frame);
  }
}

void AcceptSession::OnFrame(const FrameReader::Frame& frame) {
  if (!hello_.has_value()) return OnFirst(frame);
  if (frame.kind == FrameKind::kPing) {
    AppendWireFrame(FrameKind::kPong, frame.body.view(), &out_);
    return environment_.host->WantsFlush();
  }
  if (frame.kind != FrameKind::kMessage) {
    return Reject(DataLoss("the peer sent an unexpected frame"));
  }
  if (!environment_.on_message(hello_->from, frame.body)) {
    Reject(DataLoss("the peer sent a message that cannot be decoded"));
  }
}

void AcceptSession::OnFirst(const FrameReader::Frame& frame) {
  if (frame.kind == FrameKind::kIdentityRequest) {
    const std::string answer = environment_.describe_self();
    if (!answer.empty()) AppendWireFrame(FrameKind::kAnswer, answer, &out_);
    return End();
  }
  std::optional<Hello> hello;
  if (frame.kind == FrameKind::kHello) hello = DecodeHello(frame.body.view());
  if (!hello.has_value()) return Reject(DataLoss("the peer's first frame is not a valid greeting"));
  const HelloReply hello_reply = environment_.check_hello(*hello);
  AppendWireFrame(FrameKind::kHelloReply, EncodeHelloReply(hello_reply), &out_);
  if (hello_reply.refusal != Refusal::kNone) return End();
  hello_ = std::move(hello);
  environment_.host->WantsFlush();
}

void AcceptSession::Produce(net::OutputQueue* out) {
  out->Append(out_);
  out_.clear();
}

void AcceptSession::OnTime(uint64_t now_us) {
  if (now_us < NextWakeUs()) return;
  has_timed_out_ = true;
  End();
}

// A silent peer will not read the rest of the output.
net::Session::CloseReason AcceptSession::close_reason() const {
  return has_timed_out_ ? CloseReason{.word = net::close_reasons::kKeepalive} : CloseReason{};
}

uint64_t AcceptSession::NextWakeUs() const { return closing_ ? kNever : end_by_us_; }

void AcceptSession::StartDrain(uint64_t /*now_us*/) { End(); }

void AcceptSession::OnTransportClosed(const Status& /*reason*/) { closing_ = true; }

// The connection stays open until the client closes it or the time for a greeting is over, because
// closing a socket with unread input would discard the answer.
void AcceptSession::RefuseClient(std::string_view request) {
  environment_.on_protocol_error(
      InvalidArgument("a client speaks HTTP on the peer port: it must use the client port"));
  out_ = net::EncodeRefusal({.kind = net::Refusal::Kind::kWrongPort,
                             .reason = "this is the peer port, which only members use: connect to "
                                       "the member's client port (2379 by default)"},
                            request);
  is_client_ = true;
  environment_.host->WantsFlush();
}

void AcceptSession::Reject(Status what) {
  environment_.on_protocol_error(what);
  End();
}

void AcceptSession::End() {
  closing_ = true;
  environment_.host->WantsFlush();
}

}  // namespace keel::peers
