#include "server/peer/identity_probe.h"

#include <utility>

namespace keel::peers {

void IdentityProbeSession::Receive(std::string_view bytes, uint64_t /*now_us*/) {
  if (closing_) return;
  reader_.Append(bytes);
  FrameReader::Frame frame;
  const FrameReader::Outcome outcome = reader_.Next(&frame);
  if (outcome == FrameReader::Outcome::kNeedsMore) return;
  if (outcome == FrameReader::Outcome::kBroken) return End(reader_.reason());
  std::optional<node::MemberDescription> answer;
  if (frame.kind == FrameKind::kAnswer) answer = node::DecodeMemberDescription(frame.body.view());
  if (!answer.has_value())
    return End(DataLoss("the member's description of itself cannot be decoded"));
  End(*std::move(answer));
}

void IdentityProbeSession::OnTransportClosed(const Status& reason) { End(reason); }

void IdentityProbeSession::End(Result<node::MemberDescription> answer) {
  closing_ = true;
  host_->WantsFlush();
  if (done_) std::exchange(done_, nullptr)(std::move(answer));
}

IdentityProbe::IdentityProbe(Options options)
    : options_(std::move(options)), executor_(options_.dialing.executor) {
  timer_ = executor_->PostAfter(options_.timeout_us, alive_.Guard([this] {
    timer_ = {};
    const bool is_resolving = dialer_ != nullptr && dialer_->is_resolving();
    End(DeadlineExceeded(is_resolving ? "the member's name does not resolve in time: check DNS"
                                      : "the member did not answer in time"));
  }));
  executor_->Post(alive_.Guard([this] { Dial(); }));
}

IdentityProbe::~IdentityProbe() {
  ended_ = true;
  executor_->Cancel(timer_);
  dialer_.reset();
  connection_.reset();
}

void IdentityProbe::Dial() {
  if (ended_) return;
  if (attempts_ == options_.addresses.size()) return End(last_failure_);
  dialer_ = std::make_unique<net::Dialer>(
      options_.dialing,
      net::Dialer::Options{.addresses = options_.addresses, .rotation = attempts_++},
      [this](net::Dialer::Outcome outcome) { OnConnect(std::move(outcome.stream)); });
}

void IdentityProbe::OnConnect(Result<std::unique_ptr<net::ByteStream>> stream) {
  if (!stream.ok()) return OnAnswer(stream.status());
  connection_ = std::make_unique<net::Connection>(
      std::move(*stream),
      net::Connection::Environment{.executor = executor_,
                                   .clock = options_.clock,
                                   .receive_buffer = options_.receive_buffer,
                                   .on_closed = [](const Status&) {}},
      [this](net::SessionHost* host, std::string_view) {
        return std::make_unique<IdentityProbeSession>(
            host, [this](Result<node::MemberDescription> answer) { OnAnswer(std::move(answer)); });
      });
}

// The session that calls this is still running, so it is destroyed in a later task.
void IdentityProbe::OnAnswer(Result<node::MemberDescription> answer) {
  if (ended_) return;
  executor_->Post(alive_.Guard([this, answer = std::move(answer)]() mutable {
    dialer_.reset();
    connection_.reset();
    last_failure_ = answer.status();
    answer.ok() ? End(std::move(answer)) : Dial();
  }));
}

void IdentityProbe::End(Result<node::MemberDescription> answer) {
  if (std::exchange(ended_, true)) return;
  executor_->Cancel(std::exchange(timer_, {}));
  options_.done(std::move(answer));
}

void IdentityProbes::Start(IdentityProbe::Options options,
                           OnceCallback<Result<node::MemberDescription>> done) {
  const uint64_t number = next_number_++;
  options.done = [this, number,
                  executor = options.dialing.executor](Result<node::MemberDescription> answer) {
    executor->Post(alive_.Guard([this, number, answer = std::move(answer)]() mutable {
      auto ended = running_.extract(number);
      if (!ended.empty()) std::move(ended.mapped().done)(std::move(answer));
    }));
  };
  running_.emplace(number,
                   Running{std::make_unique<IdentityProbe>(std::move(options)), std::move(done)});
}

}  // namespace keel::peers
