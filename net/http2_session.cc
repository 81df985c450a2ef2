#include "net/http2_session.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "net/session.h"

namespace keel::net {

namespace {

Keepalive::Options KeepaliveOf(const Http2Options& options) {
  return {.interval_us = options.keepalive_interval_us, .timeout_us = options.keepalive_timeout_us};
}

std::string EncodeSettings(const Http2Options& options) {
  using http2::Setting;
  std::string payload;
  const auto add = [&payload](Setting setting, uint32_t value) {
    payload += http2::EncodeNumber(static_cast<uint16_t>(setting)).substr(2);
    payload += http2::EncodeNumber(value);
  };
  add(Setting::kInitialWindowSize, options.stream_window_bytes);
  add(Setting::kMaxHeaderListSize, options.header_list_bytes_max);
  add(Setting::kNoPriorities, 1);
  if (options.role == Http2Role::kServer) {
    add(Setting::kMaxConcurrentStreams, options.streams_max);
  } else {
    add(Setting::kEnablePush, 0);
  }
  return payload;
}

}  // namespace

Http2Session::Http2Session(const Http2Options& options, Http2Events* events, uint64_t now_us)
    : options_(options),
      events_(events),
      flood_guard_(options),
      keepalive_(KeepaliveOf(options), now_us),
      decoder_({.kept_bytes_max = options.header_list_bytes_max,
                .decoded_bytes_max = options.DecodedHeaderBytesMax()}),
      now_us_(now_us),
      started_us_(now_us),
      last_stream_us_(now_us) {
  if (is_server()) {
    missing_preface_ = http2::kPreface;
  } else {
    frames_ = http2::kPreface;
  }
  QueueFrame({.type = http2::Type::kSettings}, EncodeSettings(options));
  const int64_t more_bytes = options.connection_window_bytes - http2::kDefaultWindowBytes;
  KEEL_CHECK(more_bytes >= 0) << "a connection's window cannot be smaller than at its start";
  if (more_bytes > 0) {
    QueueFrame({.type = http2::Type::kWindowUpdate}, http2::EncodeNumber(more_bytes));
  }
}

// A ping must be answered even if all calls time out first. Otherwise the next call would be the
// one to find the connection dead, with an unknown outcome.
bool Http2Session::IsKeepaliveOn() const {
  return options_.keepalive_without_streams || !streams_.empty() || keepalive_.awaits_reply();
}

void Http2Session::OnTime(uint64_t now_us) {
  now_us_ = now_us;
  if (!is_working()) return;
  if (!settings_received_ && options_.handshake_timeout_us != 0 &&
      now_us - started_us_ >= options_.handshake_timeout_us) {
    failure_reason_ = close_reasons::kNoSettingsInTime;
    return Fail(Http2Error::kProtocolError, failure_reason_);
  }
  if (IsKeepaliveOn()) {
    switch (keepalive_.OnTime(now_us)) {
      case Keepalive::Action::kNone:
        break;
      case Keepalive::Action::kPing:
        QueueFrame({.type = http2::Type::kPing}, std::string(8, '\0'));
        break;
      case Keepalive::Action::kGiveUp:
        // A GOAWAY would never leave the socket, because the peer does not respond.
        failure_ = "keepalive: the peer did not answer a ping in time";
        failure_reason_ = close_reasons::kKeepalive;
        dead_ = true;
        return;
    }
  }
  if (options_.idle_timeout_us != 0 && streams_.empty() && !draining_ &&
      now_us - last_stream_us_ >= options_.idle_timeout_us) {
    StartDrain(now_us);
  }
  if (draining_ && !goaway_sent_ && now_us >= drain_until_us_) {
    SendLastGoAway(Http2Error::kNoError, {});
  }
}

uint64_t Http2Session::NextWakeUs() const {
  if (!is_working()) return Session::kNever;
  uint64_t wake_us = Session::kNever;
  if (!settings_received_ && options_.handshake_timeout_us != 0) {
    wake_us = started_us_ + options_.handshake_timeout_us;
  }
  if (IsKeepaliveOn()) {
    wake_us = std::min(wake_us, keepalive_.NextWakeUs());
  }
  if (options_.idle_timeout_us != 0 && streams_.empty() && !draining_) {
    wake_us = std::min(wake_us, last_stream_us_ + options_.idle_timeout_us);
  }
  if (draining_ && !goaway_sent_) wake_us = std::min(wake_us, drain_until_us_);
  return wake_us;
}

void Http2Session::AddTo(Footprint* footprint) const {
  streams_.AddTo(footprint);
  footprint->Add(frames_.data());
  footprint->Add(sending_.data());
  decoder_.AddTo(footprint);
  encoder_.AddTo(footprint);
}

bool Http2Session::WantsClose() const {
  return dead_ || ((goaway_sent_ || goaway_received_) && streams_.empty() && frames_.empty());
}

void Http2Session::StartDrain(uint64_t now_us) {
  now_us_ = now_us;
  if (draining_ || !is_working()) return;
  draining_ = true;
  if (!is_server()) return SendLastGoAway(Http2Error::kNoError, {});
  // First announce the shutdown. The client answers the ping after all streams that it opened
  // before it saw the announcement. Then a second GOAWAY names the last one.
  QueueGoAway(Http2Error::kNoError, {}, StreamId(http2::kUint31Max));
  QueueFrame({.type = http2::Type::kPing}, kDrainPing);
  drain_until_us_ = now_us + options_.drain_grace_us;
}

// The ping's payload is the current time. If a peer tries to guess it, FloodGuard counts the
// replies as a flood and the connection closes.
bool Http2Session::Challenge() {
  if (!challenge_.empty()) return false;
  challenge_ = http2::EncodeNumber(now_us_ >> 32) + http2::EncodeNumber(now_us_);
  QueueFrame({.type = http2::Type::kPing}, challenge_);
  return true;
}

bool Http2Session::TakesRequests() const {
  return !is_server() && is_working() && !draining_ && !goaway_received_ &&
         next_request_ <= http2::kUint31Max;
}

size_t Http2Session::overhead_bytes() const {
  constexpr size_t kStreamBytes = 1024;
  return streams_.size() * kStreamBytes + frames_.size() + partial_frame_.size() +
         (open_block_.has_value() ? open_block_->bytes.size() : 0);
}

bool Http2Session::HasQueued(StreamId stream) const {
  const Stream* state = Find(stream);
  return state != nullptr && state->queued_bytes > 0;
}

void Http2Session::Close(StreamId stream, uint32_t error_code) {
  const std::unique_ptr<Stream> state = streams_.Remove(stream);
  if (state == nullptr) return;
  if (!is_server() && !state->headers_sent) --unopened_count_;
  DropQueue(state.get());
  held_bytes_ -= state->held_bytes;
  last_stream_us_ = now_us_;
  CreditConnection();
  if (state->announced) events_->OnClosed(stream, error_code);
}

void Http2Session::CloseForAbuse(const char* offence) {
  if (offence == nullptr || !is_working()) return;
  failure_reason_ = offence;
  Fail(Http2Error::kEnhanceYourCalm, offence);
}

void Http2Session::GiveUp(std::string_view reason) {
  if (failure_.empty()) {
    failure_ = std::string(reason);
    failure_reason_ = close_reasons::kFrameFlood;
  }
  dead_ = true;
}

void Http2Session::Fail(Http2Error error, std::string_view reason) {
  if (!is_working()) return;
  SendLastGoAway(error, reason);
  failure_ = std::string(reason);
}

void Http2Session::SendLastGoAway(Http2Error error, std::string_view reason) {
  // A later GOAWAY must not name a higher stream.
  if (!goaway_sent_ && is_server()) last_accepted_stream_ = newest_stream_;
  goaway_sent_ = true;
  QueueGoAway(error, reason, last_accepted_stream_);
}

}  // namespace keel::net
