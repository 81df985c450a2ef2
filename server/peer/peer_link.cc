#include "server/peer/peer_link.h"

#include <algorithm>
#include <utility>

namespace keel::peers {

PeerLink::PeerLink(node::Lane lane, uint64_t seed, Environment environment)
    : environment_(std::move(environment)),
      options_(*environment_.options),
      prng_(seed),
      queue_(lane == node::Lane::kUrgent ? options_.urgent_queue_bytes_max
                                         : options_.bulk_queue_bytes_max) {}

PeerLink::~PeerLink() {
  environment_.executor->Cancel(timer_);
  connector_.reset();
  connection_.reset();
}

void PeerLink::SetAddresses(std::vector<net::Address> addresses) {
  if (addresses == addresses_) return;
  const bool has_tls_as_before =
      !addresses.empty() && !addresses_.empty() && addresses.front().tls == addresses_.front().tls;
  addresses_ = std::move(addresses);
  next_address_ = 0;
  refused_in_a_row_ = 0;
  if (connection_ != nullptr) {
    if (has_tls_as_before) return;
    // Nothing is lost: the old connection sends what it has begun, and the new one the rest.
    is_replaced_ = true;
    connection_->StartDrain();
    return;
  }
  connector_.reset();
  DialLater(0);
}

void PeerLink::RetryNow() {
  if (!dialing_ && connection_ == nullptr) DialLater(0);
}

void PeerLink::Send(WireFrame frame) {
  const bool can_send = CanSend();
  if (!can_send || !queue_.Push(std::move(frame))) {
    return environment_.on_lost(can_send ? ResourceExhausted("the queue to the peer is full")
                                         : Unavailable("there is no connection to the peer"));
  }
  if (connection_ != nullptr) connection_->WantsFlush();
}

// If the next attempt starts at once, messages that are sent meanwhile wait for it.
void PeerLink::DialLater(uint64_t delay_us) {
  dialing_ = delay_us == 0;
  environment_.executor->Cancel(timer_);
  timer_ = environment_.executor->PostAfter(delay_us, alive_.Guard([this] { Dial(); }));
}

void PeerLink::Dial() {
  timer_ = {};
  dialing_ = !addresses_.empty();
  if (!dialing_) return;
  is_rejected_ = false;
  const net::Address& address = addresses_[next_address_++ % addresses_.size()];
  has_tls_ = address.tls != net::Address::Tls::kOff;
  connector_ = std::make_unique<net::TcpConnector>(
      environment_.executor, address,
      [this](Result<std::unique_ptr<net::ByteStream>> stream) { OnConnect(std::move(stream)); },
      environment_.tls);
  timer_ = environment_.executor->PostAfter(options_.connect_timeout_us, alive_.Guard([this] {
    timer_ = {};
    connector_.reset();
    refused_in_a_row_ = 0;
    Fail(DeadlineExceeded("the connection attempt timed out"), !queue_.empty());
  }));
}

void PeerLink::OnConnect(Result<std::unique_ptr<net::ByteStream>> stream) {
  environment_.executor->Cancel(std::exchange(timer_, {}));
  const bool is_refusal = connector_->refused();
  // The connector is still running its callback, so destroy it in a later task.
  environment_.executor->Post([connector = std::shared_ptr(std::move(connector_))] {});
  if (!stream.ok()) {
    refused_in_a_row_ = is_refusal ? refused_in_a_row_ + 1 : 0;
    const bool all_refused = refused_in_a_row_ >= addresses_.size();
    if (all_refused) short_lived_ = 0;  // the next connection is to a new process
    if (all_refused && !std::exchange(unreachable_reported_, true)) environment_.on_unreachable();
    if (!is_refusal) environment_.on_cannot_connect(stream.status());
    return Fail(stream.status(), !queue_.empty());
  }
  refused_in_a_row_ = 0;
  const auto make_session = [this](net::SessionHost* host, std::string_view) {
    return std::make_unique<DialSession>(
        options_.session, environment_.hello(),
        DialSession::Environment{.host = host,
                                 .queue = &queue_,
                                 .on_accepted = [this] { OnAccepted(); },
                                 .on_refused =
                                     [this](const HelloReply& hello_reply) {
                                       is_rejected_ = true;
                                       environment_.on_rejected(hello_reply);
                                     },
                                 .on_pong = environment_.on_pong},
        NowUs());
  };
  dialing_ = false;
  connection_ = std::make_unique<net::Connection>(
      std::move(*stream),
      net::Connection::Environment{.executor = environment_.executor,
                                   .clock = &environment_.executor->clock(),
                                   .receive_buffer = environment_.receive_buffer,
                                   .on_closed = [this](const Status& reason) { OnClosed(reason); }},
      make_session);
}

void PeerLink::OnAccepted() {
  open_ = true;
  unreachable_reported_ = false;
  opened_us_ = NowUs();
  environment_.on_open();
}

void PeerLink::OnClosed(const Status& reason) {
  const auto* const session = static_cast<DialSession*>(connection_->session());
  const Status& session_reason = session->reason();
  const Status why = session_reason.ok() ? reason : session_reason;
  const bool has_sent_all = session->has_sent_all();
  // The connection is still running its callback, so destroy it in a later task.
  environment_.executor->Post([connection = std::shared_ptr(std::move(connection_))] {});
  const bool was_open = std::exchange(open_, false);
  if (std::exchange(is_replaced_, false) && (has_sent_all || !was_open)) return DialLater(0);
  if (!was_open && !is_rejected_) environment_.on_cannot_connect(why);
  if (was_open && NowUs() - opened_us_ >= options_.stable_us) {
    failures_ = short_lived_ = 0;
    queue_.Clear();
    environment_.on_lost(why);
    return DialLater(0);
  }
  // The connection was open, so the failed attempts before it no longer count for the delay. Only
  // connections that broke soon after opening do.
  if (was_open) failures_ = short_lived_++;
  Fail(why, was_open || !queue_.empty());
}

void PeerLink::Fail(const Status& why, bool had_messages) {
  queue_.Clear();
  ++failures_;
  if (had_messages) environment_.on_lost(why);
  DialLater(BackoffUs());
}

// The delay is random between half of the step and the full step, so that links that broke together
// do not reconnect together.
uint64_t PeerLink::BackoffUs() {
  const uint32_t doublings = std::min(failures_ - 1, 20u);
  uint64_t step_us = std::min(options_.backoff_min_us << doublings, options_.backoff_max_us);
  if (is_rejected_) step_us = std::max(step_us, options_.refused_backoff_min_us);
  return prng_.Between(step_us / 2, step_us);
}

}  // namespace keel::peers
