#include "net/tls/acceptor.h"

#include <array>
#include <string>
#include <utility>

#include "net/tls/handshake.h"
#include "net/tls/refusal.h"

namespace keel::net::tls {

namespace {

using Kind = ByteStream::Outcome::Kind;

constexpr Refusal kPlainTextRefusal = {.kind = Refusal::Kind::kNeedsTls,
                                       .reason = "this port speaks TLS: use https://"};

}  // namespace

bool IsHandshake(std::string_view first_bytes) {
  constexpr std::string_view kRecord =
      "\x16\x03";  // the type of a handshake, and the major version
  if (first_bytes.substr(0, 2) != kRecord.substr(0, first_bytes.size())) return false;
  // A frame of the peer protocol may begin with the same two bytes, but its third byte is then 0.
  return !first_bytes.empty() && (first_bytes.size() < 3 || first_bytes[2] != 0);
}

class Acceptor::Pending final : private StreamOwner {
 public:
  Pending(Acceptor* acceptor, uint64_t number, std::unique_ptr<ByteStream> stream,
          std::shared_ptr<const void> ticket)
      : acceptor_(acceptor),
        ticket_(std::move(ticket)),
        number_(number),
        give_up_us_(acceptor->clock_->MonotonicUs() + acceptor->options_.timeout_us),
        peer_(stream->peer()),
        stream_(std::move(stream)) {
    stream_->SetOwner(this);
    stream_->WaitReadable();
    ++*acceptor_->handshakes_;
  }
  ~Pending() override { --*acceptor_->handshakes_; }

  [[nodiscard]] uint64_t give_up_us() const { return give_up_us_; }
  void GiveUp(const Status& why) {
    if (!has_failed_) acceptor_->Fail(peer_, why);
  }

 private:
  void OnReadable() override { has_failed_ ? Linger() : Choose(); }
  void OnWritable() override {}

  void Choose() {
    std::array<char, 3> first;
    const ByteStream::Outcome outcome = stream_->Peek(first);
    if (outcome.kind == Kind::kWouldBlock) return stream_->WaitReadable();
    if (outcome.kind == Kind::kClosed) return acceptor_->Drop(number_);
    if (IsHandshake({first.data(), outcome.bytes})) return StartTls();
    if (!acceptor_->options_.allows_plain_text) return RefusePlainText();
    stream_->SetOwner(nullptr);
    acceptor_->Finish(number_, std::move(stream_));
  }

  void StartTls() {
    handshake_ = std::make_unique<Handshake>(
        acceptor_->executor_,
        std::make_unique<Stream>(acceptor_->executor_, std::move(stream_),
                                 acceptor_->options_.contexts->Current()),
        [this](const Status& status, std::unique_ptr<Stream> stream) {
          OnHandshake(status, std::move(stream));
        });
  }

  void OnHandshake(const Status& status, std::unique_ptr<Stream> stream) {
    if (status.ok()) return acceptor_->Finish(number_, std::move(stream));
    acceptor_->Fail(peer_, status);
    stream_ = stream->TakeInner();
    handshake_.reset();
    stream_->SetOwner(this);
    has_failed_ = true;
    Linger();
  }

  void RefusePlainText() {
    std::array<char, 4096> request;
    const ByteStream::Outcome outcome = stream_->Read(request);
    const std::string answer = EncodeRefusal(kPlainTextRefusal, {request.data(), outcome.bytes});
    const std::string_view whole = answer;
    (void)stream_->Write({&whole, 1});
    acceptor_->Fail(peer_, InvalidArgument("the client speaks plain text on a TLS port: "
                                           "it must use https://"));
    has_failed_ = true;
    Linger();
  }

  // Closing a socket with unread input would discard the last message to the peer. One read per
  // event, so that a peer that sends without end does not occupy the thread.
  void Linger() {
    std::array<char, 16384> ignored;
    if (stream_->Read(ignored).kind == Kind::kClosed) return acceptor_->Drop(number_);
    stream_->WaitReadable();
  }

  Acceptor* const acceptor_;
  const std::shared_ptr<const void> ticket_;
  const uint64_t number_;
  const uint64_t give_up_us_;
  const std::string peer_;
  std::unique_ptr<ByteStream> stream_;  // null while a handshake owns the stream
  std::unique_ptr<Handshake> handshake_;
  bool has_failed_ = false;
};

Acceptor::Acceptor(Executor* executor, const Clock* clock, AcceptorOptions options,
                   OnAccept on_accept)
    : executor_(executor),
      clock_(clock),
      options_(std::move(options)),
      on_accept_(std::move(on_accept)) {}

Acceptor::~Acceptor() { executor_->Cancel(timer_); }

void Acceptor::Accept(std::unique_ptr<ByteStream> stream, std::shared_ptr<const void> ticket) {
  if (*handshakes_ >= options_.handshakes_max && !pending_.empty()) {
    pending_.begin()->second->GiveUp(
        ResourceExhausted("too many clients have not finished their TLS handshake"));
    pending_.erase(pending_.begin());
  }
  const uint64_t number = next_number_++;
  pending_.emplace(number,
                   std::make_unique<Pending>(this, number, std::move(stream), std::move(ticket)));
  Arm();
}

void Acceptor::Finish(uint64_t number, std::unique_ptr<ByteStream> stream) {
  Drop(number);
  on_accept_(std::move(stream));
}

void Acceptor::Fail(std::string_view peer, const Status& why) {
  if (options_.on_failed) options_.on_failed(peer, why);
}

void Acceptor::Drop(uint64_t number) { pending_.erase(number); }

void Acceptor::Arm() {
  if (!timer_.IsNone() || pending_.empty()) return;
  const uint64_t now_us = clock_->MonotonicUs();
  const uint64_t wake_us = pending_.begin()->second->give_up_us();
  timer_ = executor_->PostAfter(wake_us > now_us ? wake_us - now_us : 0, [this] { OnTimer(); });
}

void Acceptor::OnTimer() {
  timer_ = {};
  while (!pending_.empty() && pending_.begin()->second->give_up_us() <= clock_->MonotonicUs()) {
    pending_.begin()->second->GiveUp(
        Cancelled("the client did not finish its TLS handshake in time"));
    pending_.erase(pending_.begin());
  }
  Arm();
}

}  // namespace keel::net::tls
